"""
Actions that retry or discard failed stream entries.

A failed entry is either a dead letter, which has failed permanently, or a retrying entry, which waits for its next attempt.
An `EntryChange` holds an operation and its texts. `SelectionAction` applies one to the entries that the operator selected,
and `DeadLettersAction` to all dead letters of a consumer group or a stream. The command line uses the changes directly.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, Final

from django.utils.text import format_lazy
from django.utils.translation import gettext, ngettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.groups import VIEW, find_group, find_stream, logged_as
from django_pgbus.operations.actions.selections import JOBS_PER_TRANSACTION, MAX_LISTED_JOBS, SEEN_AT_FIELD, SelectedJob
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.inputs import parse_timestamp
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.postgres.values import in_pages
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.streams import retry_entries, stats
from django_pgbus.streams.stats import FailedEntryDetail, GroupState, StreamState
from django_pgbus.tasks.results import parsed_id

MAX_LOGGED_NAMES: Final = 10
MAX_SELECTED: Final = 1_000
ALL_GROUPS: Final = {"groups": "all"}
SHOWN_FIELD: Final = "shown"
CHANGED_MEANWHILE: Final = _("Nothing was changed: the entries have changed since the confirmation was shown.")


@dataclass(frozen=True, slots=True, kw_only=True)
class SelectedEntries:
    """The failed entries that the user selected in one stream."""

    stream: StreamState
    entries: tuple[FailedEntryDetail, ...]
    change: EntryChange
    left_out: int  # the number of selected entries to which the change does not apply

    @property
    def groups(self) -> list[GroupState]:
        """Return the groups for which `EntryChange.notes()` may have to explain a wait."""
        ids = {entry.group_id for entry in self.entries}
        return [group for group in self.stream.groups if group.id in ids]


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadGroups:
    """The chosen consumer groups of one stream that have dead letters."""

    stream: StreamState
    groups: tuple[GroupState, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class EntryChange:
    """
    Retrying or discarding, and its texts. The questions and `button` are lazy plurals.

    applies_to: whether a selected entry can be changed in its state. If none can, `none_applicable_message` is shown.
    destroys: True for discarding.
    """

    name: str
    permission: str
    apply: Callable[..., int]  # Takes entry ids and `by`, the user's name. Returns how many entries it changed.
    applies_to: Callable[[FailedEntryDetail], bool]
    none_applicable_message: Text
    destroys: bool = False
    question: Any
    group_question: Any
    warning: Text
    button: Any
    done_message: Callable[[int], str]  # picks the singular or plural for a number, as does `dead_letters_log_text`
    selection_log_text: Text
    dead_letters_log_text: Callable[[int], str]

    def notes(self, groups: Iterable[GroupState]) -> list[str]:
        """Return a sentence for each of the first groups in which retried entries will not run at once."""
        if self.destroys:  # Discarded entries do not run at all.
            return []
        notes = [note for group in groups if (note := _why_entries_wait(group))]
        return notes[:MAX_LOGGED_NAMES]

    def confirmation(self, count: Count, group: str = "", **details: Any) -> Confirmation:
        """
        Return the confirmation for selected entries or, with `group`, for that group's dead letters.

        `details` are further fields of the Confirmation, such as `situation`.
        """
        values = {"count": count.number, "number": formatting.count(count), "group": group}
        question = self.group_question if group else self.question
        return Confirmation(
            title=question % values,
            warning=self.warning,
            button=self.button % values,
            destroys=self.destroys,
            **details,
        )

    def run(
        self, stream: StreamState, ids: Sequence[int], log: Operator, log_text: Callable[[Sequence[int], int], str]
    ) -> int:
        """
        Change the entries in batches, and return how many were changed.

        Each batch gets a log entry from `log_text`, which takes the batch's ids and how many of them were changed.
        """
        number_changed = 0
        for batch in in_pages(ids, JOBS_PER_TRANSACTION):
            change_batch = partial(self.apply, batch, by=log.by)
            number_changed += log.change(logged_as(stream), change_batch, partial(log_text, batch))
        return number_changed

    def result(self, number_changed: int, groups: Iterable[GroupState]) -> Result:
        """Return the report of a finished change, with notes on the groups that will not act on it yet."""
        text = self.done_message(number_changed) % {"number": formatting.number(number_changed)}
        return Result(text, changed=bool(number_changed), notes=self.notes(groups))


class SelectionAction(Action):
    """
    Retry or discard the failed entries that a query string such as `stream=7&entry=31&entry=32` selects.

    If all of them are dead letters, `change_of_dead` is used instead of `change`. The confirmation posts back the entries
    that it counted, as in "31:dead,32:ready". One that has failed, died or been retried since then is left unchanged.

    With `waiting=1`, Discard takes entries that have not failed instead. Only an entry's own page offers that.
    """

    not_found_message = _("Nothing was changed: no failed entries were selected, or they no longer exist.")

    def __init__(self, change: EntryChange, change_of_dead: EntryChange, label: Text) -> None:
        self.change = change
        self.change_of_dead = change_of_dead
        self.name = change.name
        self.label = label
        self.permissions = (VIEW, change.permission)

    def find(self, query: Any) -> SelectedEntries | None:
        """Return the selected entries that this action applies to, or None if none of them exists."""
        parsed_ids = map(parsed_id, query.getlist("entry")[:MAX_SELECTED])
        ids = [id for id in parsed_ids if id is not None]
        if not ids:
            return None
        stream = find_stream(query.get("stream", ""))
        if stream is None:
            return None
        existing_entries = stats.failed(stream.id, ids)
        if not existing_entries:
            return None

        change = DISCARDING_WAITING if self.change.destroys and "waiting" in query else self.change
        entries = tuple(entry for entry in existing_entries if change.applies_to(entry))
        if not entries:
            raise RefusedError(change.none_applicable_message)
        if all(map(_is_dead, entries)):
            change = self.change_of_dead
        return SelectedEntries(
            stream=stream, entries=entries, change=change, left_out=len(existing_entries) - len(entries)
        )

    def has_valid_hidden_fields(self, data: Data) -> bool:
        """Require the form to carry the entries that the confirmation counted."""
        return SHOWN_FIELD in data

    def ask(self, selection: SelectedEntries) -> Confirmation:
        """Return the confirmation, which lists the first entries."""
        not_listed = len(selection.entries) - MAX_LISTED_JOBS
        rows = [_confirmation_row(entry) for entry in selection.entries[:MAX_LISTED_JOBS]]
        left_out = ngettext(
            "%(number)s selected entry is left unchanged, because it is running or only waiting.",
            "%(number)s selected entries are left unchanged, because they are running or only waiting.",
            selection.left_out,
        ) % {"number": formatting.number(selection.left_out)}
        return selection.change.confirmation(
            Count(len(selection.entries)),
            aside=left_out if selection.left_out else "",
            hidden=[(SHOWN_FIELD, ",".join(map(_id_and_status, selection.entries)))],
            situation=" ".join(selection.change.notes(selection.groups)),
            context={"rows": rows, "not_listed": formatting.number(not_listed) if not_listed > 0 else ""},
        )

    def carry_out(self, selection: SelectedEntries, data: Data, log: Operator) -> Result:
        """Change the entries in batches, each with a log entry that names its first positions and groups."""
        shown = set(data[SHOWN_FIELD].split(","))
        entry_by_id = {entry.id: entry for entry in selection.entries if _id_and_status(entry) in shown}
        if not entry_by_id:
            raise RefusedError(CHANGED_MEANWHILE)

        def log_text(ids: Sequence[int], number_changed: int) -> str:
            entries = [entry_by_id[id] for id in ids]
            return selection.change.selection_log_text % _log_params(entries, number_changed)

        number_changed = selection.change.run(selection.stream, list(entry_by_id), log, log_text)
        return selection.change.result(number_changed, selection.groups)


class DeadLettersAction(Action):
    """
    Retry or discard all dead letters that a group, or a whole stream, had when the confirmation page was shown.

    The query string is `stream=7&group=billing` for one group, and `stream=7&groups=all` for all.
    """

    not_found_message = _("Nothing was changed: there are no longer any dead letters.")

    def __init__(self, change: EntryChange, label: Text) -> None:
        self.change = change
        self.name = f"{change.name}_dead"
        self.label = label
        self.permissions = (VIEW, change.permission)

    def find(self, query: Data) -> DeadGroups | None:
        """Return the chosen groups that have dead letters, or None if there are none."""
        if query.get("groups") == ALL_GROUPS["groups"]:
            stream = find_stream(query.get("stream", ""))
        else:
            selected_group = find_group(query)
            stream = selected_group.stream if selected_group else None  # This stream lists only that group.
        if stream is None:
            return None

        groups = tuple(group for group in stream.groups if group.dead)
        return DeadGroups(stream=stream, groups=groups) if groups else None

    def has_valid_hidden_fields(self, data: Data) -> bool:
        """Require the form to carry the time at which the confirmation page was shown."""
        return _shown_at(data) is not None

    def ask(self, selection: DeadGroups) -> Confirmation:
        """Return the confirmation. It posts back the time, so that later dead letters are spared."""
        total = sum((group.dead for group in selection.groups), Count(0))
        dead_letters = Count.capped(total.number, MAX_COUNT, more=total.more)
        only_group = formatting.printable(selection.groups[0].name) if len(selection.groups) == 1 else ""
        return self.change.confirmation(
            dead_letters,
            group=only_group,
            situation=" ".join(self.change.notes(selection.groups)),
            hidden=[(SEEN_AT_FIELD, selection.stream.now.isoformat())],
            # With `most`, the page says "Only the first ... in the list will be processed."
            context={"most": formatting.number(MAX_COUNT) if dead_letters.more else ""},
        )

    def carry_out(self, selection: DeadGroups, data: Data, log: Operator) -> Result:
        """Change up to `MAX_COUNT` dead letters and report their number."""
        shown_at = _shown_at(data)
        assert shown_at is not None  # `has_valid_hidden_fields()` has checked it.
        number_changed = 0
        for group in selection.groups:
            ids = stats.dead_ids(group.id, shown_at, limit=MAX_COUNT - number_changed)
            number_changed += self.change.run(selection.stream, ids, log, partial(self._log_text, group))
        return self.change.result(number_changed, selection.groups)

    def _log_text(self, group: GroupState, ids: Sequence[int], number_changed: int) -> str:
        names = {"group": formatting.printable(group.name), "number": formatting.number(number_changed)}
        return self.change.dead_letters_log_text(number_changed) % names


def _why_entries_wait(group: GroupState) -> str:
    """Return why the group does not handle an entry that is due, or "" if it does."""
    names = {"group": formatting.printable(group.name)}
    if group.paused:
        return gettext("Group %(group)s is paused, so its entries wait until you resume it.") % names
    if group.backoff:
        return (
            gettext("Group %(group)s is backing off, so its entries wait until it tries again or you resume it.")
            % names
        )
    return ""


def _is_dead(entry: FailedEntryDetail) -> bool:
    return entry.status == "dead"


def _awaits_retry(entry: FailedEntryDetail) -> bool:
    """Return whether the entry is retrying. An entry is also "ready" if it only snoozes or waits behind another."""
    return entry.status == "ready" and entry.has_failed


def _has_failed(entry: FailedEntryDetail) -> bool:
    return _is_dead(entry) or _awaits_retry(entry)


def only_waits(entry: FailedEntryDetail) -> bool:
    """Return whether the entry snoozes or waits for its key, and has not failed."""
    return entry.status == "ready" and not entry.has_failed


def _id_and_status(entry: FailedEntryDetail) -> str:
    return f"{entry.id}:{entry.status}"


def _make_due(ids: Sequence[int], *, by: str) -> int:
    """Retry the retrying entries among `ids`, and return their number. `by` is unused, but `EntryChange.apply` takes it."""
    return retry_entries.retry_now(ids)


def _retry(ids: Sequence[int], *, by: str) -> int:
    """Retry both the retrying entries and the dead letters among `ids`, and return their number."""
    return _make_due(ids, by=by) + retry_entries.redrive(ids, by=by)


def _shown_at(data: Data) -> datetime | None:
    """Return the time at which the confirmation page was shown, or None if the form has no timezone-aware timestamp."""
    shown_at = parse_timestamp(data.get(SEEN_AT_FIELD, ""))
    return shown_at if shown_at is not None and shown_at.tzinfo is not None else None


def _confirmation_row(entry: FailedEntryDetail) -> SelectedJob:
    """Return a failed entry in the form in which the confirmation page lists jobs."""
    params = {"position": formatting.number(entry.position), "group": formatting.printable(entry.group)}
    # `found_task=True` suppresses the mark "cannot be imported here", which is meant for jobs.
    return SelectedJob(gettext("entry %(position)s of group %(group)s") % params, found_task=True, preview="")


def _log_params(entries: Sequence[FailedEntryDetail], number_changed: int) -> dict[str, str]:
    """Return the placeholder values for an admin log entry. Only the first few positions and groups are named."""
    positions = ", ".join(formatting.number(entry.position) for entry in entries[:MAX_LOGGED_NAMES])
    if len(entries) > MAX_LOGGED_NAMES:
        positions += " …"
    group_names = sorted({formatting.printable(entry.group) for entry in entries})[:MAX_LOGGED_NAMES]

    number_text = ngettext("%(number)s failed entry", "%(number)s failed entries", number_changed)
    groups_text = ngettext("group %(names)s", "groups %(names)s", len(group_names))
    return {
        "number": number_text % {"number": formatting.number(number_changed)},
        "positions": positions,
        "groups": groups_text % {"names": ", ".join(group_names)},
    }


# Retrying has three variants: for dead letters (REDRIVING), for retrying entries (MAKING_DUE) and for both (RETRYING).
REDRIVING: Final = EntryChange(
    name="redrive",
    permission="pgbus.redrive_entry",
    apply=retry_entries.redrive,
    applies_to=_is_dead,
    none_applicable_message=_(
        "Nothing was changed: the selected entries are running or waiting, and need no retry. If they wait behind a "
        "failed entry, retry that one."
    ),
    question=ngettext_lazy("Retry %(number)s dead letter?", "Retry %(number)s dead letters?", "count"),
    group_question=ngettext_lazy(
        "Retry %(number)s dead letter of group %(group)s?", "Retry %(number)s dead letters of group %(group)s?", "count"
    ),
    warning=_(
        "The entries are retried individually and immediately, and their attempt counts are reset. If an entry has "
        "halted its key, the key's later entries follow in order. Otherwise they may already have been handled."
    ),
    button=ngettext_lazy("Retry %(number)s dead letter", "Retry %(number)s dead letters", "count"),
    done_message=lambda n: ngettext(
        "%(number)s dead letter will be retried.", "%(number)s dead letters will be retried.", n
    ),
    selection_log_text=_("Retried %(number)s of %(groups)s: %(positions)s."),
    dead_letters_log_text=lambda n: ngettext(
        "Retried %(number)s dead letter of group %(group)s.", "Retried %(number)s dead letters of group %(group)s.", n
    ),
)
MAKING_DUE: Final = replace(
    REDRIVING,
    apply=_make_due,
    applies_to=_awaits_retry,
    question=ngettext_lazy("Retry %(number)s failed entry?", "Retry %(number)s failed entries?", "count"),
    warning=_(
        "A retrying entry makes its next attempt now, and keeps its attempt count. If that attempt is its last and fails, "
        "the entry becomes a dead letter."
    ),
    button=ngettext_lazy("Retry %(number)s failed entry", "Retry %(number)s failed entries", "count"),
    done_message=lambda n: ngettext(
        "%(number)s failed entry will be retried.", "%(number)s failed entries will be retried.", n
    ),
)
RETRYING: Final = replace(
    MAKING_DUE,
    apply=_retry,
    applies_to=_has_failed,
    warning=format_lazy(
        "{} {}",
        MAKING_DUE.warning,
        _(
            "A dead letter's attempt count is reset. Unless it has halted its key, later entries with that key may already "
            "have been handled. Entries that are currently running are not changed."
        ),
    ),
)

# Discarding also has three: for both kinds of failed entry, for dead letters and for retrying entries.
DISCARDING: Final = EntryChange(
    name="discard",
    permission="pgbus.discard_entry",
    apply=retry_entries.discard_failed,
    applies_to=_has_failed,
    none_applicable_message=_(
        "Nothing was changed: the selected entries are running or waiting. If they wait behind a failed entry, discard "
        "that one."
    ),
    destroys=True,
    question=ngettext_lazy("Discard %(number)s failed entry?", "Discard %(number)s failed entries?", "count"),
    group_question=ngettext_lazy(
        "Discard %(number)s dead letter of group %(group)s?",
        "Discard %(number)s dead letters of group %(group)s?",
        "count",
    ),
    warning=_(
        "The group treats a discarded entry as handled, and later entries with its key run without it. Its handler will "
        "not receive the entry again unless the group is rewound. The entry stays in the stream until retention removes "
        "it. Entries that are currently running are not discarded."
    ),
    button=ngettext_lazy("Discard %(number)s failed entry", "Discard %(number)s failed entries", "count"),
    done_message=lambda n: ngettext(
        "%(number)s failed entry was discarded.", "%(number)s failed entries were discarded.", n
    ),
    selection_log_text=_("Discarded %(number)s of %(groups)s: %(positions)s."),
    dead_letters_log_text=lambda n: ngettext(
        "Discarded %(number)s dead letter of group %(group)s.",
        "Discarded %(number)s dead letters of group %(group)s.",
        n,
    ),
)
DISCARDING_DEAD: Final = replace(DISCARDING, apply=retry_entries.discard_dead, applies_to=_is_dead)
DISCARDING_RETRYING: Final = replace(
    DISCARDING,
    apply=retry_entries.discard_retrying,
    applies_to=_awaits_retry,
    warning=_("A discarded retrying entry counts as handled, and later entries with its key run without it."),
)
# Discarding an entry that has not failed. Without this, one that snoozes for ever would block its key for good.
DISCARDING_WAITING: Final = replace(
    DISCARDING,
    apply=retry_entries.discard_waiting,
    applies_to=only_waits,
    none_applicable_message=CHANGED_MEANWHILE,
    question=ngettext_lazy("Discard %(number)s waiting entry?", "Discard %(number)s waiting entries?", "count"),
    button=ngettext_lazy("Discard %(number)s waiting entry", "Discard %(number)s waiting entries", "count"),
    done_message=lambda n: ngettext(
        "%(number)s waiting entry was discarded.", "%(number)s waiting entries were discarded.", n
    ),
)

REDRIVE: Final = SelectionAction(RETRYING, change_of_dead=REDRIVING, label=_("Retry"))
DISCARD: Final = SelectionAction(DISCARDING, change_of_dead=DISCARDING_DEAD, label=_("Discard"))
REDRIVE_DEAD: Final = DeadLettersAction(REDRIVING, _("Retry dead letters"))
DISCARD_DEAD: Final = DeadLettersAction(DISCARDING_DEAD, _("Discard dead letters"))
