"""The reasons for which `migrate` refuses to start: workers that are too old, or work that a rollback would endanger."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

from django.core.management import CommandError
from django.db import connections, migrations, router

# Earlier workers rely on indexes, triggers and sweeps that are gone.
OLDEST_WORKER: Final = (0, 11, 0)
# The code for an earlier schema cannot run every job that is stored today.
OLDEST_SCHEMA: Final = "0051_stacks"
MAX_NAMED_WORKERS: Final = 5

HAS_WORKERS_TABLE: Final = "SELECT to_regclass('pgbus_workers') IS NOT NULL"
# The table has had these columns since the first migration.
LIVE_WORKERS: Final = """
    SELECT version, host, pid FROM pgbus_workers WHERE beat_at > statement_timestamp() - lease ORDER BY host, pid
"""
# Each stream has its own table, and an early schema lacks some of the others.
TABLES_OF_WORK: Final = """
    SELECT relname
    FROM pg_class
    WHERE relname ~ '^pgbus_(messages|delayed|blocked_executions|dead_letters|stream_exceptions|stream_[0-9]+)$'
      AND relkind IN ('r', 'p') AND pg_table_is_visible(oid)
    ORDER BY relname
"""


def refuse_beside_old_workers(using: str, plan: Sequence[tuple[migrations.Migration, bool]]) -> None:
    """Raise CommandError if the plan applies a pgbus migration while a worker older than OLDEST_WORKER is alive."""
    connection = connections[using]
    is_upgrade = any(migration.app_label == "pgbus" and not backwards for migration, backwards in plan)
    if not is_upgrade or connection.vendor != "postgresql" or not router.allow_migrate(using, "pgbus"):
        return
    with connection.cursor() as cursor:
        cursor.execute(HAS_WORKERS_TABLE)
        if not cursor.fetchone()[0]:
            return
        cursor.execute(LIVE_WORKERS)
        old = [f"{version} on {host}, pid {pid}" for version, host, pid in cursor.fetchall() if _is_too_old(version)]
    if old:
        raise CommandError(
            f"Cannot migrate pgbus: expected no running worker older than {'.'.join(map(str, OLDEST_WORKER))}, "
            f"found {len(old)} ({'; '.join(old[:MAX_NAMED_WORKERS])}). No migration was applied. Stop those workers and "
            "run migrate again. A worker that was killed counts as running until its VISIBILITY_TIMEOUT has passed."
        )


def _is_too_old(version: str) -> bool:
    numbers = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    return numbers is not None and tuple(map(int, numbers.groups())) < OLDEST_WORKER


def stored_work(cursor: Any) -> str | None:
    """Return the objection to a rollback below OLDEST_SCHEMA, or None if no job, dead letter or entry is stored."""
    cursor.execute(TABLES_OF_WORK)
    probes = [f"SELECT '{table}' WHERE EXISTS (SELECT FROM {table})" for (table,) in cursor.fetchall()]  # noqa: S608
    # One snapshot covers all tables, so a job that moves between them is found.
    cursor.execute(" UNION ALL ".join(probes))
    if not (tables := [table for (table,) in cursor.fetchall()]):
        return None
    return (
        f"Cannot migrate pgbus below {OLDEST_SCHEMA}: expected no unfinished jobs, dead letters or stream entries, found some "
        f"in {', '.join(tables)}. Older code could lose them or run them wrongly. Let the jobs finish or discard them, discard "
        "the dead letters, and remove the streams. To remove pgbus with all its data, migrate to zero."
    )
