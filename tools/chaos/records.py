"""Read the records of a finished run into the form that the checks use."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise
from typing import Any, Final, NamedTuple

from tools.chaos import batches, overlaps
from tools.chaos.overlaps import Execute

LEFT: Final = {
    "in the line": "SELECT id, task FROM pgbus_messages",
    "delayed": "SELECT id, task FROM pgbus_delayed",
    "parked": "SELECT id, task || ', waits for ' || key FROM pgbus_blocked_executions",
}
OUTCOME: Final = "CASE WHEN note = 'expired' THEN 'expired' ELSE outcome END"
# The batches that `gather` creates have no callbacks. The check `gathers` covers their jobs.
GATHERED: Final = "SELECT batch_id FROM pgbus_steps WHERE batch_id IS NOT NULL"
FINISHED_STEPS: Final = "SELECT job_id, delivery FROM pgbus_steps WHERE state IN ('done', 'timed_out')"
SUCCESSORS: Final = """
    SELECT id, substring(note FROM '[0-9]+')::bigint FROM pgbus_archive WHERE starts_with(note, 'Replaced by job ')
"""
HELD: Final = {
    "slot": "SELECT message_id, key FROM pgbus_semaphore_slots",
    "key": "SELECT message_id, key FROM pgbus_uniqueness_keys",
}


class Sent(NamedTuple):
    """A job whose enqueue was committed."""

    kind: str
    key: str | None = None
    batch: int | None = None


class Run(NamedTuple):
    """A recorded run. `delivery` is None if its claim was not recorded."""

    id: int
    kind: str
    worker: Any
    pid: int
    began: datetime
    ended: datetime | None
    outcome: str | None
    delivery: int | None = None
    lag: float | None = None  # the most seconds between the task's first line and `began`, if the task measured it
    argument: str | None = None
    limited: str | None = None  # the key of its concurrency limit
    allowed: int = 0


class Move(NamedTuple):
    """A job's state after one of its moves. `lapsed` means that its lease had expired."""

    id: int
    place: str
    delivery: int
    attempts: int
    leased: bool
    lapsed: bool
    suspect: bool
    worker: Any
    reason: str | None
    at: datetime
    queue: str = "default"


class Fault(NamedTuple):
    """A fault that affected these processes at some time between `after` and `before`."""

    name: str
    pids: frozenset[int]
    after: datetime
    before: datetime
    detail: str = ""


class Ending(NamedTuple):
    """Where a job ended: in the archive with an outcome, or among the dead letters with a reason."""

    place: str
    how: str
    attempts: int
    delivery: int
    task: str


class Cancel(NamedTuple):
    """A committed call of `cancel()`, and what it returned."""

    id: int
    accepted: bool
    at: datetime


class Deadline(NamedTuple):
    """The range in which a job's deadline lies, from the times before and after its enqueue."""

    earliest: datetime
    latest: datetime


class Call(NamedTuple):
    """
    A committed call of a task with `debounce` or `keep_last`, made between `since` and `at`, and the id that it returned.

    `committed` is a time after its commit, or None if the producer lost its connection first.
    """

    id: int
    key: str
    argument: str
    since: datetime
    at: datetime
    committed: datetime | None = None

    def precedes(self, other: Call) -> bool:
        """Return whether this call is certainly the older one. Calls in overlapping transactions have no order."""
        if self.since == other.since:  # They share a transaction.
            return self.at < other.at
        return self.committed is not None and self.committed < other.since


