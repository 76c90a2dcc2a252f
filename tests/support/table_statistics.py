"""Control PostgreSQL's row counts, which appear late and outlive the test that caused them."""

from __future__ import annotations

from django_pgbus.operations.reporting.health.database import HOT_TABLES, MAX_HARMLESS_DEAD_ROWS
from tests.support.sessions import execute

TABLES_WITH_DEAD_ROWS = """
    SELECT name
    FROM unnest(%s::text[]) AS name
    WHERE pg_stat_get_dead_tuples(to_regclass(name)) > %s
      AND has_function_privilege('pg_stat_reset_single_table_counters(oid)', 'EXECUTE')
"""


def flush_statistics() -> None:
    """Publish this session's row counts. PostgreSQL delays them, and would add them to what a later VACUUM has found."""
    execute("SELECT pg_stat_force_next_flush()")
    execute("SELECT 1")


def forget_dead_rows() -> None:
    """Reset the counts that would raise a health alarm. Rolled-back rows count as dead until autovacuum comes."""
    flush_statistics()
    for (name,) in execute(TABLES_WITH_DEAD_ROWS, [list(HOT_TABLES), MAX_HARMLESS_DEAD_ROWS]):
        execute("SELECT pg_stat_reset_single_table_counters(%s::regclass)", [name])
