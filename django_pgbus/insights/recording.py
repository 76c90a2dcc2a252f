"""
Sum the outcomes and durations of runs in a worker's memory, and write the sums to the database.

There are separate sums for each *pair* of task and queue. A histogram is a list with one count for each bucket of `BOUNDS`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from enum import IntEnum
from typing import Any, Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.insights import sql
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.timeouts import set_lock_timeout
from django_pgbus.postgres.values import numbers, texts
from django_pgbus.queues.message import Delivery

# The maximum number of (task, queue) pairs that a worker counts separately between two writes of its statistics.
MAX_PAIRS: Final = 500
WRITE_LOCK_TIMEOUT: Final = "100ms"
# The key, with an empty queue and task, under which runs are counted once the maximum number of pairs is reached.
OVERFLOW_PAIR: Final = ("", "", False)

Pair = tuple[str, str, bool]  # queue, task path, and whether the task is an event handler


class RunOutcome(IntEnum):
    """Each value is an index of `RunSums.by_outcome`, and each name, in lower case, a column of the table."""

    SUCCEEDED = 0
    FAILED = 1  # failed, and will be retried
    DEAD = 2
    SNOOZED = 3
    SUPERSEDED = 4
    HANDED_BACK = 5


# The highest `RunOutcome` value for which durations are recorded. Runs that lost their lease (SUPERSEDED) or were requeued
# (HANDED_BACK) have higher values and are only counted.
LAST_TIMED_OUTCOME: Final = int(RunOutcome.SNOOZED)


class RunSums:
    """The outcome counts and duration histograms of one (task, queue) pair."""

    __slots__ = ("by_outcome", "longest", "run", "run_seconds", "wait", "wait_seconds")

    def __init__(self) -> None:
        self.by_outcome = [0] * len(RunOutcome)
        self.run_seconds = self.wait_seconds = self.longest = 0.0
        self.run = [0] * BUCKETS
        self.wait = [0] * BUCKETS


class Tally:
    """
    The run statistics collected since the last database write. Only one thread may use an instance.

    `add()` runs for every job and takes about a microsecond. To keep it fast, it makes few calls and reads no enum
    attributes.
    """

    def __init__(self) -> None:
        self._sums: dict[Pair, RunSums] = {}

    def __len__(self) -> int:
        return len(self._sums)

    def add(self, delivery: Delivery, outcome: RunOutcome, ran_for: float | None) -> None:
        """
        Count a run, and record its run time and queue wait unless the run lost its lease or was requeued.

        `ran_for` is the run time in seconds, or None if the job did not run.
        """
        pair = (delivery.level.queue, delivery.task, delivery.event is not None)
        sums = self._sums.get(pair) or self._new_sums(pair)
        sums.by_outcome[outcome] += 1
        if ran_for is None or outcome > LAST_TIMED_OUTCOME:
            return
        sums.run_seconds += ran_for
        sums.run[bisect_left(BOUNDS, ran_for)] += 1
        if ran_for > sums.longest:
            sums.longest = ran_for
        ready_at = delivery.ready_at
        started_at = delivery.started_at
        # The wait is unknown if the job has no `ready_at`, or if its run never began, which leaves `started_at` at 0.
        if ready_at is not None and started_at:
            waited = started_at - ready_at if started_at > ready_at else 0.0
            sums.wait_seconds += waited
            sums.wait[bisect_left(BOUNDS, waited)] += 1

    def _new_sums(self, pair: Pair) -> RunSums:
        if len(self._sums) >= MAX_PAIRS:
            pair = OVERFLOW_PAIR
        return self._sums.setdefault(pair, RunSums())

    def write(self) -> int:
        """
        Write the sums, reset them, and return the number of rows written. If the INSERT fails, the sums are kept.

        If the COMMIT fails or gets no reply, the sums are not written again. Losing a few seconds of counts is better
        than counting them twice in the permanent totals.

        Locks: none.
        """
        if not self._sums:
            return 0
        with transaction.atomic(using=database()), bounded():
            set_lock_timeout(WRITE_LOCK_TIMEOUT)  # Statistics must not block the worker if the table is locked.
            row_count = sql.COUNT.count(**_columns(self._sums))
            self._sums = {}  # This precedes the COMMIT, so that the sums are gone even if that fails.
        return row_count


def _columns(sums: dict[Pair, RunSums]) -> dict[str, Any]:
    """Return one array for each column, with one element for each pair. The histograms are joined end to end."""
    queues, tasks, events = zip(*sums, strict=True)
    rows = list(sums.values())
    by_outcome = list(zip(*(row.by_outcome for row in rows), strict=True))
    return {
        "queues": texts(queues),
        "tasks": texts(tasks),
        "events": list(events),
        **{outcome.name.lower(): numbers(by_outcome[outcome]) for outcome in RunOutcome},
        "run_seconds": numbers([row.run_seconds for row in rows]),
        "wait_seconds": numbers([row.wait_seconds for row in rows]),
        "longest": numbers([row.longest for row in rows]),
        "runs": numbers([number for row in rows for number in row.run]),
        "waits": numbers([number for row in rows for number in row.wait]),
    }


# --- Sort durations into histogram buckets, and estimate percentiles from the bucket counts -----------------

# The inclusive upper bound of each bucket, in seconds. One extra bucket holds all longer durations.
BOUNDS: Final[tuple[float, ...]] = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800)
BUCKETS: Final = len(BOUNDS) + 1
EMPTY_HISTOGRAM: Final = (0,) * BUCKETS


def bucket(seconds: float) -> int:
    """Return the index under which a histogram counts a duration. `Tally.add()` does the same inline, for speed."""
    return bisect_left(BOUNDS, seconds)


def percentile(counts: Sequence[int], q: float, longest: float | None = None) -> float | None:
    """
    Estimate the percentile `q` (0 to 1) of a histogram in seconds, or return None if the histogram is empty.

    The estimate assumes that durations are spread evenly within a bucket. It never exceeds `longest`, if that is given.
    The last bucket has no upper bound, so without `longest` a percentile in that bucket is reported as the bucket's lower
    bound.
    """
    if not (total := sum(counts)):
        return None
    rank = min(max(q, 0.0), 1.0) * total
    count_below = 0
    for index, count in enumerate(counts):
        if count and count_below + count >= rank:
            low, high = _bucket_range(index, longest)
            return low + (high - low) * ((rank - count_below) / count)
        count_below += count
    raise AssertionError("unreachable")


def _bucket_range(index: int, longest: float | None) -> tuple[float, float]:
    """
    Return a bucket's lower and upper bound in seconds, both capped at the `longest` duration that was measured.

    The last bucket has no upper bound, so it ends at `longest`, or at its own lower bound if `longest` is unknown.
    """
    low = BOUNDS[index - 1] if index else 0.0
    is_last = index >= len(BOUNDS)
    if longest is None:
        high = low if is_last else BOUNDS[index]
        return low, high
    high = longest if is_last else BOUNDS[index]
    return min(low, longest), min(high, longest)