@dataclass(slots=True, kw_only=True)
class Records:
    """All records of a run."""

    sent: dict[int, Sent] = field(default_factory=dict)
    undone: set[int] = field(default_factory=set)  # enqueued in transactions that were rolled back
    runs: list[Run] = field(default_factory=list)
    moves: dict[int, list[Move]] = field(default_factory=dict)
    faults: list[Fault] = field(default_factory=list)
    endings: dict[int, list[Ending]] = field(default_factory=dict)
    effects: Counter[int] = field(default_factory=Counter)
    left: list[str] = field(default_factory=list)
    held: list[str] = field(default_factory=list)
    over_the_limit: list[str] = field(default_factory=list)
    two_holders: list[str] = field(default_factory=list)
    batches: list[str] = field(default_factory=list)
    pauses: list[tuple[str, datetime, datetime]] = field(default_factory=list)  # of a queue, from when until when
    full: int = 0  # limits that were reached
    full_shares: int = 0
    of_batches: int = 0
    cancels: list[Cancel] = field(default_factory=list)  # oldest first
    deadlines: dict[int, Deadline] = field(default_factory=dict)
    calls: list[Call] = field(default_factory=list)  # oldest first
    successors: dict[int, int] = field(default_factory=dict)  # of each replaced job
    unreleased: list[str] = field(default_factory=list)
    failed_in_batch: dict[int, int] = field(default_factory=dict)  # as each batch counted it
    finished_steps: set[tuple[int, int]] = field(default_factory=set)  # the job and delivery of each
    children: dict[int, int] = field(default_factory=dict)  # the worker process of each child of a process pool

    def worker_pids(self) -> dict[Any, int]:
        """Return the pid of each worker process that has run a job, itself or in a child."""
        return {run.worker: self.children.get(run.pid, run.pid) for run in self.runs}

    def cancelled(self) -> dict[int, datetime]:
        """Return the time of each job's first accepted cancellation."""
        return {cancel.id: cancel.at for cancel in reversed(self.cancels) if cancel.accepted}

    def replaced(self) -> dict[int, list[int]]:
        """Return the jobs that each successor has replaced."""
        found = defaultdict(list)
        for id, successor in self.successors.items():
            found[successor].append(id)
        return found

    def runs_of(self) -> dict[int, list[Run]]:
        """Return the runs of each job in the order of their deliveries."""
        of: dict[int, list[Run]] = defaultdict(list)
        for run in self.runs:
            of[run.id].append(run)
        for runs in of.values():
            runs.sort(key=lambda run: (run.delivery or 0, run.began))
        return of

    def workload(self) -> dict[str, dict[str, int]]:
        """Return for each kind how many were sent, run, failed, archived and dead."""
        found: dict[str, Counter[str]] = defaultdict(Counter)
        for id, sent in self.sent.items():
            found[sent.kind]["sent"] += 1
            for ending in self.endings.get(id, ()):
                found[sent.kind][ending.place] += 1
        for run in self.runs:
            kind = self.sent[run.id].kind if run.id in self.sent else run.kind
            found[kind]["runs"] += 1
            found[kind][run.outcome or "runs cut short"] += 1
        return {kind: dict(counts) for kind, counts in sorted(found.items())}

    def seen(self) -> dict[str, Any]:
        """Return the figures that show whether the run tested anything."""
        steps = [step for moves in self.moves.values() for step in pairwise(moves)]
        return {
            "moves": sum(map(len, self.moves.values())),
            "lapsed leases": sum(move.lapsed for moves in self.moves.values() for move in moves),
            "repeated runs": len(self.runs) - len({run.id for run in self.runs}),
            "limits that were reached": self.full,
            "shares that reached their cap": self.full_shares,
            "waits for a breaker": sum(before.reason == "breaker" for before, _ in steps),
            "vendor's runs on --beside": sum(run.kind == "vendor_released" for run in self.runs),
            "batches": self.of_batches,
            "rolled back": len(self.undone),
            "cancelled while waiting": sum(
                after.reason == "discarded" and not before.leased and after.id not in self.successors
                for before, after in steps
            ),
            "cancelled while running": sum(run.outcome == "cancelled" for run in self.runs),
            "expired": sum(after.reason == "expired" for _, after in steps),
            "waits for a rate limit": sum(before.reason == "rate" for before, _ in steps),
            "merged calls": sum(call.id in self.successors for call in self.calls),
            "replaced jobs": len(self.successors),
            "retries that released a slot": sum(
                run.kind == "releasing" and run.outcome == "failed" for run in self.runs
            ),
        }


