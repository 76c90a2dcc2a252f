"""Rows by the million, by SQL: what years of use leave behind, in seconds."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tools.benchmarks.payload import TEXT
from tools.benchmarks.server import Database

PENDING: Final = """
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload)
    SELECT 'default', 0, 'tools.benchmarks.project.tasks.noop', 'default', %s::json
    FROM generate_series(1, %s)
"""
DELAYED: Final = """
    INSERT INTO pgbus_delayed (queue, priority, task, backend, payload, due_at, reason)
    SELECT 'default', 0, 'tools.benchmarks.project.tasks.noop', 'default', %s::json,
           statement_timestamp() + make_interval(days => 1, secs => n), 'scheduled'
    FROM generate_series(1, %s) AS n
"""
ARCHIVED: Final = """
    INSERT INTO pgbus_archive (queue, priority, task, backend, payload, delivery, attempts, outcome, result,
                               worker, started_at, finished_at)
    SELECT 'default', 0, 'tools.benchmarks.project.tasks.noop', 'default', %s::json, 1, 1, 'succeeded', 'null',
           gen_random_uuid(), statement_timestamp(), statement_timestamp()
    FROM generate_series(1, %s)
"""
EXPIRED: Final = """
    INSERT INTO pgbus_archive (queue, task, payload, outcome, finished_at)
    SELECT 'default', 'tools.benchmarks.project.tasks.noop', %s::json, 'succeeded',
           statement_timestamp() - interval '1 year' + make_interval(secs => n)
    FROM generate_series(1, %s) AS n
"""


def seed(database: Database, sql: str, count: int) -> None:
    """Put `count` rows into a table."""
    with database.connect() as connection:
        connection.execute(sql, [TEXT, count])


def seeds(install: Callable[[Database], None], *parts: tuple[str, int]) -> Callable[[Database], None]:
    """Return what fills a template: the tables, then these rows."""

    def fill(database: Database) -> None:
        install(database)
        for sql, count in parts:
            seed(database, sql, count)

    return fill
