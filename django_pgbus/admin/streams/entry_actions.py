"""
Admin actions that retry (redrive) or discard failed stream entries.

They apply either to a selection, or to all of a consumer group's dead letters: the entries that failed permanently.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, ClassVar, Final

from django.contrib import messages
from django.db import transaction
from django.http import QueryDict
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import JOBS_PER_TRANSACTION, MAX_LISTED_JOBS
from django_pgbus.admin.common.objects import AdminLog, ObjectAction, UserMessage
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.admin.streams.group_actions import (
    VIEW,
    GroupAction,
    SelectedGroup,
    find_group,
    find_stream,
    log_stream_change,
)
from django_pgbus.conf import database
from django_pgbus.postgres import retrying
from django_pgbus.queues.stats import MAX_COUNT, Count
from django_pgbus.reporting.job_status import Text
from django_pgbus.streams import retry_entries, stats
from django_pgbus.streams.states import FailedEntryDetail, StreamState
from django_pgbus.tasks.results import parsed_id

MAX_LOGGED_NAMES: Final = 10  # The most entry positions, or consumer groups, named in one admin log entry.
MAX_SELECTED: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class SelectedEntries:
    """The failed entries that the user selected in one stream."""

    stream: StreamState
    entries: tuple[FailedEntryDetail, ...]


class EntryAction(ObjectAction):
    """Base class for actions on individually selected failed entries."""

    gone: ClassVar[Text] = _("Nothing was changed: no failed entries were selected, or they no longer exist.")

    def find(self, query: QueryDict) -> SelectedEntries | None:
        """Return the selected entries that this action applies to, or None if there are none."""
        ids = [id for id in map(parsed_id, query.getlist("entry")[:MAX_SELECTED]) if id is not None]
        stream = find_stream(query) if ids else None
        if stream is None:
            return None
        entries = tuple(entry for entry in stats.failed(stream.id, ids) if self.applies_to(entry))
        return SelectedEntries(stream=stream, entries=entries) if entries else None

    def applies_to(self, entry: FailedEntryDetail) -> bool:
        """Return True if this action can be applied to `entry`."""
        raise NotImplementedError

    def list_context(self, found: SelectedEntries) -> dict[str, Any]:
        """Return the context that lists the entries on the confirmation page."""
        shown = found.entries[:MAX_LISTED_JOBS]
        left = len(found.entries) - len(shown)
        return {
            "rows": [_ConfirmationRow(entry) for entry in shown],
            "not_listed": formatting.number(left) if left else "",
        }

    def apply_in_batches(self, found: SelectedEntries, log: AdminLog, text: str) -> int:
        """Apply the action in batches, with one admin log entry per batch. Return the number of entries changed."""
        return _in_batches([entry.id for entry in found.entries], lambda ids: self._transaction(found, ids, log, text))

    def _transaction(self, found: SelectedEntries, ids: Sequence[int], log: AdminLog, text: str) -> int:
        with transaction.atomic(using=database()):
            done = self.apply(ids, log)
            if done:
                chosen = frozenset(ids)
                log_stream_change(
                    log, found.stream, text % _log_params([one for one in found.entries if one.id in chosen], done)
                )
            return done

    def apply(self, ids: Sequence[int], log: AdminLog) -> int:
        """Apply the action to these entries and return the number changed."""
        raise NotImplementedError


class RedriveEntries(EntryAction):
    """Retry the selected dead letters."""

    name = "redrive"
    permissions = (VIEW, "pgbus.redrive_entry")
    label = _("Redrive")

    def applies_to(self, entry: FailedEntryDetail) -> bool:
        """Return True if the entry is a dead letter."""
        return entry.status == "dead"

    def apply(self, ids: Sequence[int], log: AdminLog) -> int:
        """Redrive the entries."""
        return retry_entries.redrive(ids, by=log.by)

    def ask(self, found: SelectedEntries) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        return {**_redrive_confirmation(Count(len(found.entries))), **self.list_context(found)}

    def carry_out(self, found: SelectedEntries, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Redrive the entries and yield a message with their number."""
        yield _redrive_message(
            self.apply_in_batches(found, log, gettext("Redrove %(number)s of %(groups)s: %(positions)s."))
        )


