"""The admin action that rewinds a consumer group. The user picks a position, then confirms the number of entries."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from django.contrib import messages
from django.db import transaction
from django.http import QueryDict
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.object_actions import AdminLog, UserMessage
from django_pgbus.admin.streams import labels as stream_labels
from django_pgbus.admin.streams.group_actions import (
    VIEW,
    GroupAction,
    SelectedGroup,
    find_group,
    log_stream_change,
)
from django_pgbus.conf import database
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.postgres import retrying
from django_pgbus.streams import groups, stats
from django_pgbus.streams.states import GroupState, StreamState

MAX_POSITION_DIGITS: Final = 18


@dataclass(frozen=True, slots=True, kw_only=True)
class RewindRequest:
    """A group and its target position. `position` is None until the user enters a valid one; `given` is the raw input."""

    group: SelectedGroup
    position: int | None
    given: str
    error: str
    needs_force: bool  # The position could make the receivers of a relay run jobs twice.


class Rewind(GroupAction):
    """Move a consumer group's saved position in the stream back, so that the group handles entries again."""

    name = "rewind"
    permissions = (VIEW, "pgbus.rewind_group")
    label = _("Rewind")

    def find(self, query: QueryDict) -> RewindRequest | None:
        """Return the group and any position chosen so far, or None if the group does not exist or has not started."""
        group = find_group(query)
        if group is None or not group.state.begun:
            return None
        position, error = _position(query, group.state)
        given, needs_force = query.get("position", "")[:20], False
        if position is not None:
            ids = groups.find(group.stream.name, group.state.name)
            safe = groups.earliest_safe_rewind(ids, position, group.state.claimed)
            needs_force = safe > position
            if needs_force and query.get("force") != "yes":
                error = gettext(
                    "The entries up to position %(safe)s are so old that the receivers may have forgotten them, so their "
                    "jobs could run twice. Restart after that position, or force the rewind."
                ) % {"safe": formatting.number(safe)}
                given, position = str(position), None
        return RewindRequest(group=group, position=position, given=given, error=error, needs_force=needs_force)

    def template(self, found: RewindRequest) -> str:
        """Return the position form until a position is chosen, then the confirmation page."""
        return "streams/rewind.html" if found.position is None else "confirm.html"

    def confirmed(self, form: QueryDict) -> bool:
        """Also require the form to carry the position that the user confirmed."""
        return super().confirmed(form) and _parse_int(form.get("after", "")) is not None

    def ask(self, found: RewindRequest) -> dict[str, Any]:
        """Return the context of the position form or of the confirmation page."""
        group = found.group
        if found.position is None:
            return {
                "title": gettext("Rewind group %(group)s of stream %(stream)s") % group.names,
                "stream": group.stream.id,
                "group": group.names["group"],
                "given": formatting.printable(found.given),
                "error": found.error,
                "needs_force": found.needs_force,
                "claimed": formatting.number(group.state.claimed),
                "most": group.state.claimed - 1,
                "first": formatting.number(group.stream.oldest) if group.stream.oldest else "",
                "can_rewind": group.state.claimed > 0,
            }
        again = stats.handled_again(group.stream, group.state, found.position)
        number = stream_labels.estimate(again.number) if again.more else formatting.number(again.number)
        entries = ngettext("%(number)s entry", "%(number)s entries", again.number) % {"number": number}
        params = {**group.names, "entries": entries, "position": formatting.number(found.position)}
        warning = gettext(
            "Group %(group)s will handle every entry after position %(position)s again (%(entries)s). The handler's"
            " earlier effects are not undone, so they are repeated unless the handler is idempotent. Entries that "
            "workers are handling now will not be recorded as handled. Failure records and dead letters after that "
            "position are deleted, because their entries will be delivered again."
        )
        forced = gettext("This rewind is forced. The receivers may run old jobs a second time.")
        return {
            "aside": forced if found.needs_force else "",
            "title": gettext("Handle %(entries)s of stream %(stream)s again with group %(group)s?") % params,
            "warning": warning % params,
            "stern": True,
            "stands": _dropped_entries_notice(group.stream, found.position),
            "button": gettext("Rewind, and handle %(entries)s again") % params,
            "destroys": True,
            "hidden": [("after", found.position)],
        }

    def carry_out(self, found: RewindRequest, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Rewind the group and write the admin log entry in one transaction."""
        group, position = found.group, _parse_int(form.get("after", ""))
        if position is None or position != found.position:
            # The confirmed position is no longer valid, for example because another user has rewound the group further.
            yield gettext("Nothing was changed: the group has not reached that position."), messages.WARNING
            return
        params = {**group.names, "position": formatting.number(position)}
        if found.needs_force:
            change = gettext("Group %(group)s was rewound by force to position %(position)s.")
        else:
            change = gettext("Group %(group)s was rewound to position %(position)s.")

        def transition() -> int:
            with transaction.atomic(using=database()):
                done = groups.rewind(group.stream.name, group.state.name, position, by=log.by, force=found.needs_force)
                if done:
                    log_stream_change(log, group.stream, change % params)
                return done

        try:
            done = retrying(transition)
        except (StreamDoesNotExist, ValueError) as error:
            yield formatting.printable(str(error)), messages.ERROR
            return
        if not done:
            yield (
                gettext("Nothing was changed: group %(group)s has not read any entries after that position.") % params,
                messages.WARNING,
            )
            return
        text = ngettext(
            "Group %(group)s was rewound to position %(position)s: %(number)s position will be handled again.",
            "Group %(group)s was rewound to position %(position)s: %(number)s positions will be handled again.",
            done,
        )
        yield text % {**params, "number": formatting.number(done)}, messages.SUCCESS


REWIND: Final = Rewind()


def _position(query: QueryDict, group: GroupState) -> tuple[int | None, str]:
    """Return (position, error message). The position is None if the user chose none or an invalid one."""
    match query.get("to", ""):
        case "beginning":
            return (0, "") if group.claimed else (None, "")
        case "position":
            position = _parse_int(query.get("position", "").strip())
            if position is not None and position < group.claimed:
                return position, ""
            error = gettext("Enter a whole number from 0 to %(most)s.")
            return None, error % {"most": formatting.number(max(0, group.claimed - 1))}
    return None, ""


def _parse_int(text: str) -> int | None:
    return int(text) if text.isascii() and text.isdigit() and len(text) <= MAX_POSITION_DIGITS else None


def _dropped_entries_notice(stream: StreamState, position: int) -> str:
    """Return a notice if some entries after `position` have expired and been deleted, otherwise an empty string."""
    first = stream.head + 1 if stream.oldest is None else stream.oldest
    if position + 1 >= first or first == 1:
        return ""
    text = gettext("Entries before position %(first)s are no longer stored and will not be handled again.")
    return text % {"first": formatting.number(first)}
