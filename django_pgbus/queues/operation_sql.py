"""The statements of an operator's actions: discard, redrive, pause and resume. "Run now" is `insert_sql.RUN_NOW`."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import HAS_COMPENSATIONS, HAS_FAILURE_TASK, IS_PARENT, JOB, job

# Archives ready jobs as discarded.
# `is_parent`, here and below, is true for a workflow that has enqueued child jobs, which must be cancelled too.
DISCARD_READY = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until IS NULL
        ORDER BY message.id
        FOR UPDATE OF message
    ), gone AS (
        DELETE FROM pgbus_messages AS message
        WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("message")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_FAILURE_TASK},
              {IS_PARENT},
              {HAS_COMPENSATIONS}
    """,
    locks=("messages",),
)

# Archives delayed jobs as discarded.
DISCARD_DELAYED = Statement(
    sql=f"""
    WITH mine AS (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (%(ids)s::bigint[])
        ORDER BY delayed.id
        FOR UPDATE OF delayed
    ), gone AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("delayed")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_FAILURE_TASK},
              {IS_PARENT},
              {HAS_COMPENSATIONS}
    """,
    locks=("delayed",),
)

# Asks the workers of leased jobs to discard them.
MARK_DISCARD = Statement(
    sql="""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until IS NOT NULL
        ORDER BY message.id
        FOR NO KEY UPDATE OF message
    )
    UPDATE pgbus_messages AS message
    SET discard_requested = true
    WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
    RETURNING message.id
    """,
    locks=("messages",),
)

# Marks running jobs to be interrupted. Run it after MARK_DISCARD in the same transaction, which has already locked the
# rows.
MARK_INTERRUPT = Statement(
    sql="""
    UPDATE pgbus_messages AS message
    SET interrupt_requested = true
    WHERE message.id = ANY (%(ids)s::bigint[])
    """,
    locks=("messages",),
)

# Finds which of these jobs have a discard request, and whether each is also to be interrupted.
DISCARD_REQUESTS = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at,
           message.interrupt_requested
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND message.discard_requested
    """
)

# Finds which of these jobs are leased, except those claimed after the operator saw them (`seen_at`) and those that have
# a discard request.
RUNNING_AS_SEEN = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND message.leased_until IS NOT NULL
      AND NOT message.discard_requested
      AND (%(seen_at)s::timestamptz IS NULL OR message.claimed_at <= %(seen_at)s::timestamptz)
    ORDER BY message.id
    """
)

# Finds which of these jobs are ready, running, delayed or parked.
WAITING_OR_RUNNING = Statement(
    sql="""
    SELECT id FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
    ORDER BY id
    """
)

