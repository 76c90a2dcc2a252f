"""The read-only statements of the health report."""

from django_pgbus.storage.postgres import Statement

# List the tasks of the oldest `rows` jobs in each of three tables: ready or running, delayed, and parked.
# The caller imports each path as a task, an event handler or a stream handler, and tells these apart by `topic`: it is NULL
# for a task, and has a slash only for a stream entry. So a path gets one row for each kind, with a sample topic.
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

# List what can hold locks or keep vacuum from removing dead rows, oldest first. Each part of the union is one `kind`.
#
#   name             a process id, the gid of a prepared transaction, or the name of a replication slot
#   text             a description for the operator
#   seconds          the transaction's age. It is 0 for a replication slot or a standby, which have no start time.
#   holds_snapshot   whether it holds back vacuum
#   behind           by how many transactions it holds back vacuum
#
# Without pg_read_all_stats, a session of another role shows its transaction ids, but its `backend_type`, state and times are
# NULL, and so is `seconds`. It is listed if it has a role and one of the ids, and is assumed to hold a snapshot.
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
