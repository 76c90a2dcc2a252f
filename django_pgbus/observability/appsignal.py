"""
Send the metrics to AppSignal once a minute. Requires the `appsignal` extra.

Call `register()` in every process that runs AppSignal. The metrics cover the whole database, so one process is elected
to send them. If two processes sent them, the counters would be doubled.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from django.db import connections, transaction

from django_pgbus.conf import database
from django_pgbus.insights.metrics import RUNS
from django_pgbus.observability import engine_metrics
from django_pgbus.observability.metrics import LEFT_OUT, scrape
from django_pgbus.runtime.plugins.families import Family, Metric, MetricKind
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.worker import sql
from django_pgbus.worker.stats import Health

NAME: Final = "pgbus"
# The probe renews its election once a minute, so another process takes over after two missed runs.
LEADER_TERM: Final = "150 seconds"
THROUGHPUT_OUTCOMES: Final = {"succeeded", "failed", "dead"}
ACTIVE_HEALTH_VALUES: Final = {Health.BEATING.value, Health.DEAF.value}

# Gauges that dashboards built for the pgbus Ruby gem expect, each with the metric whose samples it adds up.
SUMS: Final = {
    "pgbus_total_depth": engine_metrics.DEPTH,
    "pgbus_total_visible": engine_metrics.READY,
    "pgbus_dlq_depth": engine_metrics.DEAD,
    "pgbus_total_dead_tuples": engine_metrics.DEAD_ROWS,
}

Tags = dict[str, str | int | float | bool]
LabelValues = tuple[str, ...]
Samples = Mapping[Metric, Sequence[tuple[LabelValues, float]]]


class Gauge(NamedTuple):
    """A value to send to AppSignal."""

    name: str
    value: float
    tags: Tags


class Series(NamedTuple):
    """A counter with one combination of labels."""

    metric: Metric
    labels: LabelValues


@dataclass(frozen=True, slots=True)
class State:
    """What a process keeps between runs of the probe. AppSignal takes increases, so the sender remembers the totals."""

    candidate_id: uuid.UUID = field(default_factory=uuid.uuid4)
    totals: Mapping[Series, float] | None = None  # None unless this process was the sender in the previous run
    sent_at: float = 0.0  # on the monotonic clock
    # The counters of which an earlier run read every series, even if there were none. A series that appears later must be
    # new, so its whole value is sent as an increase.
    fully_read: frozenset[Metric] = frozenset()


def register() -> None:
    """Register a probe that AppSignal runs in this process once a minute."""
    from appsignal import probes

    probes.register(NAME, probe)


def probe(state: State | None) -> State:
    """Send the metrics if this process is the one elected to do so. AppSignal passes the returned state to the next call."""
    state = state or State()
    try:
        if not _win_election(state.candidate_id):
            return State(state.candidate_id)  # Forget the totals, because another process sends their increases.
        return _send(scrape(), state)
    finally:
        connections[database()].close()  # Django does not close connections in AppSignal's thread.


def _win_election(candidate_id: uuid.UUID) -> bool:
    """Become or remain the sender for `LEADER_TERM`, and return False if another process is the sender."""
    with transaction.atomic(using=database()), idle_timeout():
        return sql.ACQUIRE_LEADERSHIP.row(office=NAME, worker=candidate_id, term=LEADER_TERM) is not None


def _send(families: Sequence[Family], state: State) -> State:
    """Send the gauges and the increase of each counter, and return the state for the next run."""
    from appsignal import increment_counter, set_gauge

    now = time.monotonic()
    gauges = _samples(families, MetricKind.GAUGE)
    counters = _samples(families, MetricKind.COUNTER)
    totals = {Series(metric, labels): total for metric, samples in counters.items() for labels, total in samples}
    previous_totals = state.totals or {}

    # Normally a series that appears for the first time is new, so its whole value is an increase. But a scrape omits
    # series if there are too many, and then one that appears may be old. Sending its whole value would show a false
    # spike. So after omissions, no counter counts as `fully_read`.
    if any(left_out for _labels, left_out in gauges[LEFT_OUT]):
        increases = _increases(totals, previous_totals, fully_read=frozenset())
        fully_read: frozenset[Metric] = frozenset()
    else:
        increases = _increases(totals, previous_totals, state.fully_read)
        fully_read = state.fully_read.union(counters)

    for metric, samples in gauges.items():
        for labels, value in samples:
            set_gauge(metric.name, value, _tags(metric, labels))
    for gauge in (*_queue_gauges(gauges), *_summed_gauges(gauges)):
        set_gauge(gauge.name, gauge.value, gauge.tags)
    for (metric, labels), increase in increases.items():
        increment_counter(metric.name.removesuffix("_total"), increase, _tags(metric, labels))
    # A rate needs a previous run of this sender to compare with.
    if state.totals is not None:
        seconds = max(1.0, now - state.sent_at)
        set_gauge("pgbus_throughput_rate", _finished_runs(increases) / seconds, {})

    # Keep the old totals of counters that could not be read, so that the next run sends their increase.
    return State(
        candidate_id=state.candidate_id, totals={**previous_totals, **totals}, sent_at=now, fully_read=fully_read
    )


def _samples(families: Sequence[Family], kind: MetricKind) -> Samples:
    return {family.metric: family.numbers() for family in families if family.metric.kind is kind}


def _increases(
    totals: Mapping[Series, float], previous_totals: Mapping[Series, float], fully_read: frozenset[Metric]
) -> dict[Series, float]:
    """
    Return the series that have risen since the previous run, each with its increase.

    `fully_read` has the counters of which an earlier run saw every series. Their new series have started from 0.
    """
    increases = {}
    for series, total in totals.items():
        if series not in previous_totals and series.metric not in fully_read:
            continue  # The series may have existed without being read, so its increase is unknown.
        increase = total - previous_totals.get(series, 0)
        if increase > 0:
            increases[series] = increase
    return increases


def _finished_runs(increases: Mapping[Series, float]) -> float:
    return sum(
        increase
        for series, increase in increases.items()
        if series.metric == RUNS and _tags(RUNS, series.labels)["outcome"] in THROUGHPUT_OUTCOMES
    )


def _queue_gauges(gauges: Samples) -> Iterator[Gauge]:
    """Yield two gauges of each queue again, under the names that dashboards built for the pgbus Ruby gem expect."""
    for labels, ready_jobs in gauges.get(engine_metrics.READY, ()):
        yield Gauge("pgbus_queue_visible_depth", ready_jobs, _tags(engine_metrics.READY, labels))
    for labels, seconds in gauges.get(engine_metrics.OLDEST_READY, ()):
        milliseconds = seconds * 1000
        yield Gauge("pgbus_queue_latency", milliseconds, _tags(engine_metrics.OLDEST_READY, labels))


def _summed_gauges(gauges: Samples) -> Iterator[Gauge]:
    """Yield the gem's sums over all queues, tables or workers. A gauge that could not be read has no sum, not 0."""
    if engine_metrics.DEPTH in gauges:  # It has one sample for each queue.
        yield Gauge("pgbus_total_queues", len(gauges[engine_metrics.DEPTH]), tags={})
    for name, metric in SUMS.items():
        if metric in gauges:
            yield Gauge(name, sum(value for _labels, value in gauges[metric]), tags={})
    if engine_metrics.WORKERS in gauges:
        workers_by_health = gauges[engine_metrics.WORKERS]
        active_workers = sum(count for (health,), count in workers_by_health if health in ACTIVE_HEALTH_VALUES)
        yield Gauge("pgbus_active_processes", active_workers, tags={})


def _tags(metric: Metric, labels: LabelValues) -> Tags:
    return dict(zip(metric.labels, labels, strict=True))
