"""Translated labels for streams and consumer groups. `diagnostics/group_status.py` decides which status applies."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.diagnostics.job_status import Kind, Situation, Standing, Text
from django_pgbus.streams.states import GroupState, HeldByEntry, HeldByHole, HeldByLease, Hold, Refusal, StreamState

KIB: Final = 1024
UNITS: Final = (_("B"), _("kB"), _("MB"), _("GB"), _("TB"))
MAX_LISTED_GROUPS: Final = 3
TRANSACTION_WARNING_SECONDS: Final = 30.0  # Shorter waits for an open transaction are normal and get no warning.

REFUSALS: Final[dict[Refusal, Text]] = {
    Refusal.FENCE: _(
        "The group's cursor was written by a version that uses a different rule to decide which positions are final."
    ),
    Refusal.EPOCH: _(
        "The group's cursor belongs to a different log. The database was restored into another cluster, or the "
        "stream's log was truncated."
    ),
    Refusal.HEAD: _(
        "The group's cursor is past the end of the stream's log. Entries were lost, possibly because a backup was "
        "restored."
    ),
}


def standing(stream: StreamState, group: GroupState, situation: Situation) -> Standing:
    """Return the group's status label, colour and explanation."""
    if not group.begun:
        return Standing(
            kind=Kind.WAITING, state=_("not started"), reason=_("The group gets a cursor when its first worker starts.")
        )
    if group.refusal is not None:
        return Standing(kind=Kind.LOST, state=_("halted"), reason=halt_reason(group))
    if group.paused_at is not None:
        since = gettext("Paused since %(time)s. New entries wait until the group is resumed.")
        return Standing(
            kind=Kind.WAITING, state=_("paused"), reason=since % {"time": formatting.clock(group.paused_at)}
        )
    if not _is_claimed(group) and not _is_followed(stream, group, situation):
        if group.lag:
            why = _("Entries are waiting, but no running worker consumes this group.")
            return Standing(kind=Kind.LOST, state=_("no worker"), reason=why)
        why = _("No running worker consumes this group. New entries will wait.")
        return Standing(kind=Kind.WAITING, state=_("caught up, no worker"), reason=why)
    match group.holds:
        case (HeldByLease(lapsed=True), *_rest):
            return Standing(kind=Kind.WAITING, state=_("worker unresponsive"), reason="")
        case (HeldByLease(), *_rest):
            return Standing(kind=Kind.RUNNING, state=_("working"), reason="")
        case (HeldByEntry(), *_rest):
            return Standing(kind=Kind.WAITING, state=_("blocked by an entry"), reason="")
        case (HeldByHole(proven=False), *_rest):
            return Standing(kind=Kind.WAITING, state=_("waiting for a transaction"), reason="")
    if group.lag:
        return Standing(kind=Kind.RUNNING, state=_("behind"), reason="")
    return Standing(kind=Kind.READY, state=_("caught up"), reason="")