def read(execute: Execute, undone: Iterable[int] = ()) -> Records:
    """Read the records of a finished run."""
    moves: dict[int, list[Move]] = defaultdict(list)
    for row in execute(
        "SELECT id, place, delivery, attempts, leased, lapsed, suspect, worker, reason, at, queue"
        " FROM chaos_moves ORDER BY move"
    ):
        moves[row[0]].append(Move(*row))
    sent = {id: Sent(*rest) for id, *rest in execute("SELECT id, kind, key, batch_id FROM chaos_sent")}
    runs = [
        under_its_delivery(Run(*row), moves[row[0]])
        for row in execute(
            "SELECT id, kind, worker, pid, began, ended, outcome, NULL, lag, argument, limited, coalesce(allowed, 0)"
            " FROM chaos_runs ORDER BY began"
        )
    ]
    endings: dict[int, list[Ending]] = defaultdict(list)
    for place, how, table in (("archive", OUTCOME, "pgbus_archive"), ("dead", "reason", "pgbus_dead_letters")):
        for id, *rest in execute(f"SELECT id, {how}, attempts, delivery, task FROM {table}"):
            endings[id].append(Ending(place, *rest))
    seen = overlaps.read(execute)
    members = Counter(one.batch for one in sent.values() if one.batch is not None)
    gathered = {id for (id,) in execute(GATHERED)}
    children = dict(execute("SELECT pid, worker FROM chaos_children"))
    return Records(
        children=children,
        sent=sent,
        undone=set(undone) - sent.keys(),
        runs=runs,
        moves=dict(moves),
        faults=[
            # What happens to a worker process happens to its children, but not the reverse.
            Fault(name, frozenset([*pids, *(pid for pid in children if children[pid] in pids)]), after, before, detail)
            for name, pids, after, before, detail in execute(
                "SELECT name, pids, after, before, detail FROM chaos_faults ORDER BY fault"
            )
        ],
        endings=dict(endings),
        effects=Counter(id for (id,) in execute("SELECT id FROM chaos_effects")),
        left=[f"#{id} is {where}: {what}" for where, text in LEFT.items() for id, what in execute(text)],
        held=[
            f"#{id} holds the {what} {key}; its endings: {endings.get(id, [])}"
            for what, text in HELD.items()
            for id, key in execute(text)
        ],
        over_the_limit=seen.over_the_limit(),
        two_holders=seen.together(),
        batches=batches.wrong_at_the_end(execute, dict(members), gathered),
        pauses=pauses(execute("SELECT queue, paused, at FROM chaos_pauses ORDER BY at")),
        full=seen.full(),
        full_shares=seen.full_shares(),
        of_batches=len(members),
        cancels=[Cancel(*row) for row in execute("SELECT id, accepted, at FROM chaos_cancels ORDER BY at")],
        deadlines={id: Deadline(*rest) for id, *rest in execute("SELECT id, earliest, latest FROM chaos_deadlines")},
        calls=[
            Call(*row)
            for row in execute("SELECT id, key, argument, since, at, committed FROM chaos_calls ORDER BY call")
        ],
        unreleased=[f"#{id} still held {key}" for id, key in execute("SELECT id, key FROM chaos_unreleased")],
        successors=dict(execute(SUCCESSORS)),
        finished_steps=set(execute(FINISHED_STEPS)),
        failed_in_batch={
            id: failed for id, failed in execute("SELECT id, failed FROM pgbus_batches") if id not in gathered
        },
    )


def under_its_delivery(run: Run, moves: list[Move]) -> Run:
    """Return the run with the delivery that its process had when it began."""
    claims = [move for move in moves if move.leased and move.worker == run.worker]
    nth = bisect_right([move.at for move in claims], run.began)
    return run._replace(delivery=claims[nth - 1].delivery if nth else None)


def pauses(rows: Iterable[tuple[str, bool, datetime]]) -> list[tuple[str, datetime, datetime]]:
    """Return (queue, from, until) of each pause that is over."""
    since: dict[str, datetime] = {}
    found = []
    for queue, paused, at in rows:
        if paused:
            since.setdefault(queue, at)
        elif queue in since:
            found.append((queue, since.pop(queue), at))
    return found
