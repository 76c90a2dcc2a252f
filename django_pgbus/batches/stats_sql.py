"""
The read-only statements behind `stats.py`. Each reads a bounded number of rows.

A batch's jobs are found through the (batch_id, id) index of each job table, so other jobs do not slow the search. The
statements use `batch_id BETWEEN x AND x` because only that index can then provide the sort order. With `batch_id = x`, any
index on id could provide it, and a planner with outdated statistics might scan the whole table for a batch whose jobs are
gone.
"""

from django_pgbus.postgres import Statement

# Read the job counts of batches, summing a limited number of `pgbus_batch_counts` rows per batch. The limit is needed
# because enqueuing a million jobs one by one creates a million such rows until a worker merges them. If the limit is
# reached, the results are lower bounds.
PROGRESS = Statement(
    sql="""
    SELECT batch.id,
           batch.total + counted.added AS total,
           batch.succeeded + counted.succeeded AS succeeded,
           batch.failed + counted.failed AS failed,
           counted.rows
    FROM pgbus_batches AS batch
    CROSS JOIN LATERAL (
        SELECT coalesce(sum(first.added), 0)::bigint AS added,
               coalesce(sum(first.succeeded), 0)::bigint AS succeeded,
               coalesce(sum(first.failed), 0)::bigint AS failed,
               count(*) AS rows
        FROM (
            SELECT one.added, one.succeeded, one.failed
            FROM pgbus_batch_counts AS one
            WHERE one.batch_id BETWEEN batch.id AND batch.id
            ORDER BY one.batch_id, one.id
            LIMIT %(each)s::int + 1
        ) AS first
    ) AS counted
    WHERE batch.id = ANY (%(ids)s::bigint[])
    ORDER BY batch.id
    """
)

# Count a batch's jobs in each state, up to a limit. The statement uses a single snapshot, so no job is counted twice. The
# oldest jobs are read first, so the running ones are usually counted even if the limit is reached.
MEMBER_COUNTS = Statement(
    sql="""
    SELECT line.number - line.running AS ready,
           line.running,
           line.number AS in_line,
           (
               SELECT count(*)
               FROM (
                   SELECT delayed.id
                   FROM pgbus_delayed AS delayed
                   WHERE delayed.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
                   ORDER BY delayed.batch_id, delayed.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS delayed,
           (
               SELECT count(*)
               FROM (
                   SELECT blocked.id
                   FROM pgbus_blocked_executions AS blocked
                   WHERE blocked.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
                   ORDER BY blocked.batch_id, blocked.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS parked,
           (
               SELECT count(*)
               FROM (
                   SELECT letter.id
                   FROM pgbus_dead_letters AS letter
                   WHERE letter.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
                   ORDER BY letter.batch_id, letter.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS dead
    FROM (
        SELECT count(*) AS number, count(first.leased_until) AS running
        FROM (
            SELECT message.leased_until
            FROM pgbus_messages AS message
            WHERE message.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
            ORDER BY message.batch_id, message.id
            LIMIT %(limit)s::int + 1
        ) AS first
    ) AS line
    """
)

OUTSTANDING = Statement(
    sql="""
    SELECT member.place, member.id, member.task, member.queue, member.attempts, member.suspect,
           member.discard_requested, member.leased_until, member.worker, member.due_at, member.reason, member.waits_for
    FROM (
        (
            SELECT 'line' AS place, message.id, message.task, message.queue, message.attempts, message.suspect,
                   message.discard_requested, message.leased_until, message.worker, NULL::timestamptz AS due_at,
                   '' AS reason, '' AS waits_for
            FROM pgbus_messages AS message
            WHERE message.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
            ORDER BY message.batch_id, message.id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT 'delayed', delayed.id, delayed.task, delayed.queue, delayed.attempts, false,
                   false, NULL, NULL, delayed.due_at,
                   delayed.reason, ''
            FROM pgbus_delayed AS delayed
            WHERE delayed.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
            ORDER BY delayed.batch_id, delayed.id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT 'parked', blocked.id, blocked.task, blocked.queue, blocked.attempts, blocked.suspect,
                   false, NULL, NULL, blocked.due_at,
                   '', blocked.waits_for
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
            ORDER BY blocked.batch_id, blocked.id
            LIMIT %(most)s::int
        )
    ) AS member
    ORDER BY member.id
    LIMIT %(most)s::int
    """
)

DEAD = Statement(
    sql="""
    SELECT letter.id, letter.task, letter.queue, letter.attempts, letter.reason, letter.died_at
    FROM pgbus_dead_letters AS letter
    WHERE letter.batch_id BETWEEN %(id)s::bigint AND %(id)s::bigint
    ORDER BY letter.batch_id, letter.id
    LIMIT %(most)s::int
    """
)

UNFINISHED = Statement(
    sql="""
    SELECT (
               SELECT count(*)
               FROM (
                   SELECT batch.id
                   FROM pgbus_batches AS batch
                   WHERE batch.finished_at IS NULL
                   ORDER BY batch.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS number,
           (
               SELECT extract(epoch FROM statement_timestamp() - first.created_at)::float8
               FROM pgbus_batches AS first
               WHERE first.finished_at IS NULL
               ORDER BY first.id
               LIMIT 1
           ) AS oldest
    """
)

NEWEST = Statement(
    sql="""
    SELECT batch.id, left(batch.description, 1000) AS description, batch.key, batch.created_at, batch.finished_at
    FROM pgbus_batches AS batch
    WHERE batch.id < %(before)s::bigint
    ORDER BY batch.id DESC
    LIMIT %(most)s::int
    """
)
