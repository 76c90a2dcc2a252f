"""
Read-only statistics about job runs, for your own code, the admin, the metrics and the MCP tools.

Each function runs one query, on a table whose size depends on the number of tasks and not on the number of jobs. Workers
write their counts every two seconds, so the last few seconds may be missing. `most` is the largest number of results, and an
empty `task` or `queue` filters nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from enum import StrEnum
from typing import Any, Final, TypeVar

from django.db import DatabaseError, transaction

from django_pgbus.conf import database
from django_pgbus.insights import sql
from django_pgbus.insights.recording import BOUNDS, EMPTY_HISTOGRAM, percentile
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.shared_reads import read_once

__all__ = [
    "BOUNDS",
    "ORDERS",
    "Point",
    "Runs",
    "Slowdown",
    "Window",
    "by_queue",
    "by_task",
    "current_rates",
    "overall",
    "rates",
    "series",
    "slowdowns",
    "totals",
]

T = TypeVar("T")

MAX_QUEUES: Final = 1000
# `totals()` reads at most this many rows of all-time run statistics, and at most this many recent rows that are not yet
# merged into them. The statements call this limit `reach`.
MAX_TOTAL_ROWS: Final = 100_000
# `by_task(order="slowest")` ranks only this many tasks by their 95th percentile: those with the highest average run time.
SLOWEST_CANDIDATES: Final = 1000
# `slowdowns()` ignores a task with fewer runs in either period, and an average that grew by less than these amounts.
MIN_COMPARED_RUNS: Final = 5
MIN_SLOWDOWN_FACTOR: Final = 1.2
MIN_SLOWDOWN_SECONDS: Final = 0.01
ORDERS: Final = ("run_seconds", "slowest", "failures", "number")


class Window(StrEnum):
    """A period that ends now: `Window.HOUR`, `Window.DAY` or `Window.WEEK`. It is divided into steps of equal length."""

    HOUR = "1h"
    DAY = "24h"
    WEEK = "7d"

    @property
    def seconds(self) -> int:
        """Return the length of the window in seconds."""
        return {"1h": 3600, "24h": 86_400, "7d": 604_800}[self.value]

    @property
    def step(self) -> int:
        """Return the length of one step (one point in `series()`) in seconds."""
        return {"1h": 60, "24h": 600, "7d": 3600}[self.value]


@dataclass(frozen=True, slots=True, kw_only=True)
class Runs:
    """
    The outcomes and durations of a group of runs, such as the runs of one task in one queue.

    task, queue: empty if the result covers all tasks or all queues. Both are also empty for the runs that a worker
        counted together because it ran more than 500 different (task, queue) pairs between two writes.
    event: whether `task` is an event handler.
    succeeded, snoozed: runs that succeeded or were postponed.
    failed: runs that failed and were scheduled for a retry, including those that a circuit breaker has excused.
    dead: final attempts that failed, and jobs that were dead-lettered without running because no attempt was left.
    superseded, handed_back: runs that lost their lease or were requeued. They are not included in any duration.
    run_seconds, wait_seconds: the total run time and wait. A job waits from when it becomes ready until its run starts.
    longest: the longest run, in seconds.
    run, wait: histograms with the bounds 5, 10, 25, 50, 100, 250 and 500 ms, 1, 2.5, 5, 10 and 30 s, and 1, 5 and 30 min.
        A last count is for longer durations.
    """

    task: str
    queue: str
    event: bool
    succeeded: int
    failed: int
    dead: int
    snoozed: int
    superseded: int
    handed_back: int
    run_seconds: float
    wait_seconds: float
    longest: float
    run: tuple[int, ...]
    wait: tuple[int, ...]
    fine_run: Decimal | None = field(default=None, repr=False)
    fine_wait: Decimal | None = field(default=None, repr=False)

    @property
    def number(self) -> int:
        """Return the number of runs that succeeded, failed, were dead-lettered or were snoozed."""
        return self.succeeded + self.failed + self.dead + self.snoozed

    @property
    def failure_rate(self) -> float:
        """Return the fraction of runs that failed or were dead-lettered, from 0 to 1."""
        return (self.failed + self.dead) / self.number if self.number else 0.0

    @property
    def run_average(self) -> float | None:
        """Return the average run time in seconds, or None if nothing ran."""
        return _average(self.run_seconds, self.run)

    @property
    def wait_average(self) -> float | None:
        """Return the average time that a job waited in its queue, in seconds, or None if nothing ran."""
        return _average(self.wait_seconds, self.wait)

    def run_percentile(self, q: float) -> float | None:
        """Return an estimated percentile of the run time in seconds. `q` is from 0 to 1, for example 0.95."""
        return percentile(self.run, q, self.longest, self.fine_run)

    def wait_percentile(self, q: float) -> float | None:
        """Return an estimated percentile (`q` from 0 to 1) of the queue wait in seconds, capped at a week."""
        return percentile(self.wait, q, fine=self.fine_wait)


@dataclass(frozen=True, slots=True, kw_only=True)
class Point:
    """
    The runs in one step of a window.

    at: the start of the step.
    succeeded, failed, dead, snoozed: the counts, as in `Runs`.
    run_p95, wait_p95: the estimated 95th percentiles of the run time and the wait in seconds, or None if nothing ran.
    """

    at: datetime
    succeeded: int
    failed: int
    dead: int
    snoozed: int
    run_p95: float | None
    wait_p95: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Slowdown:
    """A task's average run time in seconds, `now` and on the day `before`. `runs` is the number of its recent runs."""

    task: str
    now: float
    before: float
    runs: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Pace:
    """
    How a queue's jobs are doing right now.

    runs, succeeded: the runs per second with any outcome, and the successful ones.
    failing: whether a run has failed in the last five minutes, and none has succeeded since or in the last minute.
    is_current: whether workers have counted anything in the last minute.
    """

    runs: float = 0.0
    succeeded: float = 0.0
    failing: bool = False
    is_current: bool = False

    def is_shown_as_failing(self, *, is_served: bool, is_paused: bool) -> bool:
        """Return whether to warn that the queue's runs only fail. A pause or the lack of a worker matters more."""
        return self.failing and is_served and not is_paused


