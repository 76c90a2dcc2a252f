"""The metrics of queues, finished jobs, workers and the database."""

from __future__ import annotations

from typing import Final

from django.apps import apps

from django_pgbus.jobs import stats as job_stats
from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.postgres import stats as postgres_stats
from django_pgbus.queues import stats
from django_pgbus.queues import stats as queue_stats
from django_pgbus.queues.stats import Count, Delays
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import Health, WorkerStats

# --- Metrics for queues -------------------------------------------------------------------------------------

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


def read_queues(readings: Readings) -> None:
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


# --- Metrics for finished jobs ------------------------------------------------------------------------------

WINDOW_SECONDS: Final = 300

RECENTLY_DISCARDED: Final = Metric(
    "pgbus_jobs_recently_discarded",
    f"Jobs discarded in the last {WINDOW_SECONDS // 60} minutes, among the {job_stats.MAX_RECENT_ROWS:,} that "
    "finished last. "
    "The reason is cancelled, expired or other (such as a duplicate or a discarded dead letter).",
    ("reason",),
    bounded=True,
)


def read_archive(readings: Readings) -> None:
    """Read the number of recently discarded jobs for each reason."""
    for reason, count in job_stats.recently_discarded(WINDOW_SECONDS).items():
        readings.set(RECENTLY_DISCARDED, count, reason)


# --- Metrics for worker processes and the queues they serve -------------------------------------------------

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


def read_workers(readings: Readings) -> None:
    """Read the metrics of the workers, and count the workers of each queue."""
    workers = worker_stats.workers()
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


# --- Metrics for the pgbus tables, and for old transactions that block vacuum -------------------------------

TABLE: Final = ("table",)

LIVE: Final = Metric("pgbus_table_live_tuples", "Live rows in the table, according to PostgreSQL's statistics.", TABLE)
DEAD_ROWS: Final = Metric("pgbus_table_dead_tuples", "Dead rows of a table that vacuum has not removed yet.", TABLE)
SIZE: Final = Metric(
    "pgbus_table_size_bytes", "Size of the table, including indexes. For streams, see pgbus_stream_size_bytes.", TABLE
)
VACUUMED: Final = Metric(
    "pgbus_table_last_vacuum_age_seconds",
    "Time since the table's last manual or automatic vacuum. Omitted if it was never vacuumed.",
    TABLE,
)
TRANSACTION: Final = Metric(
    "pgbus_oldest_transaction_age_seconds",
    "Age of the oldest open transaction in this database, including prepared transactions.",
)
HELD_BACK: Final = Metric(
    "pgbus_vacuum_held_back_transactions",
    "Age, in transactions, of the oldest snapshot held by a session, prepared transaction or replication slot. "
    "Vacuum cannot remove rows that were deleted since then.",
)


def read_database(readings: Readings) -> None:
    """Read the statistics of the pgbus tables and the age of the oldest transaction."""
    for table in postgres_stats.tables(model._meta.db_table for model in apps.get_app_config("pgbus").get_models()):
        readings.set(LIVE, table.live, table.name)
        readings.set(DEAD_ROWS, table.dead, table.name)
        readings.set(SIZE, table.size, table.name)
        if table.vacuumed is not None:
            readings.set(VACUUMED, table.vacuumed, table.name)
    transactions = postgres_stats.transactions()
    readings.set(TRANSACTION, transactions.oldest)
    readings.set(HELD_BACK, transactions.held_back)


SECTIONS: Final = (
    Section(
        name="queues",
        title="Queues",
        metrics=(DEPTH, READY, RUNNING, DELAYED, RETRYING, DUE, DEAD, OLDEST_READY, OLDEST_DUE, PAUSED),
        read=read_queues,
    ),
    Section(name="archive", title="Finished jobs", metrics=(RECENTLY_DISCARDED,), read=read_archive),
    Section(
        name="workers",
        title="Workers",
        metrics=(WORKERS, THREADS, BUSY, SUPERSEDED, SILENCE, DISPATCHER, SERVING),
        read=read_workers,
    ),
    Section(
        name="database",
        title="Tables and transactions",
        metrics=(LIVE, DEAD_ROWS, SIZE, VACUUMED, TRANSACTION, HELD_BACK),
        read=read_database,
    ),
)
