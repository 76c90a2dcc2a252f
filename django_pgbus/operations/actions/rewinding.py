"""
Rewind a consumer group, so that it handles entries again.

This takes three requests in the admin:

1. `stream=7&group=billing` shows a form that asks where the group should restart.
2. The form adds `to=position&position=120`, `to=time&time=2h` or `to=beginning`. That shows the confirmation, which
   counts the entries and has the resulting position in its hidden field `after`, and the count in `entries`.
3. The confirmation is posted to the same URL, which rewinds the group.

A group has read the entries up to the position `claimed`, so it can only be rewound to a lower one. A relay also needs
`force=yes` to resend entries so old that their receivers would no longer recognize them as duplicates.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, Final

from django.utils.timezone import get_current_timezone_name
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.operations.actions.base import Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.groups import VIEW, GroupAction, SelectedGroup, find_group, logged_as
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.inputs import parse_position, parse_time
from django_pgbus.operations.reporting.streams import estimate
from django_pgbus.streams import groups, stats
from django_pgbus.streams.stats import StreamState
from django_pgbus.utils.timezones import aware

# A running group reads on while the operator confirms, so the rewind would repeat more entries than were shown. It is
# refused if the additional entries exceed both of these limits.
TOLERATED_GROWTH: Final = 0.5  # as a share of the confirmed entries
TOLERATED_ENTRIES: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class RewindRequest:
    """A group and the raw input of the form. `to` is the chosen option, and is empty until the form is sent."""

    group: SelectedGroup
    to: str
    position: str
    time: str
    force: bool


@dataclass(frozen=True, slots=True)
class Target:
    """The position after which a group restarts, and the time that selected it, if any."""

    position: int
    time: datetime | None = None


class Rewind(GroupAction):
    """Move a consumer group's saved position in the stream back, so that the group handles entries again."""

    name = "rewind"
    permissions = (VIEW, "pgbus.rewind_group")
    label = _("Rewind")

    def find(self, query: Data) -> RewindRequest | None:
        """Return the group and the input so far, or None if the group does not exist or has not started."""
        group = find_group(query)
        if group is None or not group.state.has_cursor:
            return None

        to = query.get("to", "").strip()
        position = query.get("position", "").strip()
        time = query.get("time", "").strip()
        # Typing in a field does not select its radio button. So if only one field is filled, that field decides.
        if to in {"position", "time"} and bool(position) != bool(time):
            to = "position" if position else "time"
        return RewindRequest(group=group, to=to, position=position, time=time, force=query.get("force") == "yes")

    def has_valid_hidden_fields(self, data: Data) -> bool:
        """Require the form to carry the position that the user confirmed."""
        return parse_position(data.get("after", "")) is not None

    def ask(self, request: RewindRequest) -> Confirmation:
        """Return the form until its input is valid, then the confirmation."""
        if request.to not in {"beginning", "position", "time"}:  # The form has not been sent yet.
            return _form(request)
        if not request.group.state.claimed:  # The page then says that the group has nothing to rewind.
            return _form(request)
        if sum(map(bool, (request.position, request.time, request.to == "beginning"))) > 1:
            text = gettext(
                "Choose only one of a position, a time and the beginning. Clear the fields that do not apply."
            )
            return _form(request, text)

        try:
            target = _time_target(request) if request.to == "time" else _position_target(request)
        except ValueError as error:
            return _form(request, str(error))

        # Only a relay can need force. For any other group, every position is safe.
        earliest_safe = _earliest_safe(request.group, target.position)
        needs_force = earliest_safe > target.position
        if needs_force and not request.force:
            text = gettext(
                "The entries up to position %(safe)s are so old that the receivers may have forgotten them, so their "
                "jobs could run twice. Restart after that position, or force the rewind."
            )
            # Show the form again with the position filled in, even if the operator entered a time.
            as_position = replace(request, to="position", position=str(target.position), time="")
            return _form(as_position, text % {"safe": formatting.number(earliest_safe)}, needs_force=True)
        return _confirmation(request.group, target, needs_force=needs_force)

    def carry_out(self, request: RewindRequest, data: Data, log: Operator) -> Result:
        """Rewind the group to the confirmed position, and write the admin log entry in the same transaction."""
        group = request.group
        position = _confirmed_position(request, data)
        _refuse_if_grown(group, position, confirmed=parse_position(str(data.get("entries", ""))))
        params = {**group.names, "position": formatting.number(position)}
        # If the position is safe anyway, ignore `force`, so that the log does not call this a forced rewind.
        force = request.force and _earliest_safe(group, position) > position
        if force:
            log_text = gettext("Group %(group)s was rewound by force to position %(position)s.")
        else:
            log_text = gettext("Group %(group)s was rewound to position %(position)s.")

        rewind = partial(groups.rewind, group.stream.name, group.state.name, position, by=log.by, force=force)
        try:
            positions_rewound = log.change(logged_as(group.stream), rewind, log_text % params)
        except (StreamDoesNotExist, ValueError) as error:
            raise RefusedError(formatting.printable(str(error)), invalid=True) from error
        if not positions_rewound:
            raise RefusedError(
                gettext("Nothing was changed: group %(group)s has not read any entries after that position.") % params
            )

        text = ngettext(
            "Group %(group)s was rewound to position %(position)s: %(number)s position will be handled again.",
            "Group %(group)s was rewound to position %(position)s: %(number)s positions will be handled again.",
            positions_rewound,
        )
        document = self.document(group, position, positions_rewound)
        return Result(text % {**params, "number": formatting.number(positions_rewound)}, document=document)

    def document(self, group: SelectedGroup, position: int, positions: int) -> dict[str, Any]:
        """Return what `--json` prints about a rewind that moves the group back by `positions`."""
        return {**group.document, "dry_run": False, "position": position, "positions": positions}


