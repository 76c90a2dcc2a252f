"""The statements with which `pgbus_doctor` inspects the PostgreSQL server. They change no data."""

from django_pgbus.storage.postgres import Statement

# `number` is the version in the form 180001 for 18.1, and `clock` is the server's time in seconds since 1970.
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

# Read the connection limits of the server, the role and the database, and how many connections count against each.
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

# Send a test notification, to check that a listener gets it. The payload is the JSON array [kind, token], and `backend` is
# the id of the server process that sent it.
NOTIFY = Statement(
    sql="""
    SELECT pg_backend_pid() AS backend,
           pg_notify(%(channel)s::text, json_build_array(%(kind)s::text, %(token)s::text)::text)
    """
)
