"""Describe a consumer group's status in English for MCP clients. `diagnostics/group_status.py` decides the status."""

from __future__ import annotations

from typing import Final

from django_pgbus.diagnostics.group_status import Blocker, GroupStatus, blockers, status_of
from django_pgbus.diagnostics.group_status import is_followed as is_followed
from django_pgbus.diagnostics.job_status import SystemSnapshot
from django_pgbus.observability.mcp import formatting
from django_pgbus.streams.states import GroupState, HaltReason, HeldByEntry, HeldByGap, HeldByLease, Hold

HALT_REASON_TEXTS: Final[dict[HaltReason, str]] = {
    HaltReason.FENCE: "The cursor was written by a version with a different rule for which positions are final.",
    HaltReason.EPOCH: "The cursor belongs to a different log. The database was restored elsewhere, or the log was reset.",
    HaltReason.HEAD: "The cursor is past the end of the log. Entries were lost, possibly because a backup was restored.",
}

STATUS_LABELS: Final[dict[GroupStatus, str]] = {
    GroupStatus.NOT_STARTED: "not started: the group gets a cursor when its first worker starts",
    GroupStatus.HALTED: "halted",
    GroupStatus.PAUSED: "paused",
    GroupStatus.NO_WORKER: "no worker",
    GroupStatus.CAUGHT_UP_NO_WORKER: "caught up, no worker",
    GroupStatus.BACKING_OFF: "backing off",
    GroupStatus.WORKER_UNRESPONSIVE: "worker unresponsive",
    GroupStatus.WORKING: "working",
    GroupStatus.BLOCKED_BY_ENTRY: "blocked by an entry",
    GroupStatus.WAITING_FOR_TRANSACTION: "waiting for a transaction",
    GroupStatus.BEHIND: "behind",
    GroupStatus.CAUGHT_UP: "caught up",
}

BLOCKER_TEXTS: Final[dict[Blocker, str]] = {
    Blocker.ACTIVE_LEASE: "Worker {worker} has been handling the entries after {low} up to {high} since {time}.",
    Blocker.EXPIRED_LEASE: (
        "The lease of worker {worker} on the entries after {low} up to {high} expired at {until}. "
        "The next available worker will reclaim them."
    ),
    Blocker.ENTRY_RUNNING: "Entry {position} is being handled individually.",
    Blocker.ENTRY_WAITING: "Entry {position} is waiting for its turn.",
    Blocker.RETRY_SCHEDULED: "Entry {position} failed and will be retried at {time}.",
    Blocker.RETRY_DUE: "Entry {position} failed and has been due for a retry since {time}.",
    Blocker.ROLLED_BACK: "Position {position} was rolled back. The next claim will skip it.",
    Blocker.OPEN_TRANSACTION: (
        "Position {position} is not committed yet. The oldest transaction that could commit it belongs to process "
        "{pid} in database {database}{who}{age}."
    ),
    Blocker.PREPARED_TRANSACTION: (
        "Position {position} is not committed yet. The oldest transaction that could commit it is the prepared "
        "transaction {name} in database {database}{age}."
    ),
}


def standing(group: GroupState, *, followed: bool) -> str:
    """Return a short label for a consumer group's status. `followed` is True if a running worker consumes for the group."""
    return STATUS_LABELS[status_of(group, followed=followed)]


def holds(group: GroupState, situation: SystemSnapshot) -> list[str]:
    """
    Return a sentence for each thing that holds a consumer group back, or one that says why the group is halted.

    A group can be held back by a worker's lease on entries, by a failed entry, or by a stream position that has no
    committed entry.
    """
    if group.refusal is not None:
        advice = "Stop the group's workers and run: manage.py pgbus_doctor --repair-cursor STREAM/GROUP"
        return [f"{HALT_REASON_TEXTS[group.refusal]} {advice}"]
    return [
        formatting.safe_text(BLOCKER_TEXTS[blocker].format_map(_blocker_params(hold, situation)))
        for blocker, hold in blockers(group)
    ]


def _blocker_params(hold: Hold, situation: SystemSnapshot) -> dict[str, object]:
    """Return the placeholder values for the matching sentence in `BLOCKER_TEXTS`."""
    match hold:
        case HeldByLease():
            return {
                "low": hold.low,
                "high": hold.high,
                "worker": situation.name_of(hold.worker),
                "time": formatting.format_timestamp(hold.claimed_at),
                "until": formatting.format_timestamp(hold.until),
            }
        case HeldByEntry():
            return {"position": hold.position, "time": formatting.format_timestamp(hold.due_at)}
        case HeldByGap():
            if (writer := hold.writer) is None:
                return {"position": hold.position}
            who = writer.application or writer.role
            return {
                "position": hold.position,
                "name": writer.gid,
                "pid": writer.pid,
                "database": writer.database,
                "who": f" ({who})" if who else "",
                "age": "" if writer.seconds is None else f", open for {formatting.age(writer.seconds)}",
            }
