"""
Detect the conditions that slow workers down or leave jobs waiting.

The health report (`health.py`) and the admin's overview page both use these checks and thresholds, so that they agree.
Nothing here writes to the database.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from django_pgbus.doctor import sql
from django_pgbus.doctor.vacuum import DEAD_ROWS_THRESHOLD, MAX_TRANSACTION_AGE_SECONDS
from django_pgbus.postgres import stats
from django_pgbus.postgres.stats import TableStats
from django_pgbus.queues.stats import QueueStats
from django_pgbus.tasks.execution.runnable import kind_of, load_path
from django_pgbus.worker.stats import Health, WorkerStats, serving

HOT_TABLES: Final = ("pgbus_messages", "pgbus_delayed", "pgbus_workers", "pgbus_levels")
LONG_TRANSACTION_SECONDS: Final = MAX_TRANSACTION_AGE_SECONDS
MAX_LISTED_NAMES: Final = 3  # The most names that one message lists. The rest are only counted.
# How many of the oldest rows of pgbus_messages, and of pgbus_delayed, are checked for tasks that cannot be imported.
TASK_SAMPLE_ROWS: Final = 500
MAX_TASK_PATHS: Final = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenTransaction:
    """
    An open transaction. `name` is the backend's process id, or the gid of a prepared transaction.

    `about` lists its application, role and state. While `holds_snapshot` is true, vacuum cannot remove newer dead rows
    from any table.
    """

    prepared: bool
    name: str
    about: str
    seconds: float
    holds_snapshot: bool


def no_queue_workers(workers: Iterable[WorkerStats]) -> bool:
    """Return True if no running worker serves a queue. Workers that only consume streams do not count."""
    return not any(worker.takes_jobs and worker.queues for worker in workers)


def unresponsive_workers(workers: Iterable[WorkerStats]) -> list[WorkerStats]:
    """Return the workers that stopped sending heartbeats without shutting down."""
    return [worker for worker in workers if worker.health is Health.SILENT]


def polling_only_workers(workers: Iterable[WorkerStats]) -> list[WorkerStats]:
    """Return the workers that are not receiving notifications and only poll."""
    return [worker for worker in workers if worker.health is Health.DEAF]


def unserved_queues(queues: Iterable[QueueStats], workers: Sequence[WorkerStats]) -> list[QueueStats]:
    """
    Return the queues that have ready jobs, are not paused, and are not served by any running worker.

    Return an empty list if `no_queue_workers()` is true, because that problem is reported once for all queues.
    """
    if no_queue_workers(workers):
        return []
    return [queue for queue in queues if queue.ready and not queue.paused and not serving(queue.name, workers)]


def paused_queues_with_jobs(queues: Iterable[QueueStats]) -> list[QueueStats]:
    """Return the paused queues that have ready or delayed jobs."""
    return [queue for queue in queues if queue.paused and (queue.ready or queue.delayed)]


def unserved_subscription_queues(subscribed: Iterable[str], workers: Sequence[WorkerStats]) -> list[str]:
    """Return the queues in `subscribed` that no running worker serves, or none if `no_queue_workers()` is true."""
    if no_queue_workers(workers):
        return []
    return [name for name in sorted(set(subscribed)) if not serving(name, workers)]


def tables() -> list[TableStats]:
    """Return statistics for the busiest job tables, using one query."""
    return stats.tables(HOT_TABLES)


def has_many_dead_rows(table: TableStats) -> bool:
    """Return True if the table has enough dead (not yet vacuumed) rows to slow down the claiming of jobs."""
    return table.dead > max(DEAD_ROWS_THRESHOLD, table.live)


def long_transactions(seconds: float = LONG_TRANSACTION_SECONDS) -> list[OpenTransaction]:
    """Return this database's transactions that have been open for more than `seconds`, oldest first."""
    return [
        OpenTransaction(
            prepared=row.kind != "session",
            name=row.name,
            about=row.text or "",
            seconds=row.seconds,
            holds_snapshot=row.holds_snapshot,
        )
        for row in sql.TRANSACTIONS.rows()
        if row.kind in {"session", "prepared transaction"} and row.seconds > seconds
    ]


def unknown_tasks(sample_rows: int = TASK_SAMPLE_ROWS) -> list[str]:
    """Return the task paths of the oldest waiting jobs that this process cannot import."""
    unknown = []
    for row in sql.TASKS.rows(rows=sample_rows)[:MAX_TASK_PATHS]:
        try:
            load_path(row.task, kind_of(row.topic))
        except (Exception, SystemExit):  # Importing a user's module can raise anything.
            unknown.append(row.task)
    return unknown
