"""Read-only SQL with which `pgbus_doctor` inspects jobs, workers, dead rows and open transactions."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import PAUSED

# Count the jobs that need a worker in each queue, including delayed jobs that are due. The queue names come from loose
# index scans, which take one step per queue however many jobs it has.
BACKLOGS = Statement(
    sql=f"""
    WITH RECURSIVE in_line AS (
        (
            SELECT first.queue
            FROM pgbus_messages AS first
            ORDER BY first.queue
            LIMIT 1
        )
        UNION ALL
        SELECT (
            SELECT next.queue
            FROM pgbus_messages AS next
            WHERE next.queue > in_line.queue
            ORDER BY next.queue
            LIMIT 1
        )
        FROM in_line
        WHERE in_line.queue IS NOT NULL
    ),
    later AS (
        (
            SELECT first.queue
            FROM pgbus_delayed AS first
            ORDER BY first.queue
            LIMIT 1
        )
        UNION ALL
        SELECT (
            SELECT next.queue
            FROM pgbus_delayed AS next
            WHERE next.queue > later.queue
            ORDER BY next.queue
            LIMIT 1
        )
        FROM later
        WHERE later.queue IS NOT NULL
    ),
    used AS (
        SELECT in_line.queue
        FROM in_line
        UNION
        SELECT later.queue
        FROM later
    ),
    counted AS (
        SELECT used.queue,
               (
                   SELECT count(*)
                   FROM (
                       SELECT 1
                       FROM pgbus_messages AS waiting
                       WHERE waiting.queue = used.queue
                       ORDER BY waiting.priority, waiting.suspect, waiting.position
                       LIMIT %(counted)s::int
                   ) AS some_of_them
               ) + (
                   SELECT count(*)
                   FROM (
                       SELECT 1
                       FROM pgbus_delayed AS due
                       WHERE due.queue = used.queue
                         AND due.due_at <= statement_timestamp()
                       ORDER BY due.due_at
                       LIMIT %(counted)s::int
                   ) AS some_of_them
               ) AS jobs
        FROM used
        WHERE used.queue IS NOT NULL
    )
    SELECT counted.queue,
           least(counted.jobs, %(counted)s::bigint) AS jobs,
           coalesce(state.paused_at, state.timed_pause_at) AS paused_at,
           CASE WHEN state.paused_at IS NULL THEN state.paused_until END AS paused_until,
           state.paused_by
    FROM counted
    LEFT JOIN pgbus_queue_states AS state ON state.queue = counted.queue
        AND {PAUSED}
    WHERE counted.jobs > 0
    ORDER BY counted.queue
    LIMIT 1000
    """
)

LIVE_WORKERS = Statement(
    sql="""
    SELECT name, version, queues, streams, capacity, listening
    FROM pgbus_workers
    WHERE beat_at > statement_timestamp() - lease
    ORDER BY name
    LIMIT 1000
    """
)

TASKS = Statement(
    sql="""
    SELECT seen.task, min(seen.topic) AS topic, count(*) AS jobs
    FROM (
        (
            SELECT line.task, line.topic
            FROM pgbus_messages AS line
            ORDER BY line.id
            LIMIT %(rows)s::int
        )
        UNION ALL
        (
            SELECT later.task, later.topic
            FROM pgbus_delayed AS later
            ORDER BY later.id
            LIMIT %(rows)s::int
        )
        UNION ALL
        (
            SELECT parked.task, parked.topic
            FROM pgbus_blocked_executions AS parked
            ORDER BY parked.id
            LIMIT %(rows)s::int
        )
    ) AS seen
    GROUP BY seen.task, seen.topic IS NULL, strpos(seen.topic, '/') > 0
    ORDER BY seen.task, topic
    LIMIT 200
    """
)

# Read the row counts and vacuum state of the pgbus tables, including the partitions of streams. PostgreSQL's statistics
# may be a few seconds old.
TABLES = Statement(
    sql="""
    SELECT class.relname::text AS name,
           current_setting('autovacuum')::boolean AS autovacuum,
           stats.n_live_tup AS live,
           stats.n_dead_tup AS dead,
           extract(
               epoch FROM statement_timestamp() - greatest(stats.last_autovacuum, stats.last_vacuum)
           )::float8 AS since,
           coalesce(
               (
                   SELECT options.value::int
                   FROM pg_options_to_table(class.reloptions) AS options (name, value)
                   WHERE options.name = 'fillfactor'
               ),
               100
           ) AS fillfactor,
           EXISTS (
               SELECT 1
               FROM pg_options_to_table(class.reloptions || toast.reloptions) AS options (name, value)
               WHERE options.name = 'autovacuum_enabled'
                 AND NOT options.value::boolean
           ) AS switched_off
    FROM pg_class AS class
    JOIN pg_stat_user_tables AS stats ON stats.relid = class.oid
    LEFT JOIN pg_class AS toast ON toast.oid = class.reltoastrelid
    WHERE class.relname LIKE 'pgbus\\_%%'
      AND class.relkind = 'r'
      AND pg_table_is_visible(class.oid)
    ORDER BY stats.n_dead_tup DESC, class.relname
    LIMIT 2000
    """
)

# List the open transactions and snapshots.
# Without pg_read_all_stats, sessions of other roles show their transaction ids, but no type, state or times: their
# `seconds` is NULL.
TRANSACTIONS = Statement(
    sql="""
    SELECT 'session' AS kind,
           pid::text AS name,
           concat_ws(', ', nullif(application_name, ''), usename, state) AS text,
           extract(epoch FROM statement_timestamp() - xact_start)::float8 AS seconds,
           backend_xmin IS NOT NULL OR backend_type IS NULL AS holds_snapshot,
           coalesce(age(backend_xmin), age(backend_xid), 0) AS behind
    FROM pg_stat_activity
    WHERE datname = current_database()
      AND pid <> pg_backend_pid()
      AND CASE
              WHEN backend_type IS NULL THEN usesysid IS NOT NULL AND coalesce(backend_xmin, backend_xid) IS NOT NULL
              ELSE backend_type = 'client backend' AND xact_start IS NOT NULL
          END
    UNION ALL
    SELECT 'prepared transaction',
           gid,
           owner::text,
           extract(epoch FROM statement_timestamp() - prepared)::float8,
           TRUE,
           age(transaction)
    FROM pg_prepared_xacts
    WHERE database = current_database()
    UNION ALL
    SELECT 'replication slot',
           slot_name,
           CASE WHEN active THEN 'active' ELSE 'inactive' END,
           0,
           TRUE,
           age(xmin)
    FROM pg_replication_slots
    WHERE xmin IS NOT NULL
    UNION ALL
    SELECT 'standby',
           pid::text,
           concat_ws(', ', nullif(application_name, ''), client_addr::text, 'hot_standby_feedback'),
           0,
           TRUE,
           age(backend_xmin)
    FROM pg_stat_replication
    WHERE backend_xmin IS NOT NULL
    ORDER BY seconds DESC NULLS LAST
    LIMIT 1000
    """
)


# --- Read-only SQL with which `pgbus_doctor` inspects the server and the pgbus tables in PostgreSQL's catalog

SERVER = Statement(
    sql="""
    SELECT current_setting('server_version') AS version,
           current_setting('server_version_num')::int AS number,
           pg_is_in_recovery() AS standby,
           extract(epoch FROM statement_timestamp())::float8 AS clock
    """
)
# Read PostgreSQL settings. This uses `reset_val`, the value that a new session of this role gets, because the doctor has
# changed some settings in its own session.
SETTINGS = Statement(
    sql="""
    SELECT setting.name, setting.reset_val AS value
    FROM pg_settings AS setting
    WHERE setting.name = ANY (%(names)s::text[])
    ORDER BY setting.name
    """
)
# Read the connection limits and how many connections are in use.
# A connection limit of -1 means unlimited. `reserved_connections` exists from PostgreSQL 16. Without pg_read_all_stats,
# the backend_type of other roles' sessions is NULL; a client is then recognized by having both a role and a database.
CONNECTION_LIMITS = Statement(
    sql="""
    SELECT current_setting('max_connections')::int
               - current_setting('superuser_reserved_connections')::int
               - coalesce(current_setting('reserved_connections', true)::int, 0) AS server_limit,
           (SELECT role.rolconnlimit FROM pg_roles AS role WHERE role.rolname = session_user) AS role_limit,
           (SELECT base.datconnlimit FROM pg_database AS base WHERE base.datname = current_database()) AS database_limit,
           count(*) AS server_used,
           count(*) FILTER (WHERE session.usename = session_user) AS role_used,
           count(*) FILTER (WHERE session.datname = current_database()) AS database_used
    FROM pg_stat_activity AS session
    WHERE coalesce(session.backend_type = 'client backend', session.usesysid IS NOT NULL AND session.datid IS NOT NULL)
    """
)
NOTIFY = Statement(
    sql="""
    SELECT pg_backend_pid() AS backend,
           pg_notify(%(channel)s::text, json_build_array(%(kind)s::text, %(token)s::text)::text)
    """
)
ROLE = Statement(
    sql="""
    SELECT current_user::text AS role,
           pg_has_role(current_user, 'pg_read_all_stats', 'USAGE') AS sees_all
    """
)
# Find missing privileges on pgbus tables, sequences and stream tables. Partitions are accessed through their parent
# table, and an identity column needs no privilege on its sequence, so both are skipped. Workers SELECT from the
# sequence pgbus_position when they claim jobs, and from django_migrations at startup. A role can manage a stream's
# partitions if it owns the stream's table, or if that table and pgbus's SECURITY DEFINER functions, which create and drop
# partitions, have the same owner.
MISSING_PRIVILEGES = Statement(
    sql="""
    SELECT ours.relname::text AS name,
           ARRAY(
               SELECT wanted.privilege
               FROM unnest(
                   CASE
                       WHEN ours.relname = 'django_migrations' THEN ARRAY['SELECT']
                       WHEN ours.relname = 'pgbus_position' THEN ARRAY['USAGE', 'SELECT']
                       WHEN ours.relkind = 'S' THEN ARRAY['USAGE']
                       WHEN ours.relkind = 'p' THEN ARRAY['SELECT', 'INSERT', 'DELETE']
                       ELSE ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']
                   END
               ) WITH ORDINALITY AS wanted (privilege, place)
               WHERE NOT CASE
                   WHEN ours.relkind = 'S' THEN has_sequence_privilege(ours.oid, wanted.privilege)
                   ELSE has_table_privilege(ours.oid, wanted.privilege)
               END
               ORDER BY wanted.place
           ) AS lacking,
           ours.relkind <> 'S' AND row_security_active(ours.oid) AS hides_rows,
           ours.relkind = 'p' AND NOT CASE
               WHEN pg_has_role(ours.relowner, 'USAGE') THEN has_schema_privilege(ours.relnamespace, 'CREATE')
               ELSE coalesce(ours.relowner = definer.proowner, false)
                   AND has_schema_privilege(ours.relowner, ours.relnamespace, 'CREATE')
           END AS is_unmanaged,
           quote_ident(pg_get_userbyid(coalesce(definer.proowner, ours.relowner))) AS manager,
           ours.relnamespace::regnamespace::text AS schema
    FROM pg_class AS ours
    LEFT JOIN pg_proc AS definer ON definer.oid = to_regproc('pgbus_attach_partition')
    WHERE (ours.relname LIKE 'pgbus\\_%%' OR ours.relname = 'django_migrations')
      AND ours.relkind IN ('r', 'p', 'S')
      AND ours.relname !~ '^pgbus_stream_[0-9]+_p[0-9]+$'
      AND NOT EXISTS (
          SELECT FROM pg_depend AS depend
          WHERE depend.classid = 'pg_class'::regclass AND depend.objid = ours.oid AND depend.deptype = 'i'
            AND ours.relkind = 'S'
      )
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname
    LIMIT 2000
    """
)
# Find the pgbus tables, including partitions, that these roles can read or change without row-level security.
EXPOSED_TABLES = Statement(
    sql="""
    SELECT ours.oid::regclass::text AS name, array_agg(visitor.rolname::text) AS roles,
           ours.relnamespace::regnamespace::text AS schema, ours.relowner::regrole::text AS owner
    FROM pg_class AS ours
    JOIN pg_roles AS visitor ON visitor.rolname = ANY (%(roles)s::name[]) AND visitor.rolname <> current_user
    WHERE ours.relname LIKE 'pgbus\\_%%'
      AND ours.relkind IN ('r', 'p')
      AND NOT ours.relrowsecurity
      AND pg_table_is_visible(ours.oid)
      AND has_schema_privilege(visitor.oid, ours.relnamespace, 'USAGE')
      AND has_table_privilege(visitor.oid, ours.oid, 'SELECT, INSERT, UPDATE, DELETE')
    GROUP BY ours.oid, ours.relnamespace, ours.relowner
    ORDER BY name
    LIMIT 2000
    """
)
# Find schemas with pgbus tables that this role may not use. This explains why no pgbus table is visible, because
# PostgreSQL leaves a schema out of the search path if the role lacks USAGE on it.
CLOSED_SCHEMAS = Statement(
    sql="""
    SELECT ours.relnamespace::regnamespace::text AS name
    FROM pg_class AS ours
    WHERE ours.relname = 'pgbus_messages'
      AND NOT has_schema_privilege(ours.relnamespace, 'USAGE')
    ORDER BY name
    LIMIT 20
    """
)
# Find the functions that pgbus needs and this role may not execute.
# Every role may execute these functions unless that privilege was revoked. The trigger function is not included,
# because PostgreSQL checks its privilege only when a trigger is created.
FORBIDDEN_FUNCTIONS = Statement(
    sql="""
    SELECT routine.oid::regprocedure::text AS name
    FROM pg_proc AS routine
    WHERE routine.proname = ANY (%(names)s::name[])
      AND pg_function_is_visible(routine.oid)
      AND NOT has_function_privilege(routine.oid, 'EXECUTE')
    ORDER BY name
    LIMIT 100
    """
)
FORBIDDEN_VIEWS = Statement(
    sql="""
    SELECT wanted.name
    FROM unnest(%(names)s::text[]) AS wanted (name)
    WHERE NOT has_table_privilege(wanted.name, 'SELECT')
    ORDER BY wanted.name
    """
)

# --- objects created by migrations ---

COLUMNS = Statement(
    sql="""
    SELECT ours.relname::text AS table_name,
           attribute.attname::text AS name,
           attribute.atthasdef OR attribute.attidentity <> '' AS has_default
    FROM pg_class AS ours
    JOIN pg_attribute AS attribute ON attribute.attrelid = ours.oid
    WHERE ours.relname = ANY (%(tables)s::text[])
      AND ours.relkind IN ('r', 'p')
      AND pg_table_is_visible(ours.oid)
      AND attribute.attnum > 0
      AND NOT attribute.attisdropped
    ORDER BY ours.relname, attribute.attnum
    LIMIT 5000
    """
)
# List the indexes of the pgbus tables. In `columns`, an index expression appears as an empty string.
INDEXES = Statement(
    sql="""
    SELECT ours.relname::text AS table_name,
           index.relname::text AS name,
           found.indisunique AS is_unique,
           found.indisprimary AS is_primary,
           found.indisvalid AND found.indisready AND found.indislive AS is_usable,
           found.indpred IS NOT NULL AS is_partial,
           ARRAY(
               SELECT coalesce(attribute.attname::text, '')
               FROM unnest(found.indkey::int2[]) WITH ORDINALITY AS key (number, place)
               LEFT JOIN pg_attribute AS attribute
                   ON attribute.attrelid = found.indrelid AND attribute.attnum = key.number
               WHERE key.place <= found.indnkeyatts
               ORDER BY key.place
           ) AS columns
    FROM pg_index AS found
    JOIN pg_class AS index ON index.oid = found.indexrelid
    JOIN pg_class AS ours ON ours.oid = found.indrelid
    WHERE ours.relname LIKE 'pgbus\\_%%'
      AND ours.relkind IN ('r', 'p')
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname, index.relname
    LIMIT 10000
    """
)
CONSTRAINTS = Statement(
    sql="""
    SELECT ours.relname::text AS table_name,
           found.conname::text AS name,
           found.contype::text AS kind,
           found.convalidated AS is_valid,
           ARRAY(
               SELECT attribute.attname::text
               FROM unnest(found.conkey) WITH ORDINALITY AS key (number, place)
               JOIN pg_attribute AS attribute ON attribute.attrelid = found.conrelid AND attribute.attnum = key.number
               ORDER BY key.place
           ) AS columns
    FROM pg_constraint AS found
    JOIN pg_class AS ours ON ours.oid = found.conrelid
    WHERE ours.relname = ANY (%(tables)s::text[])
      AND found.contype IN ('c', 'f', 'p', 'u')
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname, found.conname
    LIMIT 5000
    """
)
ENABLED_TRIGGERS = Statement(
    sql="""
    SELECT tgname FROM pg_trigger WHERE tgrelid = to_regclass(%(table)s::text) AND tgenabled IN ('O', 'A')
    """
)

FUNCTION_EXISTS = Statement(
    sql="""
    SELECT EXISTS (SELECT FROM pg_proc WHERE proname = %(name)s::name AND pg_function_is_visible(oid)) AS is_there
    """
)
APPLIED = Statement(
    sql="""
    SELECT applied.name
    FROM django_migrations AS applied
    WHERE applied.app = 'pgbus'
    ORDER BY applied.name
    LIMIT 1000
    """
)

# --- sequences ----------------------------------------------------------------------------------------

# Read the settings and the last value of the pgbus sequences.
# `last` is 0 for a sequence that was never used, and NULL for one that the role may not read. The privilege is tested
# first because reading without it raises an error before PostgreSQL 18.
SEQUENCES = Statement(
    sql="""
    SELECT ours.relname::text AS name,
           found.seqcache AS cache,
           found.seqincrement AS increment,
           found.seqcycle AS cycles,
           CASE WHEN has_sequence_privilege(ours.oid, 'USAGE, SELECT')
                THEN coalesce(pg_sequence_last_value(ours.oid), 0) END AS last
    FROM pg_sequence AS found
    JOIN pg_class AS ours ON ours.oid = found.seqrelid
    WHERE ours.relname = ANY (%(names)s::text[])
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname
    LIMIT 1000
    """
)