class DiscardEntries(EntryAction):
    """Discard the selected failed entries, so that their consumer group treats them as handled."""

    name = "discard"
    permissions = (VIEW, "pgbus.discard_entry")
    label = _("Discard")

    def applies_to(self, entry: FailedEntryDetail) -> bool:
        """Return True unless a worker is currently handling the entry."""
        return entry.status != "running"

    def apply(self, ids: Sequence[int], log: AdminLog) -> int:
        """Discard the entries."""
        return retry_entries.discard(ids, by=log.by)

    def ask(self, found: SelectedEntries) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        return {**_discard_confirmation(Count(len(found.entries))), **self.list_context(found)}

    def carry_out(self, found: SelectedEntries, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Discard the entries and yield a message with their number."""
        yield _discard_message(
            self.apply_in_batches(found, log, gettext("Discarded %(number)s of %(groups)s: %(positions)s."))
        )


class DeadLettersAction(GroupAction):
    """Base class for actions on all dead letters that a group had when the confirmation page was shown."""

    def find(self, query: QueryDict) -> SelectedGroup | None:
        """Return the group, or None if it does not exist or has no dead letters."""
        found = find_group(query)
        return found if found and found.state.dead else None

    def confirmed(self, form: QueryDict) -> bool:
        """Also require the form to carry the time at which the confirmation page was shown."""
        return super().confirmed(form) and _shown_at(form) is not None

    def list_context(self, found: SelectedGroup) -> dict[str, Any]:
        """Return the form's hidden timestamp and, if the group has more dead letters than one action handles, that limit."""
        return {
            "hidden": [("seen", found.stream.now.isoformat())],
            "most": formatting.number(MAX_COUNT) if found.state.dead.more else "",
        }

    def apply_in_batches(self, found: SelectedGroup, form: QueryDict, log: AdminLog, text: Callable[[int], str]) -> int:
        """Apply the action in batches, with one admin log entry per batch. Return the number of entries changed."""
        seen = _shown_at(form)
        assert seen is not None

        def transition(ids: Sequence[int]) -> int:
            with transaction.atomic(using=database()):
                done = self.apply(ids, log)
                if done:
                    log_stream_change(
                        log, found.stream, text(done) % {**found.names, "number": formatting.number(done)}
                    )
                return done

        return _in_batches(stats.dead_ids(found.state.id, seen), transition)

    def apply(self, ids: Sequence[int], log: AdminLog) -> int:
        """Apply the action to these entries and return the number changed."""
        raise NotImplementedError


class RedriveDead(DeadLettersAction):
    """Retry all dead letters of a group."""

    name = "redrive_dead"
    permissions = (VIEW, "pgbus.redrive_entry")
    label = _("Redrive dead letters")
    gone = _("Nothing was changed: this group no longer has any dead letters.")

    def apply(self, ids: Sequence[int], log: AdminLog) -> int:
        """Redrive the entries."""
        return retry_entries.redrive(ids, by=log.by)

    def ask(self, found: SelectedGroup) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        return {**_redrive_confirmation(found.state.dead, found.names["group"]), **self.list_context(found)}

    def carry_out(self, found: SelectedGroup, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Redrive the dead letters and yield a message with their number."""
        yield _redrive_message(self.apply_in_batches(found, form, log, _redrive_log_format))


class DiscardDead(DeadLettersAction):
    """Discard all dead letters of a group."""

    name = "discard_dead"
    permissions = (VIEW, "pgbus.discard_entry")
    label = _("Discard dead letters")
    gone = _("Nothing was changed: this group no longer has any dead letters.")

    def apply(self, ids: Sequence[int], log: AdminLog) -> int:
        """Discard the entries."""
        return retry_entries.discard(ids, by=log.by)

    def ask(self, found: SelectedGroup) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        return {**_discard_confirmation(found.state.dead, found.names["group"]), **self.list_context(found)}

    def carry_out(self, found: SelectedGroup, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Discard the dead letters and yield a message with their number."""
        yield _discard_message(self.apply_in_batches(found, form, log, _discard_log_format))


REDRIVE: Final = RedriveEntries()
DISCARD: Final = DiscardEntries()
REDRIVE_DEAD: Final = RedriveDead()
DISCARD_DEAD: Final = DiscardDead()


def _shown_at(form: QueryDict) -> datetime | None:
    """Return the time at which the confirmation page was shown, or None if the form has no timezone-aware timestamp."""
    seen = parse_timestamp(form.get("seen", ""))
    return seen if seen is not None and seen.tzinfo is not None else None


class _ConfirmationRow:
    """A failed entry as listed on the confirmation page."""

    # The confirmation template is shared with jobs, and marks a row as not importable unless this is true.
    found_task = True

    def __init__(self, entry: FailedEntryDetail) -> None:
        self.entry = entry

    def __str__(self) -> str:
        params = {"position": formatting.number(self.entry.position), "group": formatting.printable(self.entry.group)}
        return gettext("entry %(position)s of group %(group)s") % params


def _redrive_confirmation(count: Count, group: str = "") -> dict[str, Any]:
    number = {"number": formatting.count(count), "group": group}
    title = ngettext("Redrive %(number)s dead letter?", "Redrive %(number)s dead letters?", count.number)
    if group:
        title = ngettext(
            "Redrive %(number)s dead letter of group %(group)s?",
            "Redrive %(number)s dead letters of group %(group)s?",
            count.number,
        )
    button = ngettext("Redrive %(number)s dead letter", "Redrive %(number)s dead letters", count.number)
    return {
        "title": title % number,
        "warning": _(
            "Redriven entries are retried individually and immediately, and their attempt counts are reset. If the "
            "group orders entries by key, later entries with the same key may already have been handled, so a "
            "redriven entry runs out of order."
        ),
        "button": button % number,
    }


def _discard_confirmation(count: Count, group: str = "") -> dict[str, Any]:
    """Return the confirmation texts for discarding selected entries or, with `group`, that group's dead letters."""
    number = {"number": formatting.count(count), "group": group}
    title = ngettext("Discard %(number)s failed entry?", "Discard %(number)s failed entries?", count.number)
    if group:
        title = ngettext(
            "Discard %(number)s dead letter of group %(group)s?",
            "Discard %(number)s dead letters of group %(group)s?",
            count.number,
        )
    button = ngettext("Discard %(number)s failed entry", "Discard %(number)s failed entries", count.number)
    return {
        "title": title % number,
        "warning": _(
            "The group treats a discarded entry as handled. Its handler will not receive the entry again unless the "
            "group is rewound. The entry stays in the stream until retention removes it. Entries that are currently "
            "running are not discarded."
        ),
        "button": button % number,
        "destroys": True,
    }


def _redrive_message(number: int) -> UserMessage:
    text = ngettext("%(number)s dead letter was redriven.", "%(number)s dead letters were redriven.", number)
    return text % {"number": formatting.number(number)}, messages.SUCCESS if number else messages.WARNING


def _discard_message(number: int) -> UserMessage:
    text = ngettext("%(number)s failed entry was discarded.", "%(number)s failed entries were discarded.", number)
    return text % {"number": formatting.number(number)}, messages.SUCCESS if number else messages.WARNING


def _redrive_log_format(number: int) -> str:
    """Return the format string of the admin log entry for redriving a group's dead letters."""
    return ngettext(
        "Redrove %(number)s dead letter of group %(group)s.",
        "Redrove %(number)s dead letters of group %(group)s.",
        number,
    )


def _discard_log_format(number: int) -> str:
    """Return the format string of the admin log entry for discarding a group's dead letters."""
    return ngettext(
        "Discarded %(number)s dead letter of group %(group)s.",
        "Discarded %(number)s dead letters of group %(group)s.",
        number,
    )


def _log_params(entries: Sequence[FailedEntryDetail], done: int) -> dict[str, str]:
    """Return the placeholder values for an admin log entry. Only the first few positions and groups are named."""
    positions = ", ".join(formatting.number(entry.position) for entry in entries[:MAX_LOGGED_NAMES])
    named = sorted({formatting.printable(entry.group) for entry in entries})[:MAX_LOGGED_NAMES]
    return {
        "number": ngettext("%(number)s failed entry", "%(number)s failed entries", done)
        % {"number": formatting.number(done)},
        "positions": positions + (" …" if len(entries) > MAX_LOGGED_NAMES else ""),
        "groups": ngettext("group %(names)s", "groups %(names)s", len(named)) % {"names": ", ".join(named)},
    }


def _in_batches(ids: Sequence[int], transition: Any) -> int:
    starts = range(0, len(ids), JOBS_PER_TRANSACTION)
    return sum(retrying(lambda: transition(ids[start : start + JOBS_PER_TRANSACTION])) for start in starts)  # noqa: B023
