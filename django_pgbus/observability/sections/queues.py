"""Metrics for queues."""

from __future__ import annotations

from typing import Final

from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.queues import stats
from django_pgbus.queues.stats import Count, Delays

QUEUE: Final = ("queue",)

DEPTH: Final = Metric(
    "pgbus_queue_depth",
    "Jobs in the queue that are ready, running or delayed. Parked jobs have separate metrics.",
    QUEUE,
    bounded=True,
)
READY: Final = Metric("pgbus_queue_ready", "Jobs in the queue that a worker can claim now.", QUEUE, bounded=True)
RUNNING: Final = Metric("pgbus_queue_running", "Jobs in the queue that a worker has claimed.", QUEUE, bounded=True)
DELAYED: Final = Metric(
    "pgbus_queue_delayed", "Jobs in the queue that are scheduled to run later.", QUEUE, bounded=True
)
RETRYING: Final = Metric(
    "pgbus_queue_retrying",
    "Delayed jobs in the queue that failed and wait for their next attempt.",
    QUEUE,
    bounded=True,
)
DUE: Final = Metric(
    "pgbus_queue_due",
    "Delayed jobs in the queue that are due but not ready yet. Workers make them ready within a second.",
    QUEUE,
    bounded=True,
)
DEAD: Final = Metric("pgbus_queue_dead_letters", "Jobs in the queue that failed permanently.", QUEUE, bounded=True)
OLDEST_READY: Final = Metric(
    "pgbus_queue_oldest_claimable_age_seconds",
    "How long the oldest ready job in the queue has been ready, not counting any delay; 0 if there is none.",
    QUEUE,
)
OLDEST_DUE: Final = Metric(
    "pgbus_queue_oldest_due_age_seconds",
    "How long the most overdue delayed job in the queue has been due without becoming ready; 0 if there is none.",
    QUEUE,
)
PAUSED: Final = Metric("pgbus_queue_paused", "1 if the queue is paused, otherwise 0.", QUEUE)

NO_DELAYS: Final = Delays(due=Count(0), retrying=Count(0))


def read(readings: Readings) -> None:
    """Read the metrics of the first `MAX_SERIES` queues, in name order."""
    listed = stats.queues()
    delays = stats.delays()
    for queue in readings.first(listed):
        of_queue = delays.get(queue.name, NO_DELAYS)
        readings.set(DEPTH, queue.ready + queue.running + queue.delayed, queue.name)
        readings.set(READY, queue.ready, queue.name)
        readings.set(RUNNING, queue.running, queue.name)
        readings.set(DELAYED, queue.delayed, queue.name)
        readings.set(RETRYING, of_queue.retrying, queue.name)
        readings.set(DUE, of_queue.due, queue.name)
        readings.set(DEAD, queue.dead, queue.name)
        readings.set(OLDEST_READY, queue.oldest_ready or 0.0, queue.name)
        readings.set(OLDEST_DUE, max(0.0, -(queue.next_due or 0.0)), queue.name)
        readings.set(PAUSED, queue.paused, queue.name)


SECTION: Final = Section(
    name="queues",
    title="Queues",
    metrics=(DEPTH, READY, RUNNING, DELAYED, RETRYING, DUE, DEAD, OLDEST_READY, OLDEST_DUE, PAUSED),
    read=read,
)
