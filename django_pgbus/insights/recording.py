"""
Sum the outcomes and durations of runs in a worker's memory, and write the sums to the database.

There are separate sums for each pair of task and queue. Durations are counted in two histograms: one with the buckets of
`BOUNDS`, which the metrics export, and one with the narrower buckets of `FINE_BOUNDS`, for the percentiles.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from decimal import Decimal
from enum import IntEnum
from typing import Any, Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.insights import sql
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.timeouts import set_lock_timeout
from django_pgbus.storage.postgres.values import numbers, texts
from django_pgbus.storage.queues.message import Delivery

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

    __slots__ = ("by_outcome", "fine_run", "fine_wait", "longest", "run", "run_seconds", "wait", "wait_seconds")

    def __init__(self) -> None:
        self.by_outcome = [0] * len(RunOutcome)
        self.run_seconds = self.wait_seconds = self.longest = 0.0
        self.run = [0] * BUCKETS
        self.wait = [0] * BUCKETS
        self.fine_run = [0] * FINE_BUCKETS
        self.fine_wait = [0] * FINE_BUCKETS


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
        sums.fine_run[bisect_left(FINE_BOUNDS, ran_for)] += 1
        if ran_for > sums.longest:
            sums.longest = ran_for
        ready_at = delivery.ready_at
        started_at = delivery.started_at
        # The wait is unknown if the job has no `ready_at`, or if its run never began, which leaves `started_at` at 0.
        if ready_at is not None and started_at:
            waited = started_at - ready_at if started_at > ready_at else 0.0
            sums.wait_seconds += waited
            sums.wait[bisect_left(BOUNDS, waited)] += 1
            sums.fine_wait[bisect_left(FINE_BOUNDS, waited)] += 1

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
        with transaction.atomic(using=database()), idle_timeout():
            set_lock_timeout(WRITE_LOCK_TIMEOUT)  # Statistics must not block the worker if the table is locked.
            row_count = sql.COUNT.execute(**_columns(self._sums))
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
        "fine_runs": texts([pack(row.fine_run) for row in rows]),
        "fine_waits": texts([pack(row.fine_wait) for row in rows]),
    }


# --- Sort durations into histogram buckets, and estimate percentiles from the bucket counts -----------------

# The inclusive upper bound of each bucket, in seconds. One extra bucket holds all longer durations.
BOUNDS: Final[tuple[float, ...]] = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800)
BUCKETS: Final = len(BOUNDS) + 1
EMPTY_HISTOGRAM: Final = (0,) * BUCKETS

# From 0.9 ms to a week, each bound is at most 8 % above the last, so a bucket's middle is within 4 % of all its durations.
# Stored histograms depend on these bounds and on the number of digits.
FINE_BOUNDS: Final = tuple(sorted({*BOUNDS, *(0.0009 * 1.08**step for step in range(266))}))
FINE_BUCKETS: Final = len(FINE_BOUNDS) + 1
DIGITS_PER_COUNT: Final = 15
# Bucket `n` consists of the fine buckets from `FIRST_FINE_BUCKET[n]` to just before `FIRST_FINE_BUCKET[n + 1]`.
FIRST_FINE_BUCKET: Final = (0, *(FINE_BOUNDS.index(bound) + 1 for bound in BOUNDS), FINE_BUCKETS)


def bucket(seconds: float) -> int:
    """Return the index under which a histogram counts a duration. `Tally.add()` does the same inline, for speed."""
    return bisect_left(BOUNDS, seconds)


def pack(fine_counts: Sequence[int]) -> str:
    """
    Write the counts of a fine histogram side by side as one number, with the first bucket in the last digits.

    Adding two such numbers adds their histograms, so PostgreSQL merges hundreds of buckets with one `sum()`.
    """
    digits = "".join(str(count).zfill(DIGITS_PER_COUNT) for count in reversed(fine_counts))
    return digits.lstrip("0") or "0"


def _unpack(fine: Decimal, indexes: range) -> list[int]:
    """Return the counts of some buckets of a packed histogram."""
    digits = f"{fine:f}".zfill(FINE_BUCKETS * DIGITS_PER_COUNT)
    ends = (len(digits) - index * DIGITS_PER_COUNT for index in indexes)
    return [int(digits[end - DIGITS_PER_COUNT : end]) for end in ends]


def percentile(
    counts: Sequence[int], q: float, longest: float | None = None, fine: Decimal | None = None
) -> float | None:
    """
    Estimate the percentile `q` (0 to 1) of a histogram in seconds, or return None if the histogram is empty.

    `counts` gives the bucket, and the packed histogram `fine` the place within it. Older rows have no fine histogram. If
    all of the bucket's durations are from such rows, they are taken to be spread evenly. The estimate never exceeds
    `longest`, if that is given.
    """
    if not (total := sum(counts)):
        return None
    index, rank_in_bucket = _locate(counts, min(max(q, 0.0), 1.0) * total)

    fine_indexes = range(FIRST_FINE_BUCKET[index], FIRST_FINE_BUCKET[index + 1])
    fine_counts = _unpack(fine, fine_indexes) if fine else []
    if not any(fine_counts):
        low, high = _bucket_range(BOUNDS, index, longest)
        return low + (high - low) * (rank_in_bucket / counts[index])

    offset, _ = _locate(fine_counts, rank_in_bucket * sum(fine_counts) / counts[index])
    low, high = _bucket_range(FINE_BOUNDS, fine_indexes[offset], longest)
    return (low + high) / 2


def _locate(counts: Sequence[int], rank: float) -> tuple[int, float]:
    """Return the index of the bucket that has the duration of this rank, and the rank within that bucket."""
    rank = min(rank, sum(counts))  # Rounding may have raised it.
    for index, count in enumerate(counts):
        if count and count >= rank:
            return index, rank
        rank -= count
    raise AssertionError("unreachable")


def _bucket_range(bounds: Sequence[float], index: int, longest: float | None) -> tuple[float, float]:
    """
    Return a bucket's lower and upper bound in seconds, both capped at the `longest` duration that was measured.

    The last bucket has no upper bound, so it ends at `longest`, or at its own lower bound if `longest` is unknown.
    """
    low = bounds[index - 1] if index else 0.0
    is_last = index >= len(bounds)
    if longest is None:
        high = low if is_last else bounds[index]
        return low, high
    high = longest if is_last else bounds[index]
    return min(low, longest), min(high, longest)
