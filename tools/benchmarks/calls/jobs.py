"""Put jobs into the state that a row starts from, and check the state that it leaves."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final

from django.db import connection
from django.utils import timezone

from django_pgbus import enqueue_many

READY: Final = "pgbus_messages"
DELAYED: Final = "pgbus_delayed"
PARKED: Final = "pgbus_blocked_executions"
DEAD: Final = "pgbus_dead_letters"
ARCHIVED: Final = "pgbus_archive"
JOB_COLUMNS: Final = "id, queue, priority, task, backend, payload, constraints, enqueued_at"
# Declarations stay, and so do the levels, which a process writes only once.
USED_TABLES: Final = """
    SELECT string_agg(relname, ', ') FROM pg_class
    WHERE relkind = 'r' AND pg_relation_size(oid) > 0
      AND relname ~ '^(pgbus_|calls_row|django_admin_log)'
      AND relname !~ '^pgbus_(stream|subscriptions|levels|releases|election|schedule_versions)'
"""
KILL: Final = f"""
    WITH delayed AS (DELETE FROM {DELAYED} RETURNING {JOB_COLUMNS}),
         parked AS (DELETE FROM {PARKED} RETURNING {JOB_COLUMNS}),
         freed AS (DELETE FROM pgbus_uniqueness_keys)
    INSERT INTO {DEAD} ({JOB_COLUMNS}, delivery, attempts, reason)
    SELECT *, 1, 1, 'gave_up' FROM (TABLE delayed UNION ALL TABLE parked) AS moved
"""


def execute(sql: str, *parameters: Any) -> None:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)


def value(sql: str) -> Any:
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchone()[0]


def clear() -> None:
    if tables := value(USED_TABLES):
        execute(f"TRUNCATE {tables} CASCADE")


def analyze() -> None:
    """Give the planner the statistics that autovacuum would have collected."""
    execute(f"ANALYZE {value(USED_TABLES)}")


def arguments(jobs: int) -> list[tuple[list[int], dict[str, Any]]]:
    return [([number], {}) for number in range(jobs)]


def tomorrow(task: Any) -> Any:
    return task.using(run_after=timezone.now() + timedelta(days=1))


def enqueue(task: Any, jobs: int) -> list[int]:
    return [int(result.id) for result in enqueue_many(task, arguments(jobs))]


def enqueue_delayed(task: Any, jobs: int) -> list[int]:
    return enqueue(tomorrow(task), jobs)


def make_dead_letters(task: Any, jobs: int) -> list[int]:
    """Move new jobs to the dead letters with SQL, because letting thousands fail would take most of a run."""
    ids = enqueue_delayed(task, jobs)
    execute(KILL)
    expect_rows(jobs, DEAD)
    return ids


def count(*tables: str) -> int:
    return sum(value(f"SELECT count(*) FROM {table}") for table in tables)


def expect(what: str, expected: object, found: object) -> None:
    if found != expected:
        raise AssertionError(f"Expected {what} to be {expected!r}, found {found!r}.")


def expect_rows(expected: int, *tables: str) -> None:
    expect(f"the number of rows in {' and '.join(map(str, tables))}", expected, count(*tables))