REWIND: Final = Rewind()


def _confirmed_position(request: RewindRequest, data: Data) -> int:
    """Return the position that the confirmation showed. Raise RefusedError if it does not fit the request or the group."""
    position = parse_position(data.get("after", ""))
    # A time is not looked up again: by now, "1h" would select other entries than those that were counted.
    fits_request = request.to == "time" or position == _typed_position(request)
    # Another user may have rewound the group further meanwhile.
    if position is None or not fits_request or position >= request.group.state.claimed:
        raise RefusedError(_("Nothing was changed: the group has not reached that position."))
    return position


def _refuse_if_grown(group: SelectedGroup, position: int, *, confirmed: int | None) -> None:
    """Raise RefusedError if the rewind would now repeat far more entries than the operator has `confirmed`."""
    # Read the group again. On the command line, `group` dates from before the question was asked.
    current = find_group({"stream": str(group.stream.id), "group": group.state.name})
    if confirmed is None or current is None:
        return
    entries = stats.handled_again(current.stream, current.state, position).number
    if entries - confirmed > max(TOLERATED_GROWTH * confirmed, TOLERATED_ENTRIES):
        text = gettext(
            "Nothing was changed: the group has read on, so the number of entries to handle again has grown from "
            "%(confirmed)s to %(entries)s. Pause the group first, or confirm sooner."
        )
        raise RefusedError(text % {"confirmed": formatting.number(confirmed), "entries": formatting.number(entries)})


def _typed_position(request: RewindRequest) -> int | None:
    """Return the position that the form names, or None if its text is not a valid position."""
    return 0 if request.to == "beginning" else parse_position(request.position)


def _position_target(request: RewindRequest) -> Target:
    """Return the target for a position or the beginning. Raises ValueError with a message for the form."""
    position = _typed_position(request)
    claimed = request.group.state.claimed
    if position is None or position >= claimed:
        raise ValueError(gettext("Enter a whole number from 0 to %(most)s.") % {"most": formatting.number(claimed - 1)})
    return Target(position)


