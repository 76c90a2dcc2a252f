"""Statements for jobs that wait for a concurrency slot or a uniqueness key: park, find, promote and discard them."""

from django_pgbus.postgres import Statement

# For each concurrency key, read the waiting job that is next to get a slot, and the number of held slots, without
# locking. Jobs of paused queues are ignored. `due_at` is NULL in all matching rows, and appears in ORDER BY only to
# match the index.
FIND_PROMOTABLE = Statement(
    sql="""
    SELECT wanted.key, best.task, best.constraints::text AS constraints, held.slots,
           EXISTS (SELECT 1 FROM pgbus_semaphores AS semaphore WHERE semaphore.key = wanted.key OFFSET 0) AS created
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT blocked.task, blocked.constraints
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'semaphore'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_queue_states AS state
              WHERE state.queue = blocked.queue
                AND (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp())
          )
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT 1
    ) AS best
    CROSS JOIN LATERAL (
        SELECT count(*) AS slots
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = wanted.key
    ) AS held
    ORDER BY wanted.key
    """
)

# List the distinct keys that due jobs wait for, using a loose index scan. The collation and the condition on the length
# select the index `pgbus_blocked_awaited`.
AWAITED_KEYS = Statement(
    sql="""
    WITH RECURSIVE waited AS (
        (
            SELECT blocked.key, 1 AS nth
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = %(waits_for)s::text
              AND blocked.key COLLATE "C" > %(after)s::text
              AND blocked.due_at IS NULL
              AND length(blocked.key) > 0
            ORDER BY blocked.key COLLATE "C"
            LIMIT 1
        )
        UNION ALL
        SELECT following.key, waited.nth + 1
        FROM waited
        CROSS JOIN LATERAL (
            SELECT blocked.key
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = %(waits_for)s::text
              AND blocked.key COLLATE "C" > waited.key
              AND blocked.due_at IS NULL
              AND length(blocked.key) > 0
            ORDER BY blocked.key COLLATE "C"
            LIMIT 1
        ) AS following
        WHERE waited.nth < %(limit)s::int
    )
    SELECT waited.key
    FROM waited
    ORDER BY waited.key COLLATE "C"
    LIMIT %(limit)s::int
    """
)

# Count the waiting jobs that get a slot before a newly enqueued job. Counting stops at the key's limit.
PARKED_BEFORE = Statement(
    sql="""
    SELECT wanted.key, count(parked.id) AS parked
    FROM unnest(%(keys)s::text[], %(limits)s::int[]) AS wanted (key, most)
    CROSS JOIN LATERAL (
        SELECT blocked.id
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'semaphore'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT wanted.most
    ) AS parked
    GROUP BY wanted.key
    """
)

# Lock the waiting jobs that are next to get a slot of each concurrency key, and read the slot numbers in use. Run this
# after locking the semaphores, so that the statement's snapshot includes every slot that was assigned before the lock.
CANDIDATES = Statement(
    sql="""
    SELECT wanted.key, held.ordinals, best.id, best.priority, best.task, best.constraints::text AS constraints
    FROM unnest(%(keys)s::text[], %(limits)s::int[]) AS wanted (key, most)
    CROSS JOIN LATERAL (
        SELECT coalesce(array_agg(slot.ordinal), '{}') AS ordinals
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = wanted.key
    ) AS held
    CROSS JOIN LATERAL (
        SELECT blocked.id, blocked.task, blocked.constraints, blocked.priority
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'semaphore'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_queue_states AS state
              WHERE state.queue = blocked.queue
                AND (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp())
          )
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT greatest(0, least(%(at_once)s::int, wanted.most - cardinality(held.ordinals)))
        FOR UPDATE OF blocked SKIP LOCKED
    ) AS best
    """,
    locks=("blocked_executions",),
)