NO_RUNS: Final = Runs(
    task="",
    queue="",
    event=False,
    succeeded=0,
    failed=0,
    dead=0,
    snoozed=0,
    superseded=0,
    handed_back=0,
    run_seconds=0.0,
    wait_seconds=0.0,
    longest=0.0,
    run=EMPTY_HISTOGRAM,
    wait=EMPTY_HISTOGRAM,
)


def totals(most: int = 500) -> list[Runs]:
    """
    Return the all-time statistics for each task and queue, with the most runs first.

    The counts never decrease, except that a (task, queue) pair is deleted after a year without runs.
    """
    return _runs_from_rows(sql.TOTALS.rows(reach=MAX_TOTAL_ROWS, most=most))


def overall(window: Window, task: str = "", queue: str = "") -> Runs:
    """Return the combined statistics of all runs in a window, optionally filtered by `task` and `queue`."""
    groups = _grouped(window, task=task, queue=queue, most=1)
    return groups[0] if groups else NO_RUNS


def by_task(window: Window, most: int = 50, order: str = "run_seconds", task: str = "", queue: str = "") -> list[Runs]:
    """
    Return the statistics of each task in a window, optionally filtered by `task` and `queue`.

    `order` chooses the value to sort by, highest first: "run_seconds" (total run time), "slowest" (95th percentile of the
    run time), "failures" (number of failed runs) or "number" (number of runs).
    """
    if order not in ORDERS:
        raise ValueError(f"order must be one of {', '.join(ORDERS)}, got {order!r}.")
    if order != "slowest":
        return _grouped(window, by_task=True, task=task, queue=queue, order=order, most=most)
    # SQL does not compute the percentile, so it only chooses the candidates, by their average.
    limit = max(most, SLOWEST_CANDIDATES)
    candidates = _grouped(window, by_task=True, task=task, queue=queue, order="average", most=limit)
    return sorted(candidates, key=lambda runs: -(runs.run_percentile(0.95) or 0.0))[:most]


def by_queue(window: Window, most: int = 100, task: str = "", queue: str = "") -> list[Runs]:
    """Return the statistics of each queue in a window, most runs first, optionally filtered by `task` and `queue`."""
    return _grouped(window, by_queue=True, task=task, queue=queue, order="number", most=most)


