"""Helpers that create and sum rows of run statistics."""

from __future__ import annotations

from typing import Any

from django_pgbus.insights.recording import BUCKETS, RunOutcome, Tally, bucket
from tests.support.factories import TimedDeliveryFactory
from tests.support.sessions import execute

NUMBERS = ("succeeded", "failed", "dead", "snoozed", "superseded", "handed_back")
SUMS = ", ".join(
    [
        *(f"sum({name})::bigint" for name in NUMBERS),
        # Round to six digits, because floating-point sums depend on the order of addition.
        "round(sum(run_seconds)::numeric, 6)",
        "round(sum(wait_seconds)::numeric, 6)",
        "max(longest)",
        *(f"sum({name}[{n}])::bigint" for name in ("run", "wait") for n in range(1, BUCKETS + 1)),
    ]
)


def a_row(
    ago: str = "0 seconds",
    resolution: str = "raw",
    *,
    task: str = "t",
    queue: str = "default",
    event: bool = False,
    run: float = 0.02,
    wait: float = 0.2,
    number: int = 1,
    **numbers: int,
) -> None:
    """Create a statistics row dated `ago`, with `number` successful runs or with the counts in `numbers`."""
    counts = {**dict.fromkeys(NUMBERS, 0), **(numbers or {"succeeded": number})}
    runs, waits = [0] * BUCKETS, [0] * BUCKETS
    runs[bucket(run)] = waits[bucket(wait)] = number
    execute(
        "INSERT INTO pgbus_run_counts (resolution, bucket, queue, task, event, succeeded, failed, dead, snoozed, superseded,"
        " handed_back, run_seconds, wait_seconds, longest, run, wait)"
        " VALUES (%s, statement_timestamp() - %s::interval, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s)",
        [
            *(resolution, ago, queue, task, event),
            *(counts[name] for name in NUMBERS),
            *(run * number, wait * number, run, runs, waits),
        ],
    )


def write(*tasks: str, verdict: RunOutcome = RunOutcome.SUCCEEDED, ran_for: float = 0.02) -> int:
    """Record one run of each task, as a worker would, and write the statistics to the database."""
    tally = Tally()
    for task in tasks:
        tally.add(TimedDeliveryFactory(task=task), verdict, ran_for)
    return tally.write()


def in_spans() -> dict[Any, Any]:
    """Sum all rows except the lifetime totals, grouped by queue, task and whether the task is an event handler."""
    return _sums("resolution <> 'total'")


def in_totals() -> dict[Any, Any]:
    """Sum the lifetime totals and the raw rows that have not yet been added to them."""
    return _sums("resolution IN ('total', 'raw')")


def rows(resolution: str) -> int:
    return int(execute("SELECT count(*) FROM pgbus_run_counts WHERE resolution = %s", [resolution])[0][0])


def _sums(condition: str) -> dict[Any, Any]:
    found = execute(
        f"SELECT queue, task, event, {SUMS} FROM pgbus_run_counts WHERE {condition} GROUP BY queue, task, event"
    )
    return {row[:3]: row[3:] for row in found}
