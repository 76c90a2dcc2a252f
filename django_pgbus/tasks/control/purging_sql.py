"""The read-only statements behind `purging.py`."""

from django_pgbus.postgres import Statement

# Counts the jobs of one queue. Parked jobs have no index on their queue, so only the first rows of that table are read.
CONTENTS = Statement(
    sql="""
    WITH queued AS (
        SELECT count(*) AS number, count(message.leased_until) AS running
        FROM (
            SELECT leased_until
            FROM pgbus_messages
            WHERE queue = %(queue)s::text
            ORDER BY priority, suspect, position
            LIMIT %(limit)s::int + 1
        ) AS message
    ), delayed AS (
        SELECT count(*) AS number
        FROM (
            SELECT due_at
            FROM pgbus_delayed
            WHERE queue = %(queue)s::text
            ORDER BY due_at
            LIMIT %(limit)s::int + 1
        ) AS job
    ), parked AS (
        SELECT count(*) AS scanned, count(*) FILTER (WHERE job.queue = %(queue)s::text) AS number
        FROM (
            SELECT queue
            FROM pgbus_blocked_executions
            LIMIT %(limit)s::int + 1
        ) AS job
    )
    SELECT statement_timestamp() AS now, queued.number AS queued, queued.running, delayed.number AS delayed,
           parked.number AS parked, parked.scanned AS parked_scanned
    FROM queued, delayed, parked
    """
)

# Finds the next jobs that were ready or delayed at `seen_at`. Both tables are read in one snapshot and in id order, so a
# job that moves between them is found exactly once.
#
# A job that became ready after `seen_at` is included only if it came from `pgbus_delayed`. That rules out a job with
# constraints (it may have been parked), one with `claimed_at` (it was running) and one with errors but no attempts (it was
# a dead letter). A job that has failed since `seen_at` may have been running then, so it is not included either.
NEXT_JOBS = Statement(
    sql="""
    (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.queue = %(queue)s::text
          AND message.id > %(after)s::bigint
          AND message.enqueued_at <= %(seen_at)s::timestamptz
          AND message.leased_until IS NULL
          AND (message.ready_at <= %(seen_at)s::timestamptz
               OR (message.constraints IS NULL
                   AND message.claimed_at IS NULL
                   AND (message.attempts > 0 OR message.errors IS NULL)
                   AND ((message.errors -> -1 ->> 'failed_at')::timestamptz > %(seen_at)s::timestamptz) IS NOT TRUE))
        ORDER BY message.id
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.queue = %(queue)s::text
          AND delayed.id > %(after)s::bigint
          AND delayed.enqueued_at <= %(seen_at)s::timestamptz
          AND ((delayed.errors -> -1 ->> 'failed_at')::timestamptz > %(seen_at)s::timestamptz) IS NOT TRUE
        ORDER BY delayed.id
        LIMIT %(limit)s::int
    )
    ORDER BY id
    LIMIT %(limit)s::int
    """
)