# Move jobs that waited for a slot or a uniqueness key to the messages table, and create a slot for each job that is
# given a slot number. `constraints` replaces the stored constraints of a job whose task no longer declares a limit.
PROMOTE = Statement(
    sql="""
    WITH gone AS (
        DELETE FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (%(ids)s::bigint[])
        RETURNING blocked.id, blocked.queue, blocked.priority, blocked.task, blocked.backend, blocked.payload,
                  blocked.delivery, blocked.attempts, blocked.errors, blocked.batch_id,
                  blocked.event_id, blocked.topic, blocked.enqueued_at, blocked.suspect, blocked.key,
                  blocked.constraints, array_position(%(ids)s::bigint[], blocked.id) AS nth
    ), slot AS (
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration)
        SELECT id, key, (%(ordinals)s::int[])[nth], (%(durations)s::float8[])[nth]
        FROM gone
        WHERE (%(ordinals)s::int[])[nth] IS NOT NULL
        ON CONFLICT DO NOTHING -- above READ COMMITTED, a conflict then raises a serialization failure (40001)
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints,
                                batch_id, event_id, topic, enqueued_at, suspect)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors,
           coalesce((%(constraints)s::text[])[nth]::json, constraints), batch_id, event_id, topic, enqueued_at, suspect
    FROM gone
    ORDER BY nth
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("blocked_executions",),
)

# Move claimed jobs to `pgbus_blocked_executions`, to wait for a slot or a uniqueness key. No attempt is counted. A job
# is archived as discarded instead if an operator asked to discard it, or if `dropped` gives a reason to drop it.
PARK = Statement(
    sql="""
    WITH mine AS (
        SELECT message.id, held.waits_for, held.key, held.semaphore, held.due_in, held.raised, held.dropped,
               held.deadline
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(waits_for)s::text[],
                    %(keys)s::text[], %(semaphores)s::text[], %(due_in)s::float8[], %(raised)s::int[],
                    %(dropped)s::text[], %(deadlines)s::float8[])
             AS held (id, delivery, claimed_at, waits_for, key, semaphore, due_in, raised, dropped, deadline)
             ON held.id = message.id
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND (message.delivery, message.claimed_at) = (held.delivery, to_timestamp(held.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
        ORDER BY message.id
        FOR UPDATE OF message
    ), gone AS (
        DELETE FROM pgbus_messages AS message
        USING mine
        WHERE message.id = ANY (ARRAY[mine.id])
        RETURNING message.id, message.queue, message.priority, message.task, message.backend, message.payload,
                  message.delivery, message.attempts - 1 AS attempts, message.errors, message.constraints,
                  message.batch_id, message.event_id, message.topic,
                  message.enqueued_at, message.suspect, message.worker, message.claimed_at,
                  message.discard_requested OR mine.dropped <> '' AS discarded,
                  mine.waits_for, mine.key, mine.semaphore, mine.due_in, mine.raised, mine.dropped, mine.deadline
    ), parked AS (
        INSERT INTO pgbus_blocked_executions (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                              constraints, batch_id,
                                              event_id, topic, enqueued_at, suspect, waits_for, key, semaphore, due_at,
                                              deadline)
        SELECT id, queue, priority, task, backend, payload, delivery + raised, attempts, errors, constraints,
               batch_id, event_id, topic, enqueued_at, suspect AND due_in IS NULL, waits_for, key, semaphore,
               statement_timestamp() + make_interval(secs => due_in), deadline
        FROM gone
        WHERE NOT discarded
    ), settled AS (
        INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                   constraints, batch_id, event_id, topic, enqueued_at, outcome, note, worker,
                                   started_at)
        SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
               event_id, topic, enqueued_at,
               'discarded', dropped, worker, claimed_at
        FROM gone
        WHERE discarded
    )
    SELECT id, discarded, batch_id
    FROM gone
    """,
    locks=("messages",),
    again=("messages",),
)

# Mark waiting jobs as due once their scheduled time has passed, so that they can get a slot or a uniqueness key. Their
# waiting time is measured from the scheduled time. Only the returned rows are locked.
MAKE_DUE = Statement(
    sql="""
    WITH due AS (
        SELECT candidate.id
        FROM unnest(%(queues)s::text[]) AS mine (queue)
        CROSS JOIN LATERAL (
            SELECT waiting.id
            FROM pgbus_blocked_executions AS waiting
            WHERE waiting.queue = mine.queue
              AND waiting.due_at <= statement_timestamp()
            ORDER BY waiting.due_at
            LIMIT %(limit)s::int
            FOR UPDATE SKIP LOCKED
        ) AS candidate
        LIMIT %(limit)s::int
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET due_at = NULL,
        parked_at = blocked.due_at
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM due))
    RETURNING blocked.waits_for, blocked.key
    """,
    locks=("blocked_executions",),
)

# Mark jobs that wait for a slot or a uniqueness key as due ahead of their scheduled time, at an operator's request.
MAKE_DUE_NOW = Statement(
    sql="""
    WITH mine AS (
        SELECT waiting.id
        FROM pgbus_blocked_executions AS waiting
        WHERE waiting.id = ANY (%(ids)s::bigint[])
          AND waiting.due_at IS NOT NULL
        ORDER BY waiting.id
        FOR UPDATE OF waiting
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET due_at = NULL,
        parked_at = statement_timestamp()
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM mine))
    RETURNING blocked.id, blocked.waits_for, blocked.key
    """,
    locks=("blocked_executions",),
)

FIND_DUE_QUEUES = Statement(
    sql="""
    WITH RECURSIVE used AS (
        (
            SELECT queue
            FROM pgbus_blocked_executions
            WHERE due_at IS NOT NULL
            ORDER BY queue
            LIMIT 1
        )
        UNION ALL
        SELECT following.queue
        FROM used
        CROSS JOIN LATERAL (
            SELECT blocked.queue
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.queue > used.queue
              AND blocked.due_at IS NOT NULL
            ORDER BY blocked.queue
            LIMIT 1
        ) AS following
    )
    SELECT queue
    FROM used
    LIMIT 10000
    """
)

HAS_WAITERS = Statement(
    sql="""
    SELECT wanted.key
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    WHERE EXISTS (
        SELECT 1
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'key'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
        OFFSET 0
    )
    ORDER BY wanted.key
    """
)

# Lock the next waiting job for each uniqueness key. The same transaction then either moves the job to its queue or makes
# it wait for a concurrency slot.
NEXT_FOR_KEY = Statement(
    sql="""
    SELECT wanted.key, best.id, best.semaphore
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT blocked.id, blocked.semaphore
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'key'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_queue_states AS state
              WHERE state.queue = blocked.queue
                AND (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp())
          )
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT 1
        FOR UPDATE OF blocked SKIP LOCKED
    ) AS best
    ORDER BY best.id
    """,
    locks=("blocked_executions",),
)

POINT_TO_SEMAPHORE = Statement(
    sql="""
    UPDATE pgbus_blocked_executions AS blocked
    SET waits_for = 'semaphore',
        key = blocked.semaphore
    WHERE blocked.id = ANY (%(ids)s::bigint[])
      AND blocked.semaphore IS NOT NULL
    """,
    locks=("blocked_executions",),
)

# Lock the jobs that wait for one concurrency or uniqueness key, so that an operator can discard them. `up_to` and
# `seen_at` exclude jobs that began to wait after the operator saw the confirmation page.
PARKED_OF_KEY = Statement(
    sql="""
    SELECT blocked.id
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.waits_for = %(waits_for)s::text
      AND blocked.key = %(key)s::text
      AND blocked.id <= %(up_to)s::bigint
      AND (%(seen_at)s::timestamptz IS NULL OR blocked.parked_at <= %(seen_at)s::timestamptz)
    ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

