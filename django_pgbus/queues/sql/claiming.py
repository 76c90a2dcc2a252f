"""Find and claim ready jobs, and renew, read and lock their leases."""

from django_pgbus.postgres import Statement

# Leases ready jobs to a worker. Locks only the rows that it returns: there is no sort above the inner LIMIT, and the
# outer LIMIT stops the inner scans early. A suspect (a job whose previous worker crashed or stopped responding) starts
# as soon as it is claimed, so it is marked as started here. Its attempt then counts even if it crashes the process
# before the first heartbeat.
CLAIM = Statement(
    sql="""
    UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        delivery = message.delivery + 1,
        attempts = message.attempts + 1,
        started = message.suspect,
        claimed_at = statement_timestamp(),
        worker = %(worker)s::uuid
    WHERE message.ctid = ANY (ARRAY(
        SELECT free.ctid
        FROM unnest(%(queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[], %(floors)s::bigint[])
             AS level (queue, priority, suspect, floor)
        CROSS JOIN LATERAL (
            SELECT candidate.ctid
            FROM pgbus_messages AS candidate
            WHERE candidate.queue = level.queue
              AND candidate.priority = level.priority
              AND candidate.suspect = level.suspect
              AND candidate.position > level.floor
              AND candidate.leased_until IS NULL
            ORDER BY candidate.position
            LIMIT %(limit)s::int
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS free
        LIMIT %(limit)s::int
    ))
    RETURNING message.position, message.id, message.queue, message.priority, message.suspect, message.delivery,
              message.attempts, message.task, message.backend, message.payload::text, message.errors::text,
              (extract(epoch FROM message.enqueued_at) * 1000000)::bigint AS enqueued_at,
              message.constraints::text, message.batch_id, message.event_id, message.topic,
              extract(epoch FROM statement_timestamp() - message.ready_at)::float8 AS waited,
              (SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint) AS claimed_at,
              CASE WHEN message.event_id IS NOT NULL THEN (
                  SELECT concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                                   extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()))
              ) END AS server
    """,
    locks=("messages",),
)

# Everything that a worker process polls for, in one statement. The `kind` column gives the meaning of each row:
# 'snapshot': `id` is this snapshot's xmin, and `number` is the last position that the sequence issued. `position` is a
# transaction id taken after the snapshot, but only if `mark` asks for a checkpoint, so an idle worker uses no ids.
# `queue` identifies the server, and includes the sequence's OID because that changes when a dump is restored.
# 'level': a (queue, priority, suspect flag) combination that is in use. `number` is 1 if its queue is paused.
# 'paused': a paused queue.
# 'due': `number` is the seconds until the queue's next delayed or parked job is due.
# 'rate': `number` is the seconds until jobs that wait for a rate limit must be released.
# 'feature': a job is parked because it requires a feature that a worker lacked.
# 'below', 'above': jobs below or above the position at which claims start to scan (the floor). 'below' covers only
# positions above the base, at or below which no new job can appear (see claimer.py). Both kinds are returned only by a
# rescan.
# 'held': the leased jobs below the base that the worker checks by id.
# For the last three kinds, `number` is 0 for a ready job, 1 for a leased job and 2 for an expired lease.
POLL = Statement(
    sql="""
    SELECT 'snapshot' AS kind,
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()),
                     'pgbus_position'::regclass::oid) AS queue,
           NULL::smallint AS priority,
           NULL::boolean AS suspect,
           pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS id,
           CASE WHEN %(mark)s::boolean THEN pg_current_xact_id()::text::bigint END AS position,
           -- An unused sequence reports last_value 1, although it has not issued 1 yet.
           (SELECT last_value - CASE WHEN is_called THEN 0 ELSE 1 END FROM pgbus_position)::float8 AS number
    UNION ALL
    SELECT 'level', level.queue, level.priority, level.suspect, NULL, NULL,
           CASE WHEN paused_at IS NOT NULL OR paused_until > statement_timestamp() THEN 1 ELSE 0 END
    FROM (
        SELECT queue, priority, suspect
        FROM pgbus_levels
        ORDER BY queue, priority DESC, suspect
        LIMIT 10000
    ) AS level
    LEFT JOIN pgbus_queue_states AS state ON state.queue = level.queue
    UNION ALL
    SELECT 'paused', queue, NULL, NULL, NULL, NULL, NULL
    FROM (
        SELECT queue
        FROM pgbus_queue_states
        WHERE paused_at IS NOT NULL OR paused_until > statement_timestamp()
        ORDER BY queue
        LIMIT 10000
    ) AS stopped
    UNION ALL
    SELECT 'due', mine.queue, NULL, NULL, NULL, NULL,
           extract(epoch FROM due_at - statement_timestamp())::float8
    FROM unnest(%(queues)s::text[]) AS mine (queue)
    CROSS JOIN LATERAL (
        (SELECT due_at FROM pgbus_delayed WHERE queue = mine.queue ORDER BY due_at LIMIT 1)
        UNION ALL
        (SELECT due_at FROM pgbus_blocked_executions WHERE queue = mine.queue AND due_at IS NOT NULL ORDER BY due_at LIMIT 1)
    ) AS soonest
    UNION ALL
    SELECT 'rate', NULL, NULL, NULL, NULL, NULL, extract(epoch FROM wake_at - statement_timestamp())::float8
    FROM (
        SELECT wake_at
        FROM pgbus_rate_limits
        WHERE wake_at IS NOT NULL
        ORDER BY wake_at
        LIMIT 1
    ) AS soonest
    UNION ALL
    SELECT 'feature', NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'feature' ORDER BY key LIMIT 1) AS parked
    UNION ALL
    SELECT 'below', level.queue, level.priority, level.suspect, live.id, live.position,
           CASE
               WHEN live.leased_until IS NULL THEN 0
               WHEN live.leased_until < statement_timestamp()
                    AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval THEN 2
               ELSE 1
           END
    FROM unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)
    CROSS JOIN LATERAL (
        SELECT message.id, message.position, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect
          AND message.position > level.base
          AND message.position <= level.floor
        ORDER BY message.position
        LIMIT 5000
    ) AS live
    UNION ALL
    SELECT 'above', level.queue, level.priority, level.suspect, live.id, live.position,
           CASE WHEN live.leased_until IS NULL THEN 0 WHEN live.expired THEN 2 ELSE 1 END
    FROM unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)
    CROSS JOIN LATERAL (
        SELECT id, position, leased_until, expired
        FROM (
            SELECT id, position, leased_until, place,
                   leased_until < statement_timestamp()
                       AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval AS expired,
                   row_number() OVER (PARTITION BY leased_until IS NULL ORDER BY position) AS nth
            FROM (
                SELECT line.id, line.position, line.leased_until,
                       row_number() OVER (ORDER BY line.position) AS place
                FROM pgbus_messages AS line
                WHERE line.queue = level.queue
                  AND line.priority = level.priority
                  AND line.suspect = level.suspect
                  AND line.position > level.floor
                ORDER BY line.position
                LIMIT 1000
            ) AS message
        ) AS scanned
        -- Return the first ready job, expired leases, and the row at the scan limit (more jobs may follow it).
        WHERE (scanned.leased_until IS NULL AND scanned.nth = 1)
           OR scanned.expired
           OR scanned.place = 1000
    ) AS live
    UNION ALL
    SELECT 'held', queue, priority, suspect, id, position,
           CASE
               WHEN leased_until IS NULL THEN 0
               WHEN leased_until < statement_timestamp()
                    AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval THEN 2
               ELSE 1
           END
    FROM pgbus_messages
    WHERE id = ANY (%(held)s::bigint[])
    """
)

