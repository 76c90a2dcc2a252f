"""
Keep the messages that a data migration sends before the job tables exist, and enqueue them after `migrate`.

They wait in a table, because the migration that sent them stays applied even if a later one fails.
"""

from __future__ import annotations

import logging
from typing import Final

from django.db import connections, transaction

from django_pgbus.conf import database, has_postgres
from django_pgbus.contrib.celery import FEATURE, storing
from django_pgbus.contrib.celery import sending_sql as sql
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.jobs.outcomes import NewJob
from django_pgbus.storage.postgres.tenants import in_tenant_schema
from django_pgbus.storage.queues.requirements import UNBOUND_RULES
from django_pgbus.worker.migration_wait import has_current_schema

MAX_ROWS: Final = 100  # the most payloads that are in memory at once
logger: Final = logging.getLogger("django_pgbus")
is_running = False  # whether this process is between `pre_migrate` and `post_migrate`
_held_count = 0  # in this process's current `migrate`


def begin() -> None:
    """Make sends check for the job tables first, until `end()`."""
    global is_running
    is_running = True


def end(using: str) -> None:
    """Enqueue the held messages after `migrate` on this alias, or report that they have to wait for another one."""
    global is_running, _held_count
    is_running = False
    is_pgbus_schema = has_postgres() and using == database() and not in_tenant_schema(connections[using])
    if is_pgbus_schema and all(sql.TABLES.row()) and has_current_schema():
        _enqueue_held()
    elif _held_count:
        logger.warning(
            "Kept the Celery tasks that migrations have sent (%d) in pgbus_celery_held, because the tables of pgbus are "
            "not up to date. `migrate --database %s` will enqueue them.",
            _held_count,
            database(),
        )
    _held_count = 0


def hold(job: NewJob, task_id: str) -> bool:
    """Keep a job in the caller's transaction if it cannot be created yet. Return whether it was kept."""
    global _held_count
    tables = sql.TABLES.row()
    # While earlier messages are still held, this one is held too, so that it does not overtake them.
    if tables.has_ids and not tables.has_held and has_current_schema():
        return False
    if not tables.has_held:
        sql.CREATE_HELD.execute()
    sql.HOLD.execute(
        task_id=task_id, task=job.task, queue=job.queue, priority=job.priority, payload=job.payload, due=job.due
    )
    _held_count += 1
    return True


def _enqueue_held() -> None:
    """Create the jobs that this or an earlier `migrate` has kept, in the order in which they were sent."""
    constraints = Constraints(requires=frozenset({FEATURE, UNBOUND_RULES}))  # The worker binds each task's rules.
    with transaction.atomic(using=database()):
        while rows := sql.TAKE_HELD.rows(limit=MAX_ROWS):
            for row in sorted(rows, key=lambda row: row.number):
                job = NewJob(
                    task=row.task,
                    payload=row.payload,
                    queue=row.queue,
                    priority=row.priority,
                    due=row.due,
                    constraints=constraints,
                )
                storing.store(job, row.task_id)
        sql.DROP_HELD.execute()
