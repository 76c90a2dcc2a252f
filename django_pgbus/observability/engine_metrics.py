"""The metrics of queues, finished jobs, workers and the database."""

from __future__ import annotations

from typing import Final

from django.apps import apps

from django_pgbus.jobs import stats as job_stats
from django_pgbus.plugins.families import Metric, Readings, Section
from django_pgbus.postgres import stats as postgres_stats
from django_pgbus.postgres.shared_reads import read_once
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
    value=lambda queue: queue.ready + queue.running + queue.delayed,
)
READY: Final = Metric(
    "pgbus_queue_ready",
    "Jobs in the queue that a worker can claim now.",
    QUEUE,
    bounded=True,
    value=lambda queue: queue.ready,
)
DEAD: Final = Metric(
    "pgbus_queue_dead_letters",
    "Jobs in the queue that failed permanently.",
    QUEUE,
    bounded=True,
    value=lambda queue: queue.dead,
)
OLDEST_READY: Final = Metric(
    "pgbus_queue_oldest_claimable_age_seconds",
    "How long the oldest ready job in the queue has been ready, not counting any delay; 0 if there is none.",
    QUEUE,
    value=lambda queue: queue.oldest_ready or 0.0,
)
OF_QUEUES: Final = (
    DEPTH,
    READY,
    Metric(
        "pgbus_queue_running",
        "Jobs in the queue that a worker has claimed.",
        QUEUE,
        bounded=True,
        value=lambda queue: queue.running,
    ),
    Metric(
        "pgbus_queue_delayed",
        "Jobs in the queue that are scheduled to run later.",
        QUEUE,
        bounded=True,
        value=lambda queue: queue.delayed,
    ),
    Metric(
        "pgbus_queue_parked",
        "Jobs of the queue that are parked, for example behind a limit or a uniqueness key.",
        QUEUE,
        bounded=True,
        value=lambda queue: queue.parked,
    ),
    DEAD,
    OLDEST_READY,
    Metric(
        "pgbus_queue_oldest_due_age_seconds",
        "How long the most overdue delayed job in the queue has been due without becoming ready; 0 if there is none.",
        QUEUE,
        value=lambda queue: max(0.0, -(queue.next_due or 0.0)),
    ),
    Metric("pgbus_queue_paused", "1 if the queue is paused, otherwise 0.", QUEUE, value=lambda queue: queue.paused),
)

OF_DELAYS: Final = (
    Metric(
        "pgbus_queue_retrying",
        "Delayed jobs in the queue that failed and wait for their next attempt.",
        QUEUE,
        bounded=True,
        value=lambda delays: delays.retrying,
    ),
    Metric(
        "pgbus_queue_due",
        "Delayed jobs in the queue that are due but not ready yet. Workers make them ready within a second.",
        QUEUE,
        bounded=True,
        value=lambda delays: delays.due,
    ),
)
NO_DELAYS: Final = Delays(due=Count(0), retrying=Count(0))


def read_queues(readings: Readings) -> None:
    """Read the metrics of the first `MAX_SERIES` queues, in name order."""
    listed = read_once(queue_stats.queues)
    delays = read_once(queue_stats.delays)
    for queue in readings.first(listed):
        readings.set_each(OF_QUEUES, queue, queue.name)
        readings.set_each(OF_DELAYS, delays.get(queue.name, NO_DELAYS), queue.name)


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
    value=len,
)
BY_HEALTH: Final = (
    WORKERS,
    Metric(
        "pgbus_worker_threads",
        "Jobs that the worker processes can run at once.",
        HEALTH,
        value=lambda workers: sum(worker.capacity for worker in workers),
    ),
    Metric(
        "pgbus_worker_busy_threads",
        "Jobs that the worker processes were running at their last heartbeat.",
        HEALTH,
        value=lambda workers: sum(worker.running for worker in workers),
    ),
)
OF_RESPONSIVE: Final = (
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
SERVING: Final = Metric("pgbus_queue_workers", "Worker processes that currently serve the queue.", ("queue",))


def read_workers(readings: Readings) -> None:
    """Read the metrics of the workers, and count the workers of each queue."""
    workers = worker_stats.workers()
    for health in Health:
        readings.set_each(BY_HEALTH, [worker for worker in workers if worker.health is health], health.value)
    readings.set_each(OF_RESPONSIVE, [worker for worker in workers if worker.health is not Health.SILENT])
    alike = _grouped_by_queues(workers)
    for queue in readings.first(queue_stats.names()):
        readings.set(SERVING, sum(number for representative, number in alike if representative.serves(queue)), queue)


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

DEAD_ROWS: Final = Metric(
    "pgbus_table_dead_tuples",
    "Dead rows of a table that vacuum has not removed yet.",
    TABLE,
    value=lambda table: table.dead,
)
OF_TABLES: Final = (
    Metric(
        "pgbus_table_live_tuples",
        "Live rows in the table, according to PostgreSQL's statistics.",
        TABLE,
        value=lambda table: table.live,
    ),
    DEAD_ROWS,
    Metric(
        "pgbus_table_size_bytes",
        "Size of the table, including indexes. For streams, see pgbus_stream_size_bytes.",
        TABLE,
        value=lambda table: table.size,
    ),
    Metric(
        "pgbus_table_last_vacuum_age_seconds",
        "Time since the table's last manual or automatic vacuum. Omitted if it was never vacuumed.",
        TABLE,
        value=lambda table: table.vacuumed,
    ),
)
OF_TRANSACTIONS: Final = (
    Metric(
        "pgbus_oldest_transaction_age_seconds",
        "Age of the oldest open transaction in this database, including prepared transactions.",
        value=lambda found: found.oldest,
    ),
    Metric(
        "pgbus_vacuum_held_back_transactions",
        "Age, in transactions, of the oldest snapshot held by a session, prepared transaction or replication slot. "
        "Vacuum cannot remove rows that were deleted since then.",
        value=lambda found: found.held_back,
    ),
)


def read_database(readings: Readings) -> None:
    """Read the statistics of the pgbus tables and the age of the oldest transaction."""
    names = [model._meta.db_table for model in apps.get_app_config("pgbus").get_models()]
    tables, transactions = postgres_stats.tables_and_transactions(names)
    for table in tables:
        readings.set_each(OF_TABLES, table, table.name)
    readings.set_each(OF_TRANSACTIONS, transactions)


SECTIONS: Final = (
    Section(
        name="queues",
        title="Queues",
        metrics=OF_QUEUES + OF_DELAYS,
        read=read_queues,
    ),
    Section(name="archive", title="Finished jobs", metrics=(RECENTLY_DISCARDED,), read=read_archive),
    Section(
        name="workers",
        title="Workers",
        metrics=(*BY_HEALTH, *OF_RESPONSIVE, SERVING),
        read=read_workers,
    ),
    Section(
        name="database",
        title="Tables and transactions",
        metrics=OF_TABLES + OF_TRANSACTIONS,
        read=read_database,
    ),
)
