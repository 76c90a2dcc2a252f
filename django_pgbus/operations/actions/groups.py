"""
Actions on streams and consumer groups. The others are in `rewinding.py` and `entries.py`.

The confirmation page has a query string such as `stream=7&group=billing`, with the stream's id and the group's name, and
posts back to the same URL.
Every action is logged against the stream, so the stream's history page lists them all.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.operations.reporting.streams import unhandled
from django_pgbus.streams import groups, partitions, stats
from django_pgbus.streams.stats import GroupState, StreamState
from django_pgbus.tasks.results import parsed_id

if TYPE_CHECKING:
    from django_pgbus.streams.models import StreamLog

VIEW: Final = "pgbus.view_streamlog"
MAX_LISTED_GROUPS: Final = 10
JOBS_GO_ON: Final = _("The jobs that this group has already made still run. To stop them too, pause their queue.")


@dataclass(frozen=True, slots=True, kw_only=True)
class SelectedGroup:
    """The consumer group that an action applies to, and its stream."""

    stream: StreamState
    state: GroupState

    @property
    def document(self) -> dict[str, str]:
        """Return the fields that name the group in a JSON document."""
        return {"stream": self.stream.name, "group": self.state.name}

    @property
    def names(self) -> dict[str, str]:
        """Return the stream and group names as placeholder values for messages."""
        return {"stream": formatting.printable(self.stream.name), "group": formatting.printable(self.state.name)}


class GroupAction(Action):
    """Base class for actions on a consumer group."""

    not_found_message = _("Nothing was changed: this consumer group no longer exists.")

    def find(self, query: Data) -> Any:
        """Look up a query such as `stream=7&group=billing`."""
        return find_group(query)


class SwitchGroup(GroupAction):
    """Base class for pausing and resuming."""

    permissions = (VIEW, "pgbus.pause_group")
    pauses: bool
    changed_message: Text
    unchanged_message: Text

    def carry_out(self, group: SelectedGroup, data: Data, log: Operator) -> Result:
        """Switch the group and write the admin log entry in one transaction."""
        operation = groups.pause if self.pauses else groups.resume
        switch = partial(operation, group.stream.name, group.state.name, by=log.by)
        try:
            changed = log.change(logged_as(group.stream), switch, self.changed_message % group.names)
        except StreamDoesNotExist:
            raise RefusedError(self.not_found_message) from None

        text = (self.changed_message if changed else self.unchanged_message) % group.names
        document = {**group.document, "paused": self.pauses, "was_paused": group.state.paused}
        notes = [JOBS_GO_ON] if self.pauses and group.state.routes else []
        return Result(text, changed=bool(changed), notes=notes, document=document, idempotent=True)


class PauseGroup(SwitchGroup):
    """Stop workers from claiming stream entries for a consumer group."""

    name = "pause"
    label = _("Pause")
    pauses = True
    changed_message = _("Group %(group)s was paused.")
    unchanged_message = _("Nothing was changed: group %(group)s is already paused.")

    def ask(self, group: SelectedGroup) -> Confirmation:
        """Tell the operator that a pause loses no entries, and stops no jobs."""
        return Confirmation(
            title=gettext("Pause group %(group)s of stream %(stream)s?") % group.names,
            warning=_(
                "Workers stop taking entries for this group within a second, and finish the entries they have already "
                "taken. New entries wait until the group is resumed, and retention keeps them until then."
            ),
            aside=JOBS_GO_ON if group.state.routes else "",
            button=_("Pause group"),
        )


class ResumeGroup(SwitchGroup):
    """Let workers claim entries again for a group that is paused or backing off."""

    name = "resume"
    label = _("Resume")
    pauses = False
    changed_message = _("Group %(group)s was resumed.")
    unchanged_message = _("Nothing was changed: group %(group)s is not paused.")

    def ask(self, group: SelectedGroup) -> Confirmation:
        """Word the question for a pause or, if there is none, for the backoff that resuming cuts short."""
        if group.state.backoff and not group.state.paused:
            warning = _("Workers try again immediately. If the service is still down, the group backs off again.")
        else:
            warning = _("Workers continue immediately, from where the group was paused.")
        return Confirmation(
            title=gettext("Resume group %(group)s of stream %(stream)s?") % group.names,
            warning=warning,
            situation=gettext("The group is behind by %(entries)s.") % {"entries": unhandled(group.state)},
            button=_("Resume group"),
        )


class OverrideRetention(Action):
    """Toggle whether expired stream entries may be deleted even if a consumer group has not handled them."""

    name = "override"
    permissions = (VIEW, "pgbus.override_retention")
    label = _("Retention")
    not_found_message = _("Nothing was changed: this stream no longer exists.")

    def find(self, query: Data) -> StreamState | None:
        """Look up a query such as `stream=7`."""
        return find_stream(query.get("stream", ""))

    def ask(self, stream: StreamState) -> Confirmation:
        """Ask whether to switch to the other setting. Before allowing deletion, list the groups that could lose entries."""
        params = {"stream": formatting.printable(stream.name)}
        if stream.drops_unhandled:
            return Confirmation(
                title=gettext("Keep unhandled entries in stream %(stream)s?") % params,
                warning=_(
                    "Retention will drop an entry only after every group has handled it, however old the entry is."
                ),
                button=_("Keep unhandled entries"),
                hidden=[("drops", "no")],
            )
        warning = gettext(
            "Retention will drop the expired entries of stream %(stream)s even if some groups have not handled them. "
            "A group that is behind will never receive those entries. This cannot be undone."
        )
        return Confirmation(
            title=gettext("Drop expired entries in stream %(stream)s even if they are unhandled?") % params,
            warning=warning % params,
            highlights_warning=True,
            situation=_lagging_groups_text(stream.behind),
            button=_("Drop expired entries"),
            destroys=True,
            hidden=[("drops", "yes")],
        )

    def has_valid_hidden_fields(self, data: Data) -> bool:
        """Require the form to state whether unhandled entries are dropped or kept."""
        return data.get("drops") in {"yes", "no"}

    def carry_out(self, stream: StreamState, data: Data, log: Operator) -> Result:
        """Save the setting and write the admin log entry in one transaction."""
        drops = data["drops"] == "yes"
        if drops:
            text = gettext("Retention now drops expired entries even if they are unhandled.")
        else:
            text = gettext("Retention now keeps unhandled entries.")

        with transaction.atomic(using=database()):
            streams = apps.get_model("pgbus", "StreamLog").objects.using(database())
            changed = streams.filter(pk=stream.id, drops_unhandled=not drops).update(drops_unhandled=drops)
            if not changed:
                raise RefusedError(_("Nothing was changed: retention already works this way."))
            # This waits for a deletion that is in progress. That deletion has read the old setting, and could otherwise
            # drop unhandled entries after the operator was told that they are kept.
            partitions.block_retention(stream.id)
            log(logged_as(stream), text)
        return Result(text)


PAUSE: Final = PauseGroup()
RESUME: Final = ResumeGroup()
OVERRIDE: Final = OverrideRetention()


def find_stream(id_text: str) -> StreamState | None:
    """Return the stream with the id from a URL, or None if it does not exist."""
    id = parsed_id(id_text)
    return None if id is None else stats.stream(id)


def find_group(query: Data) -> SelectedGroup | None:
    """Return the group named in the query string, or None if it does not exist. Its stream lists no other group."""
    stream_id = parsed_id(query.get("stream", ""))
    group_name = query.get("group", "")
    if stream_id is None or "\x00" in group_name:  # PostgreSQL rejects text with a NUL character.
        return None
    stream = stats.stream(stream_id, group=group_name)
    if stream is None or not stream.groups:
        return None
    return SelectedGroup(stream=stream, state=stream.groups[0])


def logged_as(stream: StreamState) -> StreamLog:
    """Return the object whose history in the admin log lists the changes to a stream."""
    return apps.get_model("pgbus", "StreamLog")(id=stream.id, name=stream.name)


def _lagging_groups_text(lagging: Sequence[GroupState]) -> str:
    if not lagging:
        return gettext("No group is currently behind.")
    text = ngettext("Currently behind: group %(names)s.", "Currently behind: groups %(names)s.", len(lagging))
    descriptions = [f"{formatting.printable(group.name)} ({unhandled(group)})" for group in lagging[:MAX_LISTED_GROUPS]]
    names = ", ".join(descriptions)
    if len(lagging) > MAX_LISTED_GROUPS:
        names += " …"
    return text % {"names": names}
