"""Describe a consumer group's status in English for MCP clients. `diagnostics/group_status.py` decides the status."""

from __future__ import annotations

from typing import Final

from django_pgbus.diagnostics.job_status import Situation
from django_pgbus.observability.mcp import formatting
from django_pgbus.streams.states import GroupState, HeldByEntry, HeldByHole, HeldByLease, Hold, Refusal, StreamState

REFUSALS: Final[dict[Refusal, str]] = {
    Refusal.FENCE: "The cursor was written by a version with a different rule for which positions are final.",
    Refusal.EPOCH: "The cursor belongs to a different log. The database was restored elsewhere, or the log was reset.",
    Refusal.HEAD: "The cursor is past the end of the log. Entries were lost, possibly because a backup was restored.",
}


def standing(group: GroupState, *, followed: bool) -> str:
    """Return a short label for the group's status."""
    if not group.begun:
        return "not begun: a worker gives it a cursor when it starts"
    if group.refusal is not None:
        return "refuses to work"
    if group.paused:
        return "paused"
    if not followed and not (group.leases and not group.lapsed):
        return "no worker follows it" if group.lag else "caught up, no worker follows it"
    match group.holds:
        case (HeldByLease(lapsed=True), *_rest):
            return "its worker fell silent"
        case (HeldByLease(), *_rest):
            return "working"
        case (HeldByEntry(), *_rest):
            return "held by an entry that failed"
        case (HeldByHole(proven=False), *_rest):
            return "waits for a transaction"
    return "behind" if group.lag else "caught up"


def holds(group: GroupState, situation: Situation) -> list[str]:
    """Return a sentence for each lease, entry or gap that blocks the group, lowest position first."""
    if group.refusal is not None:
        return [
            f"{REFUSALS[group.refusal]} Stop the group's workers and run: manage.py pgbus_doctor --repair-cursor STREAM/GROUP"
        ]
    return [formatting.text_of(_held(hold, situation)) for hold in group.holds] if group.begun else []


def _held(hold: Hold, situation: Situation) -> str:
    match hold:
        case HeldByLease(low=low, high=high):
            worker, since = situation.name_of(hold.worker), formatting.told(hold.claimed_at)
            if hold.lapsed:
                ended = formatting.told(hold.until)
                return (
                    f"The lease of worker {worker} on the entries after {low} up to {high} expired at {ended}. "
                    "The next available worker will reclaim them."
                )
            return f"Worker {worker} has been handling the entries after {low} up to {high} since {since}."
        case HeldByEntry(position=position):
            if hold.running:
                return f"Entry {position} is being handled individually."
            if not hold.attempts:
                return f"Entry {position} is waiting for its turn."
            when = f"{'since' if hold.due else 'at'} {formatting.told(hold.due_at)}"
            return f"Entry {position} failed. Its retry is due {when}."
        case HeldByHole():
            return _held_by_hole(hold)


def _held_by_hole(hold: HeldByHole) -> str:
    writer = hold.writer
    if hold.proven or writer is None:
        return f"Position {hold.position} was rolled back. The next claim will skip it."
    age = "" if writer.seconds is None else f", open for {formatting.age(writer.seconds)}"
    if writer.gid:
        who = f"is the prepared transaction {writer.gid} in database {writer.database}"
    else:
        name = writer.application or writer.person
        who = f"belongs to process {writer.pid} in database {writer.database}{f' ({name})' if name else ''}"
    return f"Position {hold.position} is not committed yet. The oldest transaction that could commit it {who}{age}."


def is_followed(stream: StreamState, group: GroupState, situation: Situation) -> bool:
    """Return whether some worker that claims was started for it."""
    name = f", {stream.name}/{group.name}, "
    return any(worker.takes_jobs and name in f", {worker.streams}, " for worker in situation.workers)