def series(window: Window, task: str = "", queue: str = "", *, other_names: Sequence[str] = ()) -> list[Point]:
    """Return one `Point` for each step of a window, oldest first. The runs of `other_names` count as those of `task`."""
    rows = sql.SERIES.rows(**_window_params(window), task=task, other_names=list(other_names), queue=queue)
    return [
        Point(
            at=row.at,
            succeeded=row.succeeded,
            failed=row.failed,
            dead=row.dead,
            snoozed=row.snoozed,
            run_p95=percentile(row.run or EMPTY_HISTOGRAM, 0.95, row.longest, row.fine_run),
            wait_p95=percentile(row.wait or EMPTY_HISTOGRAM, 0.95, fine=row.fine_wait),
        )
        for row in rows
    ]


def rates(seconds: int = 300) -> dict[str, float]:
    """Return each queue's runs per second over the last `seconds`. The start is rounded down to a whole minute."""
    return {row.queue: row.rate for row in sql.RATES.rows(span=f"{seconds} seconds", most=MAX_QUEUES)}


def current_rates() -> dict[str, float]:
    """Return each queue's runs per second in the last ten seconds, or in the last minute if it had fewer than 30 runs."""
    return {queue: pace.runs for queue, pace in read_once(paces).items() if pace.is_current}


def paces() -> dict[str, Pace]:
    """Return the pace of each queue that had runs in the last five minutes."""
    return {
        row.queue: Pace(runs=row.runs, succeeded=row.succeeded, failing=row.failing, is_current=row.is_current)
        for row in sql.PACES.rows(most=MAX_QUEUES)
    }


def usual_seconds(tasks: Collection[str]) -> dict[str, float]:
    """Return the all-time average run time of each of these tasks that has run before."""
    return dict(sql.USUAL_SECONDS.tuples(tasks=sorted(tasks), reach=MAX_TOTAL_ROWS))


def empty_if_unreadable(read: Callable[[], dict[str, T]]) -> dict[str, T]:
    """Return the result of `read()`, or nothing if the statistics are unreadable. Workers run without them too."""
    try:
        # A savepoint, so that the caller's transaction survives.
        with transaction.atomic(using=database()), idle_timeout():
            return read()
    except DatabaseError as error:
        if is_connection_loss(error):
            raise
        return {}


def slowdowns(window: Window, most: int = 10, task: str = "", queue: str = "") -> list[Slowdown]:
    """
    Return the tasks whose average run time is longer than on the day before, by the largest factor first.

    The last hour is compared with the 24 hours that end with the same hour yesterday. For a longer window, the last 24
    hours are compared with the 24 hours before them.
    """
    rows = sql.SLOWDOWNS.rows(
        recent="1 hour" if window is Window.HOUR else "24 hours",
        until="23 hours" if window is Window.HOUR else "24 hours",  # how long ago the earlier period ended
        task=task,
        queue=queue,
        most=most,
        runs=MIN_COMPARED_RUNS,
        factor=MIN_SLOWDOWN_FACTOR,
        seconds=MIN_SLOWDOWN_SECONDS,
    )
    return [Slowdown(**row._asdict()) for row in rows]


def _grouped(
    window: Window,
    *,
    task: str,
    queue: str,
    most: int,
    by_task: bool = False,
    by_queue: bool = False,
    order: str = "run_seconds",
) -> list[Runs]:
    rows = sql.GROUPED.rows(
        **_window_params(window), by_task=by_task, by_queue=by_queue, order=order, most=most, task=task, queue=queue
    )
    return _runs_from_rows(rows)


def _window_params(window: Window) -> dict[str, str]:
    return {"window": f"{window.seconds} seconds", "step": f"{window.step} seconds"}


def _runs_from_rows(rows: Sequence[Any]) -> list[Runs]:
    return [Runs(**{**row._asdict(), "run": tuple(row.run), "wait": tuple(row.wait)}) for row in rows]


def _average(seconds: float, histogram: Sequence[int]) -> float | None:
    timed_runs = sum(histogram)
    return seconds / timed_runs if timed_runs else None
