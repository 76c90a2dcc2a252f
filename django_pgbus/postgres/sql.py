"""Statements about the database server itself."""

from django_pgbus.postgres.statement import Statement

# --- SQL statements that do not belong to a particular table ------------------------------------------------

LOCK_TIMEOUT = Statement(sql="SELECT current_setting('lock_timeout') AS lock_timeout")

# Set `lock_timeout` for the rest of this transaction. NULL leaves it unchanged.
SET_LOCK_TIMEOUT = Statement(
    sql="""
    SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    """
)


# --- The SQL for `stats.py` ---------------------------------------------------------------------------------
# It reads only PostgreSQL's statistics views, not the tables themselves.

TABLES = Statement(
    sql="""
    SELECT asked.name,
           stats.n_live_tup AS live,
           stats.n_dead_tup AS dead,
           pg_total_relation_size(stats.relid) AS size,
           extract(epoch FROM statement_timestamp() - greatest(stats.last_vacuum, stats.last_autovacuum))::float8
               AS vacuumed
    FROM unnest(%(names)s::text[]) AS asked (name)
    JOIN pg_stat_user_tables AS stats ON stats.relid = to_regclass(asked.name)
    ORDER BY asked.name
    """
)

# The ages of the oldest open transaction and the oldest snapshot. Snapshots of all databases count, because they hold
# back the vacuum of shared rows. A replication slot holds back vacuum for as long as it exists, even if it is unused.
_TRANSACTIONS = """
    SELECT greatest(0, max(held.seconds))::float8 AS oldest,
           greatest(0, max(held.behind))::bigint AS held_back
    FROM (
        SELECT CASE
                   WHEN session.datname = current_database() AND session.backend_type = 'client backend'
                   THEN extract(epoch FROM statement_timestamp() - session.xact_start)
               END AS seconds,
               age(session.backend_xmin) AS behind
        FROM pg_stat_activity AS session
        WHERE session.pid <> pg_backend_pid()
        UNION ALL
        SELECT CASE
                   WHEN prepared.database = current_database()
                   THEN extract(epoch FROM statement_timestamp() - prepared.prepared)
               END,
               age(prepared.transaction)
        FROM pg_prepared_xacts AS prepared
        UNION ALL
        SELECT NULL, age(slot.xmin)
        FROM pg_replication_slots AS slot
    ) AS held
"""

TABLES_AND_TRANSACTIONS = Statement(
    sql=f"""
    SELECT *
    FROM ({_TRANSACTIONS}) AS transactions
    LEFT JOIN ({TABLES.sql}) AS tables ON true
    ORDER BY tables.name
    """
)

# The rows that were inserted, updated or deleted in these tables, also by transactions that rolled back. The result is NULL
# if PostgreSQL does not count them.
ROWS_WRITTEN = Statement(
    sql="""
    SELECT sum(pg_stat_get_tuples_inserted(id) + pg_stat_get_tuples_updated(id) + pg_stat_get_tuples_deleted(id))::bigint
           AS written
    FROM unnest(%(tables)s::text[]::regclass[]) AS watched (id)
    WHERE current_setting('track_counts')::boolean
    """
)
