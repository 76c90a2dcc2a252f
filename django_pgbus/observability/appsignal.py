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
from typing import Final

from django.db import connections, transaction

from django_pgbus.conf import database
from django_pgbus.insights.metrics import RUNS
from django_pgbus.observability import engine_metrics
from django_pgbus.observability.metrics import LEFT_OUT, scrape
from django_pgbus.plugins.families import Family, Metric, MetricKind
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.worker import sql
from django_pgbus.worker.stats import Health

# The name of the AppSignal probe, and of the election that picks the one process to send the metrics.
NAME: Final = "pgbus"
# How long a process stays elected as the sender of the metrics. The probe renews the election once a minute, so another
# process takes over after two missed runs.
LEADER_TERM: Final = "150 seconds"
FINISHED: Final = {"succeeded", "failed", "dead"}
ACTIVE_HEALTH_VALUES: Final = {Health.BEATING.value, Health.DEAF.value}

SUMS: Final = {
    "pgbus_total_depth": engine_metrics.DEPTH,
    "pgbus_total_visible": engine_metrics.READY,
    "pgbus_dlq_depth": engine_metrics.DEAD,
    "pgbus_total_dead_tuples": engine_metrics.DEAD_ROWS,
}

Tags = dict[str, str | int | float | bool]
Gauge = tuple[str, float, Tags]
Values = Sequence[tuple[tuple[str, ...], float]]
Gauges = Mapping[Metric, Values]
CounterValues = Mapping[tuple[Metric, tuple[str, ...]], float]


@dataclass(frozen=True, slots=True)
class State:
    """
    State kept between runs of the AppSignal probe.

    It holds this process's id in the election of the one process that sends metrics and, if elected, the last counter
    values.
    """

    id: uuid.UUID = field(default_factory=uuid.uuid4)
    counted: CounterValues | None = None
    at: float = 0.0
    # The counter metrics for which an earlier probe run read every series (combination of labels), even if there were none.
    # A series that appears later must be new, so its whole value is sent as an increase.
    complete: frozenset[Metric] = frozenset()


def register() -> None:
    """Register a probe that AppSignal runs in this process once a minute."""
    from appsignal import probes

    probes.register(NAME, probe)


def probe(state: State | None) -> State:
    """Send the metrics if this process is the one elected to do so. AppSignal passes the returned state to the next call."""
    state = state or State()
    try:
        return _send(scrape(), state) if _elected(state.id) else State(state.id)
    finally:
        connections[database()].close()  # Django does not close connections in AppSignal's thread.


def _elected(id: uuid.UUID) -> bool:
    with transaction.atomic(using=database()), bounded():
        return sql.ACQUIRE_LEADERSHIP.row(office=NAME, worker=id, term=LEADER_TERM) is not None


def _send(families: Sequence[Family], state: State) -> State:
    """Send the gauges and the increase of each counter, and return the state for the next run."""
    from appsignal import increment_counter, set_gauge

    now, before = time.monotonic(), state.counted
    of_kind = {
        kind: {family.metric: family.numbers() for family in families if family.metric.kind is kind}
        for kind in MetricKind
    }
    gauges = of_kind[MetricKind.GAUGE]
    counted = {
        (metric, labels): value for metric, found in of_kind[MetricKind.COUNTER].items() for labels, value in found
    }
    no_series_omitted = not any(value for _, value in gauges[LEFT_OUT])
    rises = _increases(counted, before or {}, state.complete if no_series_omitted else frozenset())
    for metric, samples in gauges.items():
        for labels, value in samples:
            set_gauge(metric.name, value, _tags(metric, labels))
    for name, value, tags in (*_of_queues(gauges), *_sums(gauges)):
        set_gauge(name, value, tags)
    for (metric, labels), rise in rises.items():
        increment_counter(metric.name.removesuffix("_total"), rise, _tags(metric, labels))
    if before is not None:
        finished = sum(rise for (metric, labels), rise in rises.items() if metric == RUNS and labels[-1] in FINISHED)
        set_gauge("pgbus_throughput_rate", finished / max(1.0, now - state.at), {})
    complete = state.complete.union(of_kind[MetricKind.COUNTER]) if no_series_omitted else frozenset()
    # Keep the old values of counters that could not be read, so that the next run sends their increase.
    return State(state.id, {**(before or {}), **counted}, now, complete)


def _increases(counted: CounterValues, before: CounterValues, complete: frozenset[Metric]) -> CounterValues:
    """
    Return the increase of each counter series since the previous probe run.

    A series that is missing from `before` counts from 0 if its metric is in `complete`. Otherwise it is omitted, because it
    may have existed without being read.
    """
    rises = {key: value - before.get(key, 0) for key, value in counted.items() if key in before or key[0] in complete}
    return {key: rise for key, rise in rises.items() if rise > 0}


# --- metric names that dashboards built for the pgbus Ruby gem expect ---------------------------------


def _of_queues(gauges: Gauges) -> Iterator[Gauge]:
    for labels, value in gauges.get(engine_metrics.READY, ()):
        yield "pgbus_queue_visible_depth", value, _tags(engine_metrics.READY, labels)
    for labels, value in gauges.get(engine_metrics.OLDEST_READY, ()):
        yield "pgbus_queue_latency", value * 1000, _tags(engine_metrics.OLDEST_READY, labels)


def _sums(gauges: Gauges) -> Iterator[Gauge]:
    """Yield gauges summed over all queues, tables or workers. A gauge that could not be read has no sum, not 0."""
    if engine_metrics.DEPTH in gauges:
        yield "pgbus_total_queues", len(gauges[engine_metrics.DEPTH]), {}
    for name, metric in SUMS.items():
        if metric in gauges:
            yield name, sum(value for _, value in gauges[metric]), {}
    if engine_metrics.WORKERS in gauges:
        working = sum(value for labels, value in gauges[engine_metrics.WORKERS] if labels[0] in ACTIVE_HEALTH_VALUES)
        yield "pgbus_active_processes", working, {}


def _tags(metric: Metric, labels: tuple[str, ...]) -> Tags:
    return {**dict(zip(metric.labels, labels, strict=True))}
