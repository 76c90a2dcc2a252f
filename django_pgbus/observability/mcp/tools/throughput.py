"""The MCP tool that reports how many jobs ran, how long they took and how long they waited."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Literal

from pydantic import Field

from django_pgbus.insights import stats
from django_pgbus.insights.stats import Runs, Window
from django_pgbus.observability.mcp import inputs, output
from django_pgbus.operations.reporting.task_names import stored_names

Grouping = Literal["tasks", "queues"]
Order = Literal["run_seconds", "slowest", "failures", "number"]


@dataclass(frozen=True, slots=True, kw_only=True)
class RunsInfo:
    """
    Statistics of job runs. `task` or `queue` is empty if the row covers all tasks or all queues.

    `failed` counts failed attempts that will be retried, and `dead` counts final failures. `failure_rate` is the share
    of both among all runs, from 0 to 1. Wait times are measured from when a job became ready until its run started.
    """

    task: str
    queue: str
    runs: int
    succeeded: int
    failed: int
    dead: int
    snoozed: int
    failure_rate: float
    run_seconds: float
    run_average_seconds: float | None
    run_p50_seconds: float | None
    run_p95_seconds: float | None
    run_p99_seconds: float | None
    longest_seconds: float
    wait_average_seconds: float | None
    wait_p95_seconds: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class IntervalInfo:
    """Run counts and 95th percentile times for the interval that starts at `at`."""

    at: datetime
    succeeded: int
    failed: int
    dead: int
    run_p95_seconds: float | None
    wait_p95_seconds: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Throughput:
    """
    Statistics of the job runs in the time window.

    `overall` covers all runs, `rows` splits them by task or queue, and `series` by time (oldest first).
    """

    overall: RunsInfo
    runs_per_second: float
    rows: list[RunsInfo]
    step_seconds: int
    series: list[IntervalInfo]


def pgbus_throughput(
    window: Annotated[Literal["1h", "24h", "7d"], Field(description="The time window, ending now.")] = "1h",
    of: Annotated[Grouping, Field(description="Whether to group the rows by task or by queue.")] = "tasks",
    order: Annotated[
        Order, Field(description="Sort tasks by total run time, 95th percentile run time, failures or number of runs.")
    ] = "run_seconds",
    task: Annotated[
        inputs.Text,
        Field(
            description="Limit the time series to this task path, or to the handler with this name or path. Empty for all."
        ),
    ] = "",
    queue: Annotated[inputs.Text, Field(description="Limit the time series to this queue. Empty for all.")] = "",
    limit: inputs.Limit = 20,
) -> Throughput:
    """
    Report the runs of the last hour, day or week: their number, failures, run times and wait times.

    Results are given per task or queue, and as a time series. Workers write run counts every few seconds, so the most
    recent runs may be missing.
    """
    time_window = Window(window)
    rows = stats.by_task(time_window, limit, order) if of == "tasks" else stats.by_queue(time_window, limit)
    overall = stats.overall(time_window)
    return Throughput(
        overall=_runs_info(overall),
        runs_per_second=round(sum(stats.rates().values()), 3),
        rows=[_runs_info(runs) for runs in rows],
        step_seconds=time_window.step,
        series=[
            IntervalInfo(
                at=output.utc(point.at),
                succeeded=point.succeeded,
                failed=point.failed,
                dead=point.dead,
                run_p95_seconds=output.rounded(point.run_p95),
                wait_p95_seconds=output.rounded(point.wait_p95),
            )
            for point in stats.series(time_window, task, queue, other_names=stored_names(task))
        ],
    )


def _runs_info(runs: Runs) -> RunsInfo:
    return RunsInfo(
        task=output.safe_name(runs.task),
        queue=output.safe_name(runs.queue),
        runs=runs.number,
        succeeded=runs.succeeded,
        failed=runs.failed,
        dead=runs.dead,
        snoozed=runs.snoozed,
        failure_rate=round(runs.failure_rate, 4),
        run_seconds=round(runs.run_seconds, 3),
        run_average_seconds=output.rounded(runs.run_average),
        run_p50_seconds=output.rounded(runs.run_percentile(0.5)),
        run_p95_seconds=output.rounded(runs.run_percentile(0.95)),
        run_p99_seconds=output.rounded(runs.run_percentile(0.99)),
        longest_seconds=round(runs.longest, 3),
        wait_average_seconds=output.rounded(runs.wait_average),
        wait_p95_seconds=output.rounded(runs.wait_percentile(0.95)),
    )
