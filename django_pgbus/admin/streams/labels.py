"""Translated labels for streams and consumer groups. `reporting/streams.py` decides which status applies."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import datetime
from typing import Any, Final

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.reporting.job_status import DisplayStatus, StatusKind, SystemSnapshot, Text
from django_pgbus.reporting.streams import Blocker, GroupStatus, blocker_values, blockers, is_followed, status_of
from django_pgbus.streams.stats import GroupState, HaltReason, HeldByGap, Hold, StreamState

KIB: Final = 1024
UNITS: Final = (_("B"), _("kB"), _("MB"), _("GB"), _("TB"))
FORMATS: Final[dict[type, Callable[[Any], str]]] = {int: formatting.number, datetime: formatting.clock}
MAX_LISTED_GROUPS: Final = 3
# Warn if a consumer group has waited this long for an open transaction that may still commit an earlier entry. Shorter
# waits are normal.
TRANSACTION_WARNING_SECONDS: Final = 30.0

HALT_REASON_TEXTS: Final[dict[HaltReason, Text]] = {
    HaltReason.FENCE: _(
        "The group's saved position was written by a version of django-pgbus that uses a different rule to "
        "decide when a position can no longer receive an entry."
    ),
    HaltReason.EPOCH: _(
        "The group's saved position belongs to a different log table. The database was restored into another "
        "cluster, or the stream's log table was truncated."
    ),
    HaltReason.HEAD: _(
        "The group's saved position is past the stream's last entry. Entries were lost, possibly because a "
        "backup was restored."
    ),
}

# The colour, label and explanation of each status.
STATUS_LABELS: Final[dict[GroupStatus, tuple[StatusKind, Text, Text]]] = {
    GroupStatus.NOT_STARTED: (
        StatusKind.WAITING,
        _("not started"),
        _("The group begins reading the stream when its first worker starts."),
    ),
    GroupStatus.HALTED: (StatusKind.LOST, _("halted"), ""),
    GroupStatus.PAUSED: (
        StatusKind.WAITING,
        _("paused"),
        _("Paused since %(time)s. New entries wait until the group is resumed."),
    ),
    GroupStatus.NO_WORKER: (
        StatusKind.LOST,
        _("no worker"),
        _("Entries are waiting, but no running worker consumes this group."),
    ),
    GroupStatus.CAUGHT_UP_NO_WORKER: (
        StatusKind.WAITING,
        _("caught up, no worker"),
        _("No running worker consumes this group. New entries will wait."),
    ),
    GroupStatus.BACKING_OFF: (StatusKind.WAITING, _("backing off"), ""),
    GroupStatus.WORKER_UNRESPONSIVE: (StatusKind.WAITING, _("worker unresponsive"), ""),
    GroupStatus.WORKING: (StatusKind.RUNNING, _("working"), ""),
    GroupStatus.BLOCKED_BY_ENTRY: (StatusKind.WAITING, _("blocked by an entry"), ""),
    GroupStatus.WAITING_FOR_TRANSACTION: (StatusKind.WAITING, _("waiting for a transaction"), ""),
    GroupStatus.BEHIND: (StatusKind.RUNNING, _("behind"), ""),
    GroupStatus.CAUGHT_UP: (StatusKind.READY, _("caught up"), ""),
}

BLOCKER_TEXTS: Final[dict[Blocker, Text]] = {
    Blocker.ACTIVE_LEASE: _(
        "Worker %(worker)s has been handling the entries after %(low)s up to %(high)s since %(time)s."
    ),
    Blocker.EXPIRED_LEASE: _(
        "The lease of worker %(worker)s on the entries after %(low)s up to %(high)s expired at %(until)s. The "
        "next available worker will handle them again."
    ),
    Blocker.ENTRY_RUNNING: _("Entry %(position)s is being handled individually."),
    Blocker.ENTRY_WAITING: _("Entry %(position)s is waiting for its turn."),
    Blocker.RETRY_SCHEDULED: _("Entry %(position)s failed and will be retried at %(time)s."),
    Blocker.RETRY_DUE: _("Entry %(position)s failed and has been due for a retry since %(time)s."),
    Blocker.ROLLED_BACK: _(
        "Position %(position)s has no entry because the transaction that appended it was rolled back. Workers "
        "will skip this position."
    ),
    Blocker.OPEN_TRANSACTION: _(
        "The entry at position %(position)s is not committed yet. The oldest transaction that could commit it "
        "belongs to database process %(pid)s in database %(database)s%(who)s%(age)s."
    ),
    Blocker.PREPARED_TRANSACTION: _(
        "The entry at position %(position)s is not committed yet. The oldest transaction that could commit it "
        "is the prepared transaction %(name)s in database %(database)s%(age)s."
    ),
}


def standing(stream: StreamState, group: GroupState, situation: SystemSnapshot) -> DisplayStatus:
    """Return the group's status label, colour and explanation."""
    status = status_of(group, followed=is_followed(stream, group, situation))
    kind, label, reason = STATUS_LABELS[status]
    if status is GroupStatus.HALTED:
        reason = halt_reason(group)
    elif status is GroupStatus.PAUSED:
        reason = str(reason) % {"time": formatting.clock(group.paused_at)}
    return DisplayStatus(kind=kind, state=label, reason=reason)


