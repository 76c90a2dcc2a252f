"""Cumulative metrics for job runs. Workers write their counts to the database, so one scrape covers all workers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from django_pgbus.insights import stats
from django_pgbus.insights.stats import BOUNDS, Runs
from django_pgbus.runtime.plugins import families
from django_pgbus.runtime.plugins.families import Histogram, Metric, MetricKind, Readings, Section

LABELS: Final = ("task", "queue")
OUTCOMES: Final = ("succeeded", "failed", "dead", "snoozed", "superseded", "handed_back")

RUNS: Final = Metric(
    "pgbus_runs_total",
    "Runs of tasks and event handlers by outcome: succeeded, failed (will be retried), dead (failed "
    "permanently), snoozed, superseded (lost its lease) or handed_back (requeued at shutdown).",
    (*LABELS, "outcome"),
    MetricKind.COUNTER,
)
RUN_SECONDS: Final = Metric("pgbus_run_seconds", "Duration of completed runs.", LABELS, MetricKind.HISTOGRAM)
WAIT_SECONDS: Final = Metric(
    "pgbus_wait_seconds", "Time from when a job became ready until its run started.", LABELS, MetricKind.HISTOGRAM
)


def read(readings: Readings) -> None:
    """Read the run counts and durations of the busiest tasks."""
    # A task and an event handler with the same name and queue have two rows but form one series, so twice as many rows
    # are read.
    for group in readings.first(_group_by_labels(stats.totals(most=2 * families.MAX_SERIES))):
        labels = (group[0].task, group[0].queue)
        for outcome in OUTCOMES:
            readings.set(RUNS, sum(getattr(runs, outcome) for runs in group), *labels, outcome)
        run_times = _histogram((runs.run for runs in group), sum(runs.run_seconds for runs in group))
        readings.set(RUN_SECONDS, run_times, *labels)
        waits = _histogram((runs.wait for runs in group), sum(runs.wait_seconds for runs in group))
        readings.set(WAIT_SECONDS, waits, *labels)


def _group_by_labels(totals: Iterable[Runs]) -> list[list[Runs]]:
    """Group the rows, because two samples with the same labels would make the whole scrape invalid."""
    groups: dict[tuple[str, str], list[Runs]] = {}
    for runs in totals:
        groups.setdefault((runs.task, runs.queue), []).append(runs)
    return list(groups.values())


def _histogram(counts: Iterable[Sequence[int]], seconds: float) -> Histogram:
    # Round the sum. When maintenance merges rows, it adds the floats in a different order, which can lower the last
    # digits. Prometheus would take that decrease for a counter reset.
    return Histogram(BOUNDS, [sum(bucket) for bucket in zip(*counts, strict=True)], round(seconds, 3))


SECTIONS: Final = (Section(name="runs", title="Runs", metrics=(RUNS, RUN_SECONDS, WAIT_SECONDS), read=read),)
