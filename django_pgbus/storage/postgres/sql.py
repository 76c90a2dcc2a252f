"""Statements about the database server itself: its settings, sequences, catalogs and statistics."""

from django_pgbus.storage.postgres.statement import Statement

# --- SQL statements that do not belong to a particular table ------------------------------------------------

LOCK_TIMEOUT = Statement(sql="SELECT current_setting('lock_timeout') AS lock_timeout")

# Set `lock_timeout` for the rest of the transaction. NULL leaves it as it is.
SET_LOCK_TIMEOUT = Statement(
    sql="""
    SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    """
)

# Set `statement_timeout` to `most` milliseconds for this transaction, unless the project has configured a shorter one (0
# means no timeout). `before` and `jit` are the previous values, for `RESTORE_STATEMENT_TIME`.
#
# Also turn JIT off. If one consumer group has a large backlog, the planner expects as many rows for every group, and
# compiling the query would take longer than running it.
LIMIT_STATEMENT_TIME = Statement(
    sql="""
    SELECT setting AS before, current_setting('jit') AS jit, set_config('jit', 'off', true),
           set_config('statement_timeout',
                      CASE WHEN setting::int BETWEEN 1 AND %(most)s::int THEN setting ELSE %(most)s::text END,
                      true) AS now
    FROM pg_settings
    WHERE name = 'statement_timeout'
    """
)

RESTORE_STATEMENT_TIME = Statement(
    sql="SELECT set_config('statement_timeout', %(before)s::text, true) AS now, set_config('jit', %(jit)s::text, true)"
)

# Move a sequence forward to a target value. Reading the sequence and then calling setval() is not atomic: another
# session could pass the target in between, and its numbers would then be issued twice. A gap of up to `steps` is
# therefore closed with nextval(), which also needs only the USAGE privilege. setval() is used only for a larger gap,
# which other sessions cannot use up between two function calls. The advisory lock prevents two concurrent setval()
# calls. The gap is measured with nextval() because pg_sequence_last_value() is NULL after ALTER SEQUENCE RESTART.
#
# The target is `highest`. No row is returned if the sequence has reached it, or if the role lacks USAGE. The number 20620
# is only the seed of the hash that turns the sequence's name into the key of the advisory lock.
#
# The first CASE tests the privilege before pg_sequence_last_value() can raise an error for the lack of it. MATERIALIZED
# ensures that the lock is tried, and the gap measured, only once.
ADVANCE = Statement(
    sql="""
    WITH behind AS MATERIALIZED (
        SELECT named.sequence,
               has_sequence_privilege(named.sequence, 'UPDATE')
                   AND pg_try_advisory_xact_lock(hashtextextended(%(name)s::text, 20620)) AS may_set
        FROM to_regclass(%(name)s::text) AS named (sequence)
        WHERE CASE
                  WHEN has_sequence_privilege(named.sequence, 'USAGE')
                  THEN coalesce(pg_sequence_last_value(named.sequence), 0) < %(highest)s::bigint
              END
    ), measured AS MATERIALIZED (
        SELECT behind.sequence, behind.may_set, %(highest)s::bigint - nextval(behind.sequence) AS gap
        FROM behind
    )
    SELECT CASE
               WHEN measured.may_set AND measured.gap > %(steps)s::bigint
               THEN setval(measured.sequence, %(highest)s::bigint)
               ELSE (
                   SELECT max(taken.value)
                   FROM (
                       SELECT nextval(measured.sequence) AS value
                       FROM generate_series(1, least(measured.gap, %(steps)s::bigint))
                   ) AS taken
               )
           END AS last
    FROM measured
    """
)

# The planner's estimate of a table's rows, which needs no scan. It is -1 before the first VACUUM or ANALYZE.
ESTIMATE = Statement(
    sql="""
    SELECT reltuples::float8 AS number
    FROM pg_class
    WHERE oid = to_regclass(%(table)s::text)
    """
)

# List the table privileges that every worker needs and that the current role lacks. pgbus_doctor checks all other
# privileges. Row-level security without a policy for the role counts too, because it hides every row without an error.
# The letters are the codes of `pg_policy.polcmd`, where "*" means all commands. Role 0 is PUBLIC.
#
# `IS NOT TRUE` also lists a table that does not exist, for which the test gives NULL.
MISSING_PRIVILEGES = Statement(
    sql="""
    SELECT name, string_agg(privilege, ', ') AS privileges, row_security_active(to_regclass(name)) AS is_secured
    FROM unnest(ARRAY['pgbus_messages', 'pgbus_workers']) AS name,
         unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE'], ARRAY['r', 'a', 'w', 'd']) AS wanted (privilege, command)
    WHERE has_table_privilege(to_regclass(name), privilege) IS NOT TRUE
       OR row_security_active(to_regclass(name)) AND NOT EXISTS (
           SELECT FROM pg_policy, unnest(polroles) AS role
           WHERE polrelid = to_regclass(name) AND polpermissive AND polcmd::text IN ('*', command)
             AND CASE WHEN role = 0 THEN true ELSE pg_has_role(role, 'USAGE') END
       )
    GROUP BY name
    ORDER BY name
    """
)

# Return whether all these columns exist. The two arrays pair each column with its table. The join gives a missing column a
# NULL `attname`, which `count(attname)` leaves out.
HAS_COLUMNS = Statement(
    sql="""
    SELECT count(attname) = count(*) AS has_all
    FROM unnest(%(tables)s::text[], %(columns)s::text[]) AS wanted (table_name, column_name)
    LEFT JOIN pg_attribute ON attrelid = to_regclass(table_name) AND attname = column_name::name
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

# The ages of the oldest open transaction (`oldest`, in seconds) and of the oldest snapshot (`held_back`, in transactions).
# Three things keep vacuum from removing dead rows: sessions, prepared transactions, and replication slots, even unused
# ones. Snapshots of all databases count, because they hold back the vacuum of shared rows. `greatest()` turns the NULL
# into 0 if there is none.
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

# Each row repeats the ages. If none of the tables exists, there is one row whose `name` is NULL.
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

# Marks a database that a test runner has created. A table's comment survives `flush`, and is copied to a clone.
# This table exists before any migration, so a first run that fails or is interrupted leaves the mark too.
_TEST_MARK = "'A test runner has created this database, so pgbus may delete the declarations of earlier runs.'"
MARK_TEST_DATABASE = Statement(sql=f"COMMENT ON TABLE django_migrations IS {_TEST_MARK}")
HAS_TEST_MARK = Statement(
    sql=f"""
    SELECT obj_description(to_regclass('django_migrations'), 'pg_class') IS NOT DISTINCT FROM {_TEST_MARK} AS is_marked
    """
)

DEFAULT_ISOLATION = Statement(sql="SELECT current_setting('default_transaction_isolation') AS level")
