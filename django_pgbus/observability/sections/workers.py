"""Metrics for worker processes and the queues they serve."""

from __future__ import annotations

from typing import Final

from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.queues import stats as queue_stats
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats

HEALTH: Final = ("health",)

WORKERS: Final = Metric(
    "pgbus_workers",
    "Worker processes by health: beating (healthy), deaf (polling only), draining (shutting down) or silent "
    "(no heartbeat for one lease; reported for an hour).",
    HEALTH,
)
THREADS: Final = Metric("pgbus_worker_threads", "Jobs that the worker processes can run at once.", HEALTH)
BUSY: Final = Metric(
    "pgbus_worker_busy_threads", "Jobs that the worker processes were running at their last heartbeat.", HEALTH
)
SUPERSEDED: Final = Metric(
    "pgbus_worker_superseded_runs",
    "Jobs that are still running on responsive workers although they have lost their lease.",
)
SILENCE: Final = Metric(
    "pgbus_worker_longest_silence_seconds",
    "Longest time since the last heartbeat among responsive workers; 0 if there are none.",
)
DISPATCHER: Final = Metric(
    "pgbus_dispatcher_elected",
    "1 if a worker is elected to run maintenance, otherwise 0. Without one, nothing is purged or repaired.",
)
SERVING: Final = Metric("pgbus_queue_workers", "Worker processes that currently serve the queue.", ("queue",))


def read(readings: Readings) -> None:
    """Read the metrics of the workers, and count the workers of each queue."""
    workers = stats.workers()
    for health in Health:
        those = [worker for worker in workers if worker.health is health]
        readings.set(WORKERS, len(those), health.value)
        readings.set(THREADS, sum(worker.capacity for worker in those), health.value)
        readings.set(BUSY, sum(worker.running for worker in those), health.value)
    living = [worker for worker in workers if worker.health is not Health.SILENT]
    readings.set(SUPERSEDED, sum(worker.superseded for worker in living))
    readings.set(SILENCE, max((worker.silent_for for worker in living), default=0.0))
    readings.set(DISPATCHER, any(worker.dispatcher for worker in living))
    alike = _grouped_by_queues(workers)
    for queue in readings.first(queue_stats.names()):
        readings.set(SERVING, sum(number for one, number in alike if one.serves(queue)), queue)


def _grouped_by_queues(workers: list[WorkerStats]) -> list[tuple[WorkerStats, int]]:
    """
    Group the active workers by their `--queues` value, and return (one worker, group size) for each group.

    The caller then matches each distinct value against the queue names once, instead of once per worker.
    """
    found: dict[str, list[WorkerStats]] = {}
    for worker in workers:
        if worker.takes_jobs:
            found.setdefault(worker.queues, []).append(worker)
    return [(those[0], len(those)) for those in found.values()]


SECTION: Final = Section(
    name="workers",
    title="Workers",
    metrics=(WORKERS, THREADS, BUSY, SUPERSEDED, SILENCE, DISPATCHER, SERVING),
    read=read,
)
