"""The metrics of queues, finished jobs, workers and the database."""

from __future__ import annotations

from typing import Final

from django.apps import apps

from django_pgbus.runtime.plugins.families import Metric, Readings, Section
from django_pgbus.storage.jobs import stats as job_stats
from django_pgbus.storage.postgres import stats as postgres_stats
from django_pgbus.storage.postgres.shared_reads import read_once
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import Count, Delays
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import Health, WorkerStats

# --- Metrics for queues -------------------------------------------------------------------------------------

QUEUE_LABEL: Final = ("queue",)

DEPTH: Final = Metric(
    "pgbus_queue_depth",
    "Jobs in the queue that are ready, running or delayed. Parked jobs have separate metrics.",
    QUEUE_LABEL,
    bounded=True,
    value=lambda queue: queue.ready + queue.running + queue.delayed,
)
READY: Final = Metric(
    "pgbus_queue_ready",
    "Jobs in the queue that a worker can claim now.",
    QUEUE_LABEL,
    bounded=True,
    value=lambda queue: queue.ready,
)
DEAD: Final = Metric(
    "pgbus_queue_dead_letters",
    "Jobs in the queue that failed permanently.",
    QUEUE_LABEL,
    bounded=True,
    value=lambda queue: queue.dead,
)
OLDEST_READY: Final = Metric(
    "pgbus_queue_oldest_claimable_age_seconds",
    "How long the oldest ready job in the queue has been ready, not counting any delay; 0 if there is none.",
    QUEUE_LABEL,
    value=lambda queue: queue.oldest_ready or 0.0,
)
QUEUE_METRICS: Final = (
    DEPTH,
    READY,
    Metric(
        "pgbus_queue_running",
        "Jobs in the queue that a worker has claimed.",
        QUEUE_LABEL,
        bounded=True,
        value=lambda queue: queue.running,
    ),
    Metric(
        "pgbus_queue_delayed",
        "Jobs in the queue that are scheduled to run later.",
        QUEUE_LABEL,
        bounded=True,
        value=lambda queue: queue.delayed,
    ),
    Metric(
        "pgbus_queue_parked",
        "Jobs of the queue that are parked, for example behind a limit or a uniqueness key.",
        QUEUE_LABEL,
        bounded=True,
        value=lambda queue: queue.parked,
    ),
    DEAD,
    OLDEST_READY,
    Metric(
        "pgbus_queue_oldest_due_age_seconds",
        "How long the most overdue delayed job in the queue has been due without becoming ready; 0 if there is none.",
        QUEUE_LABEL,
        value=lambda queue: max(0.0, -(queue.seconds_until_next_due or 0.0)),
    ),
    Metric(
        "pgbus_queue_paused", "1 if the queue is paused, otherwise 0.", QUEUE_LABEL, value=lambda queue: queue.paused
    ),
)

DELAY_METRICS: Final = (
    Metric(
        "pgbus_queue_retrying",
        "Delayed jobs in the queue that failed and wait for their next attempt.",
        QUEUE_LABEL,
        bounded=True,
        value=lambda delays: delays.retrying,
    ),
    Metric(
        "pgbus_queue_due",
        "Delayed jobs in the queue that are due but not ready yet. Workers make them ready within a second.",
        QUEUE_LABEL,
        bounded=True,
        value=lambda delays: delays.due,
    ),
)
NO_DELAYS: Final = Delays(due=Count(0), retrying=Count(0))


def read_queues(readings: Readings) -> None:
    """Read the metrics of the first `MAX_SERIES` queues, in name order."""
    queues = read_once(queue_stats.queues)
    delays = read_once(queue_stats.delays)
    for queue in readings.first(queues):
        readings.set_each(QUEUE_METRICS, queue, queue.name)
        readings.set_each(DELAY_METRICS, delays.get(queue.name, NO_DELAYS), queue.name)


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
    """Record one sample for each reason, such as "cancelled" or "expired"."""
    for reason, count in job_stats.recently_discarded(WINDOW_SECONDS).items():
        readings.set(RECENTLY_DISCARDED, count, reason)


# --- Metrics for worker processes and the queues they serve -------------------------------------------------

HEALTH_LABEL: Final = ("health",)