def _time_target(request: RewindRequest) -> Target:
    """Return the target for a time. Raises ValueError with a message for the form."""
    stream = request.group.stream
    state = request.group.state
    time = parse_time(request.time)
    params = {"time": formatting.exact_timestamp(time)}
    if time > aware(stream.now):
        raise ValueError(gettext("%(time)s is in the future. Enter an earlier time.") % params)
    position = groups.position_before(groups.find(stream.name, state.name), time)
    if position >= state.claimed:
        raise ValueError(
            gettext("This group has not read any entry that was appended since %(time)s. Enter an earlier time.")
            % params
        )
    return Target(position, time)


def _earliest_safe(group: SelectedGroup, position: int) -> int:
    """Return the lowest position from `position` on to which the group can be rewound without force."""
    group_id = groups.find(group.stream.name, group.state.name)
    return groups.earliest_safe_rewind(group_id, position, group.state.claimed)


def _form(request: RewindRequest, error: str = "", *, needs_force: bool = False) -> Confirmation:
    """Return the page that asks where to restart, with the input so far. `needs_force` adds the checkbox for force."""
    group = request.group
    # Before the form is sent, a time in the URL selects that option.
    by_time = request.to == "time" if request.to else bool(request.time)
    return Confirmation(
        title=gettext("Rewind group %(group)s of stream %(stream)s") % group.names,
        template="streams/rewind.html",
        context={
            "stream": group.stream.id,
            "group": group.names["group"],
            "given": formatting.printable(request.position),
            "time": formatting.printable(request.time),
            "by_time": by_time,
            "zone": get_current_timezone_name(),
            "error": error,
            "needs_force": needs_force,
            "claimed": formatting.number(group.state.claimed),
            "most": group.state.claimed - 1,
            "first": formatting.number(group.stream.oldest) if group.stream.oldest else "",
            "can_rewind": group.state.claimed > 0,
        },
    )


def _confirmation(group: SelectedGroup, target: Target, *, needs_force: bool) -> Confirmation:
    """Return the page that counts the entries to be handled again. A very large number is only estimated."""
    position = target.position
    entry_count = stats.handled_again(group.stream, group.state, position)
    number = estimate(entry_count.number) if entry_count.more else formatting.number(entry_count.number)
    entries = ngettext("%(number)s entry", "%(number)s entries", entry_count.number) % {"number": number}
    params = {**group.names, "entries": entries, "position": formatting.number(position)}
    warning = gettext(
        "Group %(group)s will handle every entry after position %(position)s again (%(entries)s). The handler's"
        " earlier effects are not undone, so they are repeated unless the handler is idempotent. Entries that "
        "workers are handling now will not be recorded as handled. Failure records and dead letters after that "
        "position are deleted, because their entries will be delivered again."
    )
    force_warning = gettext("This rewind is forced. The receivers may run old jobs a second time.")
    if group.state.routes:
        warning += " " + gettext("The unfinished jobs of those entries are cancelled, and the entries get new jobs.")
    if not group.state.paused:
        warning += " " + gettext(
            "The group is not paused, so it also repeats the entries that it handles until you confirm."
        )
    return Confirmation(
        aside=force_warning if needs_force else "",
        title=gettext("Handle %(entries)s of stream %(stream)s again with group %(group)s?") % params,
        warning=warning % params,
        highlights_warning=True,
        situation=_expiry_notice(group.stream, target),
        button=gettext("Rewind, and handle %(entries)s again") % params,
        destroys=True,
        context={"criteria": [(_("Appended since"), formatting.exact_timestamp(target.time))] if target.time else []},
        hidden=[("after", position), ("entries", entry_count.number)],
    )


def _expiry_notice(stream: StreamState, target: Target) -> str:
    """Return a notice if the target is before the oldest stored entry, otherwise an empty string."""
    oldest_stored = groups.expired_before(stream.id, target.position, by_time=target.time is not None)
    if oldest_stored is None:
        return ""
    text = gettext("Entries before position %(first)s are no longer stored and will not be handled again.")
    return text % {"first": formatting.number(oldest_stored)}
