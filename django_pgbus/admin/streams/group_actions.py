"""
Admin actions on streams and consumer groups. The actions on failed entries are in `entry_actions.py`.

The confirmation page receives the stream's id and the group's name in its query string, and posts back to the same URL.
Every action is logged against the stream, so the stream's history page lists them all.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Final

from django.contrib import messages
from django.db import transaction
from django.http import QueryDict
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.object_actions import AdminLog, ObjectAction, UserMessage
from django_pgbus.admin.streams import labels as stream_labels
from django_pgbus.conf import database
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.streams import groups, retention_lock, stats
from django_pgbus.streams.models import StreamLog
from django_pgbus.streams.states import GroupState, StreamState
from django_pgbus.tasks.results import parsed_id

VIEW: Final = "pgbus.view_streamlog"
# The most consumer groups that a confirmation page lists as at risk of losing unhandled entries to retention.
MAX_LISTED_GROUPS: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class SelectedGroup:
    """The consumer group that an action applies to, and its stream."""

    stream: StreamState
    state: GroupState

    @property
    def names(self) -> dict[str, str]:
        """Return the stream and group names as placeholder values for messages."""
        return {"stream": formatting.printable(self.stream.name), "group": formatting.printable(self.state.name)}


class StreamAction(ObjectAction):
    """Base class for actions on a stream, its groups or its entries."""

    def key(self, found: Any) -> str:
        """Return an empty string, because the confirmation's title already names what the action applies to."""
        return ""


class GroupAction(StreamAction):
    """Base class for actions on a consumer group."""

    gone: ClassVar[Text] = _("Nothing was changed: this consumer group no longer exists.")

    def find(self, query: QueryDict) -> Any:
        """Return the group, or None if it no longer exists."""
        return find_group(query)