DISCARD = Statement(
    sql="""
    WITH mine AS (
        SELECT blocked.id
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (%(ids)s::bigint[])
        ORDER BY blocked.id
        FOR UPDATE OF blocked
    ), gone AS (
        DELETE FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING blocked.id, blocked.queue, blocked.priority, blocked.task, blocked.backend, blocked.payload,
                  blocked.delivery, blocked.attempts, blocked.errors, blocked.constraints, blocked.batch_id,
                  blocked.event_id, blocked.topic, blocked.enqueued_at
    )
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints,
                               batch_id, event_id, topic, enqueued_at, outcome)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
           event_id, topic, enqueued_at, 'discarded'
    FROM gone
    RETURNING id, batch_id,
              EXISTS (
                  SELECT FROM pgbus_steps AS step WHERE step.job_id = pgbus_archive.id AND step.batch_id IS NOT NULL
              ) AS is_parent
    """,
    locks=("blocked_executions",),
)

# Two queries for a WITH RECURSIVE clause. Together they tell whether any parked job is due, without reading the others.
FIRST_PARKED_JOBS = """scheduled AS ( -- the first scheduled parked job of each queue, by a loose index scan
        (SELECT queue, due_at FROM pgbus_blocked_executions WHERE due_at IS NOT NULL ORDER BY queue, due_at LIMIT 1)
        UNION ALL
        SELECT following.queue, following.due_at
        FROM scheduled
        CROSS JOIN LATERAL (
            SELECT blocked.queue, blocked.due_at
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.queue > scheduled.queue
              AND blocked.due_at IS NOT NULL
            ORDER BY blocked.queue, blocked.due_at
            LIMIT 1
        ) AS following
    ), awaited AS ( -- the first entry of the index pgbus_blocked_awaited
        SELECT key
        FROM pgbus_blocked_executions
        WHERE due_at IS NULL
          AND length(key) > 0
        ORDER BY waits_for, key COLLATE "C"
        LIMIT 1
    )"""
