"""The read-only statements with which `pgbus_doctor` inspects waiting jobs and running workers."""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import PAUSED

# Return a row for each queue that has jobs for a worker, with their number and the queue's pause, if any.
#
# `in_line` and `later` find the queue names in the tables of ready and of delayed jobs. Each is a loose index scan: it jumps
# from one name to the next until that is NULL, and so takes one step per queue however many jobs it has.
# `counted` then counts each queue's ready or running jobs, and its delayed jobs that are due, up to the parameter
# `counted`. Its ORDER BY clauses do not affect the result: they make PostgreSQL read an index and stop at that limit.
# `paused_until` is NULL for a pause that lasts until someone resumes the queue.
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

# List the worker processes whose last heartbeat is newer than their lease. `capacity` is how many jobs one runs at once.
LIVE_WORKERS = Statement(
    sql="""
    SELECT name, version, queues, streams, capacity, listening
    FROM pgbus_workers
    WHERE beat_at > statement_timestamp() - lease
    ORDER BY name
    LIMIT 1000
    """
)