# Requeues dead letters. The delivery number keeps rising, the attempt count restarts at 0, and the error history is
# kept. The job leaves its batch, which has already counted it as failed.
REDRIVE = Statement(
    sql="""
    WITH mine AS (
        SELECT letter.id
        FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (%(ids)s::bigint[])
        ORDER BY letter.id
        FOR UPDATE OF letter
    ), gone AS (
        DELETE FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.payload,
                  letter.delivery, letter.errors, letter.constraints, letter.event_id, letter.topic, letter.enqueued_at
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                constraints, event_id, topic, enqueued_at)
    SELECT id, queue, priority, task, backend, payload, delivery + 1, 0, errors, constraints,
           event_id, topic, enqueued_at
    FROM gone
    ORDER BY id
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

# Locks dead letters, and returns what is needed to enqueue them again.
LOCK_DEAD = Statement(
    sql="""
    SELECT letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.payload::text AS payload,
           letter.delivery, letter.errors::text AS errors, letter.constraints::text AS constraints, letter.enqueued_at,
           letter.batch_id, letter.event_id, letter.topic
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = ANY (%(ids)s::bigint[])
    ORDER BY letter.id
    FOR UPDATE OF letter
    """,
    locks=("dead_letters",),
)

# Replaces the payloads of dead letters that LOCK_DEAD has locked.
REWRITE_DEAD = Statement(
    sql="""
    UPDATE pgbus_dead_letters AS letter
    SET payload = rewritten.payload::json
    FROM unnest(%(ids)s::bigint[], %(payloads)s::text[]) AS rewritten (id, payload)
    WHERE letter.id = ANY (ARRAY[rewritten.id])
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

# Deletes locked dead letters whose jobs the caller has enqueued again.
DELETE_DEAD = Statement(
    sql="""
    DELETE FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

# Archives dead letters as discarded. `holds_slot` is true for one that still has a concurrency slot.
DISCARD_DEAD = Statement(
    sql=f"""
    WITH mine AS (
        SELECT letter.id
        FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (%(ids)s::bigint[])
        ORDER BY letter.id
        FOR UPDATE OF letter
    ), gone AS (
        DELETE FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("letter")}, letter.worker, letter.started_at
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
    SELECT {JOB}, 'discarded', 'It was a dead letter.', worker, started_at
    FROM gone
    RETURNING id,
              {IS_PARENT},
              EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = pgbus_archive.id OFFSET 0) AS holds_slot,
              {HAS_COMPENSATIONS}
    """,
    locks=("dead_letters",),
)

# Locks a queue's row, through an update that changes nothing. A queue that was never paused has no row to lock, so the
# statement creates one.
LOCK_QUEUE_STATE = Statement(
    sql="""
    INSERT INTO pgbus_queue_states AS state (queue, paused_by)
    VALUES (%(queue)s::text, '')
    ON CONFLICT (queue) DO UPDATE SET paused_by = state.paused_by
    """,
    locks=("queue_states",),
)

# Pauses a queue until it is resumed. This replaces a timed pause.
PAUSE = Statement(
    sql="""
    INSERT INTO pgbus_queue_states AS state (queue, paused_at, paused_by)
    VALUES (%(queue)s::text, statement_timestamp(), %(by)s::text)
    ON CONFLICT (queue) DO UPDATE
    SET paused_at = coalesce(state.paused_at, excluded.paused_at),
        paused_by = CASE WHEN state.paused_at IS NULL THEN excluded.paused_by ELSE state.paused_by END,
        timed_pause_at = NULL,
        paused_until = NULL
    """,
    locks=("queue_states",),
)

# Pauses a queue until a given time, and returns that time. Returns no row, and changes nothing, if the time has passed,
# or if the queue has an indefinite pause or a timed one that lasts longer. Nothing is written when the pause ends: every
# reader compares `paused_until` with the clock.
PAUSE_UNTIL = Statement(
    sql="""
    INSERT INTO pgbus_queue_states AS state (queue, timed_pause_at, paused_until, paused_by)
    SELECT %(queue)s::text, statement_timestamp(), asked.until, %(by)s::text
    FROM (
        SELECT coalesce(%(until)s::timestamptz, statement_timestamp() + make_interval(secs => %(seconds)s::float8))
    ) AS asked (until)
    WHERE asked.until > statement_timestamp()
    ON CONFLICT (queue) DO UPDATE
    SET timed_pause_at = CASE
            WHEN state.paused_until > statement_timestamp() THEN state.timed_pause_at
            ELSE excluded.timed_pause_at
        END,
        paused_until = excluded.paused_until,
        paused_by = excluded.paused_by
    WHERE state.paused_at IS NULL
      AND (state.paused_until IS NULL OR state.paused_until < excluded.paused_until)
    RETURNING paused_until
    """,
    locks=("queue_states",),
)

# Ends a queue's pause, timed or not. Updates no row if the queue is not paused.
RESUME = Statement(
    sql="""
    UPDATE pgbus_queue_states
    SET paused_at = NULL,
        timed_pause_at = NULL,
        paused_until = NULL,
        paused_by = ''
    WHERE queue = %(queue)s::text
      AND (paused_at IS NOT NULL OR paused_until > statement_timestamp())
    """,
    locks=("queue_states",),
)