class PauseGroup(GroupAction):
    """Stop workers from claiming stream entries for a consumer group."""

    name = "pause"
    permissions = (VIEW, "pgbus.pause_group")
    label = _("Pause")

    def ask(self, found: SelectedGroup) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        return {
            "title": gettext("Pause group %(group)s of stream %(stream)s?") % found.names,
            "warning": _(
                "Workers stop taking entries for this group within a second, and finish the entries they have already "
                "taken. New entries wait until the group is resumed, and retention keeps them until then."
            ),
            "button": _("Pause group"),
        }

    def carry_out(self, found: SelectedGroup, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Pause the group and write the admin log entry in one transaction."""
        try:
            with transaction.atomic(using=database()):
                if groups.pause(found.stream.name, found.state.name, by=log.by):
                    log_stream_change(log, found.stream, gettext("Group %(group)s was paused.") % found.names)
        except StreamDoesNotExist:
            yield str(self.gone), messages.WARNING
            return
        yield gettext("Group %(group)s is paused.") % found.names, messages.SUCCESS


class ResumeGroup(GroupAction):
    """Let workers claim entries again for a group that is paused or backing off."""

    name = "resume"
    permissions = (VIEW, "pgbus.pause_group")
    label = _("Resume")

    def ask(self, found: SelectedGroup) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        return {
            "title": gettext("Resume group %(group)s of stream %(stream)s?") % found.names,
            "warning": _("Workers try again immediately. If the service is still down, the group backs off again.")
            if found.state.backoff and not found.state.paused
            else _("Workers continue immediately, from where the group was paused."),
            "stands": gettext("The group is behind by %(entries)s.") % {"entries": stream_labels.lag(found.state)},
            "button": _("Resume group"),
        }

    def carry_out(self, found: SelectedGroup, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Resume the group and write the admin log entry in one transaction."""
        try:
            with transaction.atomic(using=database()):
                if groups.resume(found.stream.name, found.state.name, by=log.by):
                    log_stream_change(log, found.stream, gettext("Group %(group)s was resumed.") % found.names)
        except StreamDoesNotExist:
            yield str(self.gone), messages.WARNING
            return
        yield gettext("Group %(group)s has been resumed.") % found.names, messages.SUCCESS


class OverrideRetention(StreamAction):
    """Toggle whether expired stream entries may be deleted even if a consumer group has not handled them."""

    name = "override"
    permissions = (VIEW, "pgbus.override_retention")
    label = _("Retention")
    gone = _("Nothing was changed: this stream no longer exists.")

    def find(self, query: QueryDict) -> StreamState | None:
        """Return the stream, or None if it no longer exists."""
        return find_stream(query)

    def ask(self, found: StreamState) -> dict[str, Any]:
        """Return the context of the confirmation page. When allowing deletion, list the groups that could lose entries."""
        named = {"stream": formatting.printable(found.name)}
        if found.drops_unhandled:
            return {
                "title": gettext("Keep unhandled entries in stream %(stream)s?") % named,
                "warning": _(
                    "Retention will drop an entry only after every group has handled it, however old the entry is."
                ),
                "button": _("Keep unhandled entries"),
                "hidden": [("drops", "no")],
            }
        lagging = [group for group in found.groups if group.lag]
        warning = gettext(
            "Retention will drop the expired entries of stream %(stream)s even if some groups have not handled them. "
            "A group that is behind will never receive those entries. This cannot be undone."
        )
        return {
            "title": gettext("Drop expired entries in stream %(stream)s even if they are unhandled?") % named,
            "warning": warning % named,
            "stern": True,
            "stands": _lagging_groups_text(lagging),
            "button": _("Drop expired entries"),
            "destroys": True,
            "hidden": [("drops", "yes")],
        }

    def confirmed(self, form: QueryDict) -> bool:
        """Also require the form to state whether unhandled entries are dropped or kept."""
        return super().confirmed(form) and form.get("drops") in {"yes", "no"}

    def carry_out(self, found: StreamState, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Save the setting and write the admin log entry in one transaction."""
        drops = form["drops"] == "yes"
        text = gettext("Retention now keeps unhandled entries.")
        if drops:
            text = gettext("Retention now drops expired entries even if they are unhandled.")
        with transaction.atomic(using=database()):
            if (
                StreamLog.objects.using(database())
                .filter(pk=found.id, drops_unhandled=not drops)
                .update(drops_unhandled=drops)
            ):
                retention_lock.keep_entries(found.id)
                log_stream_change(log, found, text)
        yield text, messages.SUCCESS


PAUSE: Final = PauseGroup()
RESUME: Final = ResumeGroup()
OVERRIDE: Final = OverrideRetention()


def find_stream(query: QueryDict) -> StreamState | None:
    """Return the stream named in the query string, or None if it does not exist."""
    id = parsed_id(query.get("stream", ""))
    return None if id is None else stats.stream(id)


def find_group(query: QueryDict) -> SelectedGroup | None:
    """Return the group named in the query string, or None if it does not exist."""
    id, name = parsed_id(query.get("stream", "")), query.get("group", "")
    stream = None if id is None or "\x00" in name else stats.stream(id, name)
    return SelectedGroup(stream=stream, state=stream.groups[0]) if stream and stream.groups else None


def log_stream_change(log: AdminLog, stream: StreamState, text: str) -> None:
    """Add an entry to the stream's history in the admin log."""
    log(StreamLog(id=stream.id, name=stream.name), text)


def _lagging_groups_text(lagging: Sequence[GroupState]) -> str:
    if not lagging:
        return gettext("No group is currently behind.")
    text = ngettext("Currently behind: group %(names)s.", "Currently behind: groups %(names)s.", len(lagging))
    descriptions = [
        f"{formatting.printable(group.name)} ({stream_labels.lag(group)})" for group in lagging[:MAX_LISTED_GROUPS]
    ]
    return text % {"names": ", ".join(descriptions) + (" …" if len(lagging) > MAX_LISTED_GROUPS else "")}
