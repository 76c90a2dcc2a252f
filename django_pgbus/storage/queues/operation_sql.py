"""
The statements that cancel jobs, retry dead letters, and pause and resume queues. "Run now" is `insert_sql.RUN_NOW`.

The names follow the tables and permissions: to discard a job is to cancel it, and to redrive a dead letter is to
retry it.

The CTE `locked` locks the jobs' rows in order of id, so that two such statements cannot deadlock. A statement that
archives jobs returns what else must end with each of them (see `EndedJob`).
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    CANCELLED_RULES,
    HAS_COMPENSATIONS,
    HAS_FAILURE_TASK,
    IS_DEBOUNCED,
    IS_LIMITED_EVENT,
    IS_PARENT,
    JOB,
    job,
)

# Archives ready jobs as discarded. A leased job is left to REQUEST_CANCEL, because only its worker can stop it.
DISCARD_READY = Statement(
    sql=f"""
    WITH locked AS (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until IS NULL
        ORDER BY message.id
        FOR UPDATE OF message
    ), deleted AS (
        DELETE FROM pgbus_messages AS message
        WHERE message.id = ANY (ARRAY(SELECT id FROM locked))
        RETURNING {job("message")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM deleted
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_FAILURE_TASK},
              {CANCELLED_RULES},
              {IS_LIMITED_EVENT},
              {IS_PARENT},
              {HAS_COMPENSATIONS}
    """,
    locks=("messages",),
)

# Archives delayed jobs as discarded.
DISCARD_DELAYED = Statement(
    sql=f"""
    WITH locked AS (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (%(ids)s::bigint[])
        ORDER BY delayed.id
        FOR UPDATE OF delayed
    ), deleted AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(SELECT id FROM locked))
        RETURNING {job("delayed")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM deleted
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_FAILURE_TASK},
              {CANCELLED_RULES},
              {IS_LIMITED_EVENT},
              {IS_PARENT},
              {HAS_COMPENSATIONS}
    """,
    locks=("delayed",),
)

# Gives each of these jobs that is leased a cancel request, and returns their ids. A job's worker reads the request, stops
# the run and archives the job.
REQUEST_CANCEL = Statement(
    sql="""
    WITH locked AS (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until IS NOT NULL
        ORDER BY message.id
        FOR NO KEY UPDATE OF message
    )
    UPDATE pgbus_messages AS message
    SET discard_requested = true
    WHERE message.id = ANY (ARRAY(SELECT id FROM locked))
    RETURNING message.id
    """,
    locks=("messages",),
)

# Asks the workers to interrupt running jobs, for `cancel(force=True)`. Run it after REQUEST_CANCEL, in the same
# transaction, which has then locked the rows.
REQUEST_INTERRUPT = Statement(
    sql="""
    UPDATE pgbus_messages AS message
    SET interrupt_requested = true
    WHERE message.id = ANY (%(ids)s::bigint[])
    """,
    locks=("messages",),
)

# Finds which of these jobs have a cancel request, and whether each is also to be interrupted. `delivery` and `claimed_at`
# (in microseconds since 1970) let a worker check that the request is for its own claim of the job.
CANCEL_REQUESTS = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at,
           message.interrupt_requested
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND message.discard_requested
    """
)

# Finds which of these jobs an operator may requeue, and returns the identity of each one's claim. These are the leased
# jobs that have no cancel request.
#
# `seen_at` is when the operator saw the jobs, or NULL for no such check. A job that was claimed later is left out, because
# its run is not the one that the operator has decided about.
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

# Finds which of these jobs are ready, running, delayed or parked. It also finds the debounced calls that are archived
# (`has_ended`), because a later call may have replaced them and still be waiting.
WAITING_OR_RUNNING = Statement(
    sql=f"""
    SELECT id, false AS has_ended, {IS_DEBOUNCED} AS is_debounced FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, false, {IS_DEBOUNCED} FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, false, {IS_DEBOUNCED} FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, true, true FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[]) AND {IS_DEBOUNCED}
    ORDER BY id
    """
)

# Moves dead letters back to their queues, after LOCK_DEAD has locked them. The attempt count restarts at 0, and the error
# history is kept. The delivery number keeps rising, so that a worker with an earlier claim still cannot store an outcome.
# `batch_id` is not copied: the job leaves its batch, which has already counted it as failed.
REDRIVE = Statement(
    sql="""
    WITH locked AS (
        SELECT letter.id
        FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (%(ids)s::bigint[])
        ORDER BY letter.id
        FOR UPDATE OF letter
    ), deleted AS (
        DELETE FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (ARRAY(SELECT id FROM locked))
        RETURNING letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.payload,
                  letter.delivery, letter.errors, letter.constraints, letter.event_id, letter.topic, letter.enqueued_at
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                constraints, event_id, topic, enqueued_at)
    SELECT id, queue, priority, task, backend, payload, delivery + 1, 0, errors, constraints,
           event_id, topic, enqueued_at
    FROM deleted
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

# Replaces the payloads of dead letters that LOCK_DEAD has locked. A retry uses this to remove the jobs' expiry times.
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

# Deletes locked dead letters whose jobs the caller has enqueued again. A job with a limit or a uniqueness rule is retried
# this way instead of by REDRIVE, because it must pass these rules like a new job.
DELETE_DEAD = Statement(
    sql="""
    DELETE FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

HELD_SLOT = Statement(sql="SELECT key FROM pgbus_semaphore_slots WHERE message_id = %(id)s::bigint")

# Archives dead letters as discarded. `holds_slot` is true for one that has kept its concurrency slot, to block the later
# jobs of its key.
DISCARD_DEAD = Statement(
    sql=f"""
    WITH locked AS (
        SELECT letter.id
        FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (%(ids)s::bigint[])
        ORDER BY letter.id
        FOR UPDATE OF letter
    ), deleted AS (
        DELETE FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (ARRAY(SELECT id FROM locked))
        RETURNING {job("letter")}, letter.worker, letter.started_at
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
    SELECT {JOB}, 'discarded', 'It was a dead letter.', worker, started_at
    FROM deleted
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

# Pauses a queue until it is resumed. This replaces a timed pause (`timed_pause_at` and `paused_until`). If the queue is
# already paused without an end time (`paused_at`), it keeps the time and the name of whoever paused it first.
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
#
# The end is either the parameter `until`, or `seconds` from now. `timed_pause_at` is when the pause began, so it stays as
# it is if this only extends a pause that is in effect. `paused_at` is set only for an indefinite pause.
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
