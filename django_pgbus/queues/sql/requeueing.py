"""Requeue claimed jobs that have no outcome, because their worker gave them back or died."""

from django_pgbus.postgres import Statement

# Requeues jobs whose claim ended without an outcome. Either the worker gave the job back (no attempt is counted), or its
# process died (the job may be marked as a suspect, to be rerun in isolation). `claimed_at` may be NULL if the caller has
# read and locked the row in this transaction.
REQUEUE = Statement(
    sql="""
    WITH mine AS (
        SELECT message.id, held.counted, held.suspect
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(counted)s::boolean[],
                    %(suspects)s::boolean[])
             AS held (id, delivery, claimed_at, counted, suspect) ON held.id = message.id
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.delivery = held.delivery
          AND (held.claimed_at IS NULL OR message.claimed_at = to_timestamp(held.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
          AND NOT message.discard_requested
        ORDER BY message.id
        FOR UPDATE OF message
    )
    UPDATE pgbus_messages AS message
    SET leased_until = NULL,
        delivery = message.delivery + 1,
        attempts = message.attempts - CASE WHEN mine.counted THEN 0 ELSE 1 END,
        errors = CASE
            WHEN NOT mine.counted THEN message.errors
            ELSE jsonb_path_query_array(
                coalesce(message.errors, '[]'::jsonb) || jsonb_build_array(jsonb_build_object(
                    'exception', 'django_pgbus.exceptions.WorkerLost',
                    'traceback', %(lost)s::text,
                    'worker', message.worker,
                    'attempt', message.attempts,
                    'started_at', message.claimed_at,
                    'failed_at', statement_timestamp())),
                '$[last - 9 to last]')
        END,
        suspect = message.suspect OR mine.suspect,
        started = false,
        ready_at = statement_timestamp(),
        position = nextval('pgbus_position')
    FROM mine
    WHERE message.id = ANY (ARRAY[mine.id])
    RETURNING message.id, message.queue, message.priority, message.suspect, message.position,
              message.constraints IS NOT NULL AS constrained, message.event_id
    """,
    locks=("messages",),
    again=("messages",),
)

# Finds the jobs that an exited process still has leased. The worker column is not indexed, because a claim would then
# not be a HOT update. Searching the first jobs of each queue and priority is enough, since workers claim the lowest
# positions first.
HELD_BY = Statement(
    sql="""
    SELECT front.id, front.delivery, (extract(epoch FROM front.claimed_at) * 1000000)::bigint AS claimed_at
    FROM (
        SELECT queue, priority, suspect
        FROM pgbus_levels
        ORDER BY queue, priority, suspect
        LIMIT 1000
    ) AS level
    CROSS JOIN LATERAL (
        SELECT message.id, message.delivery, message.claimed_at, message.worker, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect
        ORDER BY message.position
        LIMIT %(limit)s::int
    ) AS front
    WHERE front.worker = %(worker)s::uuid
      AND front.leased_until IS NOT NULL
    ORDER BY front.id
    """
)

# Requeues the jobs whose expired leases a poll has found, and marks them as suspects, to be rerun in isolation. The
# delivery number is not incremented: the missing lease blocks writes from the old worker until the next claim increments
# it. Normally each job that had started counts an attempt. But if one of a process's started jobs was already a suspect
# from an earlier crash, only that job counts an attempt.
REQUEUE_EXPIRED = Statement(
    sql="""
    WITH expired AS (
        SELECT message.id, message.worker, message.suspect, message.started
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until < statement_timestamp()
          AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval
          AND NOT message.discard_requested
        ORDER BY message.id
        FOR UPDATE OF message SKIP LOCKED
    ), judged AS (
        SELECT expired.id,
               expired.started AND (expired.suspect OR NOT EXISTS (
                   SELECT 1
                   FROM expired AS other
                   WHERE other.worker = expired.worker
                     AND other.suspect
                     AND other.started
               )) AS counted
        FROM expired
    )
    UPDATE pgbus_messages AS message
    SET leased_until = NULL,
        attempts = message.attempts - CASE WHEN judged.counted THEN 0 ELSE 1 END,
        errors = CASE
            WHEN NOT judged.counted THEN message.errors
            ELSE jsonb_path_query_array(
                coalesce(message.errors, '[]'::jsonb) || jsonb_build_array(jsonb_build_object(
                    'exception', 'django_pgbus.exceptions.WorkerLost',
                    'traceback', %(lost)s::text,
                    'worker', message.worker,
                    'attempt', message.attempts,
                    'started_at', message.claimed_at,
                    'failed_at', statement_timestamp())),
                '$[last - 9 to last]')
        END,
        suspect = true,
        started = false,
        ready_at = statement_timestamp(),
        position = nextval('pgbus_position')
    FROM judged
    WHERE message.id = ANY (ARRAY[judged.id])
    RETURNING message.id, message.queue, message.priority, message.suspect, message.position
    """,
    locks=("messages",),
)

# Archives cancelled jobs as discarded when their worker has stopped or crashed, instead of requeueing them. A job whose
# row is locked is skipped, and a later poll finds it once its lease has expired.
DISCARD_MARKED = Statement(
    sql="""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[])
             AS held (id, delivery, claimed_at) ON held.id = message.id
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.discard_requested
          AND (held.claimed_at IS NULL OR message.claimed_at = to_timestamp(held.claimed_at / 1e6))
          AND (message.delivery = held.delivery
               OR (held.delivery IS NULL
                   AND message.leased_until < statement_timestamp()
                   AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval))
        ORDER BY message.id
        FOR UPDATE OF message SKIP LOCKED
    ), gone AS (
        DELETE FROM pgbus_messages AS message
        WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING message.id, message.queue, message.priority, message.task, message.backend, message.payload,
                  message.delivery, message.attempts, message.errors,
                  message.constraints, message.batch_id, message.event_id, message.topic, message.enqueued_at,
                  message.worker, message.claimed_at
    )
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                               constraints, batch_id, event_id, topic, enqueued_at, outcome, note, worker, started_at)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
           event_id, topic, enqueued_at,
           'discarded', '', worker, claimed_at
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery
    """,
    locks=("messages",),
    again=("messages",),
)