def stream_warnings(stream: StreamState, situation: Situation) -> Iterator[dict[str, str]]:
    """Yield the stream's warnings, each with its text and the `kind` that selects its colour."""
    if not stream.has_log:
        yield {"kind": "lost", "text": gettext("The stream's log table does not exist. Run `migrate` to create it.")}
    for group in stream.groups:
        status = standing(stream, group, situation)
        params = {"group": formatting.showable(group.name), "state": status.state}
        if status.kind is Kind.LOST or group.paused or not group.begun:
            yield {"kind": status.kind.value, "text": gettext("Group %(group)s: %(state)s.") % params}
        elif any(isinstance(hold, HeldByHole) and not hold.proven for hold in group.holds) and (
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
        names = ", ".join(formatting.showable(group.name) for group in pinned[:MAX_LISTED_GROUPS]) + (
            " …" if len(pinned) > MAX_LISTED_GROUPS else ""
        )
        yield {"kind": "waiting", "text": text % {"names": names}}


def halt_reason(group: GroupState) -> str:
    """Return why the group is halted. The template appends the command from `repair()`."""
    why = REFUSALS[group.refusal] if group.refusal else ""
    stop = gettext("Stop the group's workers and run:")  # xgettext does not extract messages from f-strings.
    return f"{why} {stop}"


def repair_command(stream: str, group: str) -> str:
    """Return the command that repairs a cursor that does not match its stream."""
    return f"pgbus_doctor --repair-cursor {formatting.showable(stream)}/{formatting.showable(group)}"


def holds(group: GroupState, situation: Situation) -> list[str]:
    """Return a sentence for each lease, entry or gap that blocks the group, lowest position first."""
    if group.refusal is not None or not group.begun:
        return []
    return [_held(hold, situation) for hold in group.holds]


def lag(group: GroupState | None) -> str:
    """Format the number of entries by which the group is behind."""
    if group is None:
        return ""
    return ngettext("%(number)s entry", "%(number)s entries", group.lag) % {"number": formatting.number(group.lag)}


def size(number: int) -> str:
    """Format a number of bytes in the most suitable unit."""
    value, unit = float(number), 0
    while value >= KIB and unit < len(UNITS) - 1:
        value, unit = value / KIB, unit + 1
    return f"{formatting.number(round(value))}\u00a0{UNITS[unit]}"


def estimate(number: int) -> str:
    """Format an estimate as "about N", rounded to three significant digits."""
    return gettext("about %(number)s") % {"number": rounded(number)} if number else "0"


def rounded(number: int) -> str:
    """Format a number rounded to three significant digits."""
    return formatting.number(int(round(number, -max(0, len(str(number)) - 3))))


def _is_claimed(group: GroupState) -> bool:
    """Return whether some worker has a range of it, and beats."""
    return bool(group.leases) and not group.lapsed


def _is_followed(stream: StreamState, group: GroupState, situation: Situation) -> bool:
    """Return whether some worker that claims was started for it."""
    name = f", {stream.name}/{group.name}, "
    return any(worker.takes_jobs and name in f", {worker.streams}, " for worker in situation.workers)


def _held(hold: Hold, situation: Situation) -> str:
    match hold:
        case HeldByLease():
            text = gettext(
                "Worker %(worker)s has been handling the entries after %(low)s up to %(high)s since %(time)s."
            )
            if hold.lapsed:
                text = gettext(
                    "The lease of worker %(worker)s on the entries after %(low)s up to %(high)s expired at %(until)s. The "
                    "next available worker will reclaim them."
                )
            return text % {
                "low": formatting.number(hold.low),
                "high": formatting.number(hold.high),
                "worker": formatting.showable(situation.name_of(hold.worker)),
                "time": formatting.clock(hold.claimed_at),
                "until": formatting.clock(hold.until),
            }
        case HeldByEntry():
            return _held_by_entry(hold)
        case HeldByHole():
            return _held_by_hole(hold)


def _held_by_entry(hold: HeldByEntry) -> str:
    params = {"position": formatting.number(hold.position), "time": formatting.clock(hold.due_at)}
    if hold.running:
        return gettext("Entry %(position)s is being handled individually.") % params
    if not hold.attempts:
        return gettext("Entry %(position)s is waiting for its turn.") % params
    text = gettext("Entry %(position)s failed and will be retried at %(time)s.")
    if hold.due:
        text = gettext("Entry %(position)s failed and has been due for a retry since %(time)s.")
    return text % params


def _held_by_hole(hold: HeldByHole) -> str:
    params = {"position": formatting.number(hold.position)}
    writer = hold.writer
    if hold.proven or writer is None:
        return gettext("Position %(position)s was rolled back. The next claim will skip it.") % params
    if writer.gid:
        text = gettext(
            "Position %(position)s is not committed yet. The oldest transaction that could commit it is the prepared "
            "transaction %(name)s in database %(database)s%(age)s."
        )
        params |= {"name": formatting.showable(writer.gid)}
    else:
        text = gettext(
            "Position %(position)s is not committed yet. The oldest transaction that could commit it belongs to "
            "process %(pid)s in database %(database)s%(who)s%(age)s."
        )
        params |= {"pid": str(writer.pid), "who": ""}
        if name := writer.application or writer.person:
            params["who"] = gettext(" (%(name)s)") % {"name": formatting.showable(name)}
    age = "" if writer.seconds is None else gettext(", open for %(age)s") % {"age": formatting.age(writer.seconds)}
    return text % {**params, "database": formatting.showable(writer.database or ""), "age": age}