WORKERS: Final = Metric(
    "pgbus_workers",
    "Worker processes by health: beating (healthy), deaf (polling only), draining (shutting down) or silent "
    "(no heartbeat for one lease; reported for an hour).",
    HEALTH_LABEL,
    value=len,
)
METRICS_BY_HEALTH: Final = (
    WORKERS,
    Metric(
        "pgbus_worker_threads",
        "Jobs that the worker processes can run at once.",
        HEALTH_LABEL,
        value=lambda workers: sum(worker.capacity for worker in workers),
    ),
    Metric(
        "pgbus_worker_busy_threads",
        "Jobs that the worker processes were running at their last heartbeat.",
        HEALTH_LABEL,
        value=lambda workers: sum(worker.running for worker in workers),
    ),
)
RESPONSIVE_WORKER_METRICS: Final = (
    Metric(
        "pgbus_worker_superseded_runs",
        "Jobs that are still running on responsive workers although they have lost their lease.",
        value=lambda workers: sum(worker.superseded for worker in workers),
    ),
    Metric(
        "pgbus_worker_longest_silence_seconds",
        "Longest time since the last heartbeat among responsive workers; 0 if there are none.",
        value=lambda workers: max((worker.silent_for for worker in workers), default=0.0),
    ),
    Metric(
        "pgbus_dispatcher_elected",
        "1 if a worker is elected to run maintenance, otherwise 0. Without one, nothing is purged or repaired.",
        value=lambda workers: any(worker.dispatcher for worker in workers),
    ),
)
SERVING: Final = Metric("pgbus_queue_workers", "Worker processes that currently serve the queue.", QUEUE_LABEL)


def read_workers(readings: Readings) -> None:
    """Read the metrics of the workers, and count the workers of each queue."""
    workers = worker_stats.workers()
    for health in Health:
        workers_with_health = [worker for worker in workers if worker.health is health]
        readings.set_each(METRICS_BY_HEALTH, workers_with_health, health.value)

    responsive_workers = [worker for worker in workers if worker.health is not Health.SILENT]
    readings.set_each(RESPONSIVE_WORKER_METRICS, responsive_workers)

    # Workers with the same `--queues` serve the same queues, so it is enough to match the names against one of them.
    groups = _grouped_by_queues_option(workers)
    for queue in readings.first(queue_stats.names()):
        serving_workers = sum(len(group) for group in groups if group[0].serves(queue))
        readings.set(SERVING, serving_workers, queue)


def _grouped_by_queues_option(workers: list[WorkerStats]) -> list[list[WorkerStats]]:
    """Group the workers that take jobs by their `--queues` value."""
    groups: dict[str, list[WorkerStats]] = {}
    for worker in workers:
        if worker.takes_jobs:
            groups.setdefault(worker.queues, []).append(worker)
    return list(groups.values())


# --- Metrics for the pgbus tables, and for old transactions that block vacuum -------------------------------

TABLE_LABEL: Final = ("table",)

DEAD_ROWS: Final = Metric(
    "pgbus_table_dead_tuples",
    "Dead rows of a table that vacuum has not removed yet.",
    TABLE_LABEL,
    value=lambda table: table.dead,
)
TABLE_METRICS: Final = (
    Metric(
        "pgbus_table_live_tuples",
        "Live rows in the table, according to PostgreSQL's statistics.",
        TABLE_LABEL,
        value=lambda table: table.live,
    ),
    DEAD_ROWS,
    Metric(
        "pgbus_table_size_bytes",
        "Size of the table, including indexes. For streams, see pgbus_stream_size_bytes.",
        TABLE_LABEL,
        value=lambda table: table.size,
    ),
    Metric(
        "pgbus_table_last_vacuum_age_seconds",
        "Time since the table's last manual or automatic vacuum. Omitted if it was never vacuumed.",
        TABLE_LABEL,
        value=lambda table: table.vacuumed,
    ),
)
TRANSACTION_METRICS: Final = (
    Metric(
        "pgbus_oldest_transaction_age_seconds",
        "Age of the oldest open transaction in this database, including prepared transactions.",
        value=lambda transactions: transactions.oldest,
    ),
    Metric(
        "pgbus_vacuum_held_back_transactions",
        "Age, in transactions, of the oldest snapshot held by a session, prepared transaction or replication slot. "
        "Vacuum cannot remove rows that were deleted since then.",
        value=lambda transactions: transactions.held_back,
    ),
)


def read_database(readings: Readings) -> None:
    """Read the statistics of the pgbus tables and the age of the oldest transaction."""
    names = [model._meta.db_table for model in apps.get_app_config("pgbus").get_models()]
    tables, transactions = postgres_stats.tables_and_transactions(names)
    for table in tables:
        readings.set_each(TABLE_METRICS, table, table.name)
    readings.set_each(TRANSACTION_METRICS, transactions)


SECTIONS: Final = (
    Section(
        name="queues",
        title="Queues",
        metrics=QUEUE_METRICS + DELAY_METRICS,
        read=read_queues,
    ),
    Section(name="archive", title="Finished jobs", metrics=(RECENTLY_DISCARDED,), read=read_archive),
    Section(
        name="workers",
        title="Workers",
        metrics=(*METRICS_BY_HEALTH, *RESPONSIVE_WORKER_METRICS, SERVING),
        read=read_workers,
    ),
    Section(
        name="database",
        title="Tables and transactions",
        metrics=TABLE_METRICS + TRANSACTION_METRICS,
        read=read_database,
    ),
)