def stream_warnings(stream: StreamState, situation: SystemSnapshot) -> Iterator[dict[str, str]]:
    """Yield the stream's warnings, each with its text and the `kind` that selects its colour."""
    if not stream.has_log:
        yield {"kind": "lost", "text": gettext("The stream's log table does not exist. Run `migrate` to create it.")}
    for group in stream.groups:
        status = standing(stream, group, situation)
        params = {"group": formatting.printable(group.name), "state": status.state}
        if status.kind is StatusKind.LOST or group.paused or group.backoff or not group.begun:
            yield {"kind": status.kind.value, "text": gettext("Group %(group)s: %(state)s.") % params}
        elif any(isinstance(hold, HeldByGap) and not hold.proven for hold in group.holds) and (
            group.lag_seconds is None or group.lag_seconds > TRANSACTION_WARNING_SECONDS
        ):
            yield {"kind": "waiting", "text": gettext("Group %(group)s is waiting for a transaction.") % params}
        if group.dead:
            text = ngettext(
                "Group %(group)s: %(number)s dead letter.",
                "Group %(group)s: %(number)s dead letters.",
                group.dead.number,
            )
            yield {"kind": "waiting", "text": text % {**params, "number": formatting.count(group.dead)}}
    if pinned := stream.pinned_by:
        text = ngettext(
            "Expired entries are being kept for group %(names)s.",
            "Expired entries are being kept for groups %(names)s.",
            len(pinned),
        )
        names = ", ".join(formatting.printable(group.name) for group in pinned[:MAX_LISTED_GROUPS]) + (
            " …" if len(pinned) > MAX_LISTED_GROUPS else ""
        )
        yield {"kind": "waiting", "text": text % {"names": names}}


def halt_reason(group: GroupState) -> str:
    """Return why the consumer group is halted. The template appends the command from `repair_command()`."""
    why = HALT_REASON_TEXTS[group.refusal] if group.refusal else ""
    stop = gettext("Stop the group's workers and run:")  # xgettext does not extract messages from f-strings.
    return f"{why} {stop}"


def repair_command(stream: str, group: str) -> str:
    """Return the command that restarts a consumer group halted because its saved position does not match the stream."""
    return f"pgbus_doctor --repair-cursor {formatting.printable(stream)}/{formatting.printable(group)}"


def holds(group: GroupState, situation: SystemSnapshot) -> list[str]:
    """
    Return a sentence for each thing that keeps the consumer group from advancing, lowest position first.

    That can be a worker's lease on some entries, a failed entry, or a gap in the stream's positions. A backoff comes first.
    """
    held = [str(BLOCKER_TEXTS[blocker]) % _blocker_params(hold, situation) for blocker, hold in blockers(group)]
    return [*_backoff_sentences(group), *held]


def _backoff_sentences(group: GroupState) -> Iterator[str]:
    if (backoff := group.backoff) is None:
        return
    times = {"since": formatting.clock(backoff.since), "until": formatting.clock(backoff.until)}
    yield gettext("The handler has been asking to try later since %(since)s. The next try is due at %(until)s.") % times
    if backoff.reason:
        yield gettext("Reason: %(reason)s") % {"reason": formatting.printable(backoff.reason)}


def lag(group: GroupState) -> str:
    """Format the number of entries by which the group is behind."""
    return ngettext("%(number)s entry", "%(number)s entries", group.lag) % {"number": formatting.number(group.lag)}


def size(number: int) -> str:
    """Format a number of bytes in the most suitable unit."""
    value, unit = float(number), 0
    while value >= KIB and unit < len(UNITS) - 1:
        value, unit = value / KIB, unit + 1
    return f"{formatting.number(round(value))}\u00a0{UNITS[unit]}"


def estimate(number: int) -> str:
    """Format an estimate as "about N", rounded to three significant digits."""
    return gettext("about %(number)s") % {"number": formatting.number(formatting.rounded(number))} if number else "0"


def _blocker_params(hold: Hold, situation: SystemSnapshot) -> dict[str, str]:
    """Return the placeholder values for the matching sentence in `BLOCKER_TEXTS`."""
    values = blocker_values(hold, situation)
    who, age = values.pop("who", None), values.pop("age", None)
    return {
        **{name: FORMATS.get(type(value), formatting.printable)(value) for name, value in values.items()},
        "who": gettext(" (%(name)s)") % {"name": formatting.printable(who)} if who else "",
        "age": "" if age is None else gettext(", open for %(age)s") % {"age": formatting.age(age)},
    }
