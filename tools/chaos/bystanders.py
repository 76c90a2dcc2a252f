"""
Check that a frozen or vanished worker holds up enqueues and healthy workers for no longer than the guarantees say.

One of our transactions must end within a lease. A transaction is ours if it is on a dedicated connection, or has written
the outcome of a job, step or stream entry. Any other transaction must end within 65 seconds after `vanish`. After
`freeze_for_good` it has no bound, so that fault avoids it. A bound begins when the worker goes silent, or when its last
statement ends if that is later.

Throughout the run, no statement may wait for a lock for longer than a lease. Time does not count while a silent
transaction is within its bound, or while a process is stopped, stalled or starved.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from tools.chaos.causes import FOR_GOOD, FREEZES
from tools.chaos.fleet import LEASE
from tools.chaos.records import Fault
from tools.chaos.samples import Wait

OUR_BOUND: Final = timedelta(seconds=LEASE)
HOST_BOUND: Final = timedelta(seconds=65)  # "about a minute"
MARGIN: Final = timedelta(seconds=3)  # for a busy machine
# These faults end by themselves. They may interrupt a transaction of the user's code, which has no bound.
PASSING: Final = FREEZES - FOR_GOOD | {"stall", "stall_and_reset"}


class Transaction(NamedTuple):
    """A transaction of a silent worker, as it was last seen."""

    session: str  # its application_name
    query: str
    is_ours: bool
    has_written: bool
    idle_since: datetime  # A statement that waited for a lock may end after its worker has gone silent.
    seen: datetime


@dataclass(slots=True)
class Silence:
    """A worker that went silent for good, and the transactions that it left open, by the pid of their sessions."""

    fault: str
    since: datetime
    transactions: dict[int, Transaction] = field(default_factory=dict)

    def deadline(self, transaction: Transaction) -> datetime | None:
        """Return when the server must have ended a transaction, or None if it has no bound."""
        if not transaction.is_ours and self.fault != "vanish":
            return None
        return max(self.since, transaction.idle_since) + (OUR_BOUND if transaction.is_ours else HOST_BOUND) + MARGIN

    def is_aim(self, transaction: Transaction) -> bool:
        """Return whether the fault is meant to interrupt such a transaction."""
        return transaction.has_written and transaction.is_ours == (self.fault == "freeze_for_good")


def check(silences: list[Silence], waits: Iterable[Wait], faults: Iterable[Fault]) -> Iterator[str]:
    """
    Yield each silent transaction that outlived its bound, and each statement that waited too long for a lock.

    The waits alone would miss a worker that skips locked rows, or that gives up and tries again.
    """
    excused = [(fault.after, fault.before) for fault in faults if fault.name in PASSING]
    for silence in silences:
        for one in silence.transactions.values():
            deadline = silence.deadline(one) or one.seen
            excused.append((silence.since, min(one.seen, deadline)))
            if one.seen > deadline:
                yield (
                    f"{silence.fault} at {silence.since:%H:%M:%S.%f}: a transaction of {one.session!r} was still open"
                    f" after {(one.seen - silence.since).total_seconds():.1f} s; its last statement: {one.query}"
                )
    for wait in waits:
        if _time_outside(excused, wait.since, wait.seen) > OUR_BOUND:
            yield (
                f"{wait.session or 'a producer'} waited {(wait.seen - wait.since).total_seconds():.1f} s from"
                f" {wait.since.astimezone(UTC):%H:%M:%S.%f} for a lock of {wait.holders}: {wait.query}"
            )


def untested(silences: list[Silence]) -> Iterator[str]:
    """Yield each fault that happened, but never interrupted a transaction of the kind that it is meant for."""
    caught = {one.fault for one in silences if any(map(one.is_aim, one.transactions.values()))}
    for fault in sorted({one.fault for one in silences} - caught):
        yield f"{fault} never caught a worker inside a transaction"


def summary(silences: list[Silence], waits: Iterable[Wait]) -> dict[str, object]:
    """Return for how many seconds each silent transaction was seen, and the longest wait for a lock."""
    return {
        "silent transactions": [
            f"{silence.fault}: {one.session} {(one.seen - silence.since).total_seconds():.1f} s"
            for silence in silences
            for one in silence.transactions.values()
        ],
        "longest wait for a lock": round(max(((one.seen - one.since).total_seconds() for one in waits), default=0), 1),
    }


def _time_outside(spans: list[tuple[datetime, datetime]], since: datetime, until: datetime) -> timedelta:
    outside, reached = timedelta(), since
    for start, end in sorted(spans):
        if start < until and end > reached:
            outside += max(start - reached, timedelta())
            reached = end
    return outside + max(until - reached, timedelta())