# Renews all leases of one process. An expired lease is never renewed. The exception is the first lease period after
# PostgreSQL starts, during which no lease counts as expired.
RENEW = Statement(
    sql="""
    WITH mine AS (
        SELECT message.id, held.started
        FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(started)s::boolean[])
             AS held (id, delivery, claimed_at, started)
        JOIN pgbus_messages AS message ON message.id = ANY (ARRAY[held.id])
        WHERE (message.delivery, message.claimed_at) = (held.delivery, to_timestamp(held.claimed_at / 1e6))
          AND (message.leased_until > statement_timestamp()
               OR (message.leased_until IS NOT NULL
                   AND statement_timestamp() < pg_postmaster_start_time() + %(lease)s::interval))
        FOR NO KEY UPDATE OF message SKIP LOCKED
    )
    UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        started = message.started OR mine.started
    FROM mine
    WHERE message.id = ANY (ARRAY[mine.id])
    RETURNING message.id, message.discard_requested
    """,
    locks=("messages",),
)

LEASES = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at,
           message.leased_until IS NOT NULL AS leased
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    """
)

# Locks the jobs that the caller still has leased, and returns their indexes in the given arrays. `lock_timeout` is set
# for the rest of the transaction. The CTE runs before the first row is locked, so the timeout applies to this
# statement too.
LOCK_LEASED = Statement(
    sql="""
    WITH timeout_set AS MATERIALIZED (
        SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    )
    SELECT held.nth - 1 AS index
    FROM timeout_set
    CROSS JOIN pgbus_messages AS message
    JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[])
         WITH ORDINALITY AS held (id, delivery, claimed_at, nth) ON held.id = message.id
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND (message.delivery, message.claimed_at) = (held.delivery, to_timestamp(held.claimed_at / 1e6))
      AND message.leased_until IS NOT NULL
    ORDER BY message.id
    FOR UPDATE OF message
    """,
    locks=("messages",),
)

# Locks jobs before their concurrency slot, uniqueness key or claim on an event is revoked. A job whose row is already
# locked is skipped, because its worker is alive or its outcome is being stored.
LOCK_UNLESS_LOCKED = Statement(
    sql="""
    SELECT message.id
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    ORDER BY message.id
    FOR UPDATE SKIP LOCKED
    """,
    locks=("messages",),
)

LEASE_STATES = Statement(
    sql="""
    SELECT message.id, message.delivery, message.started, message.leased_until IS NOT NULL AS leased,
           message.leased_until < statement_timestamp()
               AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval AS lease_expired
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    ORDER BY message.id
    """
)
