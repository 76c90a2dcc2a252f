"""The statements of workflows: steps, children, messages and chains."""

from django_pgbus.postgres import Statement

# --- The SQL that stores, reads and purges the steps of workflows -------------------------------------------

LOAD = Statement(
    sql="""
    SELECT name, kind, number, state, value, key, batch_id, due_at, atomic, delivery, started_at, finished_at,
           extract(epoch FROM due_at - statement_timestamp())::float8 AS due_in
    FROM pgbus_steps
    WHERE job_id = %(job)s::bigint
      AND (%(name)s::text IS NULL OR name = %(name)s::text)
    """
)

# Stores a step if the run still holds its job. Returns no row if it does not, and a NULL `number` if the step had
# already finished.
#
# FOR KEY SHARE blocks what could start another run: a requeue (FOR UPDATE) and a move to another table (DELETE). It does
# not block the heartbeat or a cancel request (FOR NO KEY UPDATE), so a tight loop of steps delays neither.
STORE = Statement(
    sql="""
    WITH job AS MATERIALIZED (
        SELECT id, discard_requested
        FROM pgbus_messages
        WHERE id = %(job)s::bigint
          AND (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
          AND leased_until IS NOT NULL
        FOR KEY SHARE
    ), stored AS (
        INSERT INTO pgbus_steps AS step (job_id, name, kind, number, state, value, key, batch_id, due_at, atomic,
                                         delivery, started_at, finished_at)
        SELECT job.id, %(name)s::text, %(kind)s::text, %(number)s::int, %(state)s::text, %(value)s::text, %(key)s::text,
               %(batch)s::bigint,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + make_interval(secs => %(due_in)s::float8)),
               %(atomic)s::boolean, %(delivery)s::int,
               statement_timestamp() - make_interval(secs => %(ran_for)s::float8),
               CASE WHEN %(state)s::text <> 'waiting' THEN statement_timestamp() END
        FROM job
        ON CONFLICT (job_id, name) DO UPDATE
        SET state = excluded.state,
            value = excluded.value,
            key = coalesce(excluded.key, step.key),
            batch_id = coalesce(excluded.batch_id, step.batch_id),
            due_at = coalesce(step.due_at, excluded.due_at),
            delivery = excluded.delivery,
            finished_at = excluded.finished_at
        WHERE step.state IN ('waiting', 'failed')
        RETURNING number, key, batch_id, due_at, started_at, finished_at
    )
    SELECT job.discard_requested, stored.number, stored.key, stored.batch_id, stored.due_at, stored.started_at,
           stored.finished_at, extract(epoch FROM stored.due_at - statement_timestamp())::float8 AS due_in
    FROM job
    LEFT JOIN stored ON true
    """,
    locks=("messages", "steps"),
    again=("messages",),
)

# The usual case of STORE, with the same fence: a new, finished step of a job that was not cancelled. In every other case
# it stores nothing and returns no row. PostgreSQL plans each call, and planning STORE takes longer than running it.
STORE_NEW = Statement(
    sql="""
    INSERT INTO pgbus_steps (job_id, name, kind, number, state, value, atomic, delivery, started_at, finished_at)
    SELECT id, %(name)s::text, 'step', %(number)s::int, 'done', %(value)s::text, %(atomic)s::boolean, delivery,
           statement_timestamp() - %(ran_for)s::interval, statement_timestamp()
    FROM pgbus_messages
    WHERE id = %(job)s::bigint
      AND (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
      AND leased_until IS NOT NULL
      AND NOT discard_requested
    FOR KEY SHARE
    ON CONFLICT DO NOTHING
    RETURNING started_at, finished_at
    """,
    locks=("messages",),
    again=("messages",),
)

# Locks the job's row as STORE does, for a transaction that locks other rows before it stores its step.
FENCE = Statement(
    sql="""
    SELECT discard_requested
    FROM pgbus_messages
    WHERE id = %(job)s::bigint
      AND (delivery, claimed_at) = (%(delivery)s::int, to_timestamp(%(claimed_at)s::float8 / 1e6))
      AND leased_until IS NOT NULL
    FOR KEY SHARE
    """,
    locks=("messages",),
)

PURGE = Statement(
    sql="""
    WITH waits AS (
        DELETE FROM pgbus_workflow_waits
        WHERE job_id = ANY (ARRAY(
            SELECT job_id FROM pgbus_workflow_waits WHERE job_id = ANY (%(jobs)s::bigint[]) FOR UPDATE SKIP LOCKED
        ))
    )
    DELETE FROM pgbus_steps
    WHERE ctid = ANY (ARRAY(
        SELECT ctid
        FROM pgbus_steps
        WHERE job_id = ANY (%(jobs)s::bigint[])
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("steps", "workflow_waits"),
)

# Lists the next jobs that have steps, with one index lookup per job however many steps it has. A job moves between
# tables in one transaction, so one snapshot always finds it.
JOBS_WITH_STEPS = Statement(
    sql="""
    WITH RECURSIVE job (id, nth) AS (
        SELECT %(after)s::bigint, 0
        UNION ALL
        SELECT (SELECT job_id FROM pgbus_steps WHERE job_id > job.id ORDER BY job_id LIMIT 1), job.nth + 1
        FROM job
        WHERE job.id IS NOT NULL
          AND job.nth < %(limit)s::int
    )
    SELECT job.id,
           coalesce(
               (SELECT true FROM pgbus_archive WHERE id = job.id),
               (SELECT true FROM pgbus_delayed WHERE id = job.id),
               (SELECT true FROM pgbus_messages WHERE id = job.id),
               (SELECT true FROM pgbus_blocked_executions WHERE id = job.id),
               (SELECT true FROM pgbus_dead_letters WHERE id = job.id),
               false
           ) AS is_stored
    FROM job
    WHERE job.id IS NOT NULL
      AND job.nth > 0
    """
)


# --- The SQL that finds the child jobs of `gather()` --------------------------------------------------------
# A step that has not stored its results has the value {"children": [ids], ...}. The ids are needed besides the batch,
# because a redriven job leaves its batch. `batches/sql.py` explains why batch ids are compared with BETWEEN.

# Run this last in the transaction that enqueues children. Unlike the fence's lock, FOR SHARE conflicts with a cancel
# request. So either this statement sees the request, or the request waits and then finds the children.
LOCK_PARENT = Statement(
    sql="""
    SELECT discard_requested
    FROM pgbus_messages
    WHERE id = %(job)s::bigint
    FOR SHARE
    """,
    locks=("messages",),
    again=("messages",),
)

# Reads the states of the given jobs and of the batch's other failed members, in one snapshot.
STATES = Statement(
    sql="""
    WITH wanted AS (
        SELECT unnest(%(ids)s::bigint[]) AS id
        UNION
        (
            SELECT id FROM pgbus_dead_letters WHERE batch_id BETWEEN %(batch)s::bigint AND %(batch)s::bigint
            UNION ALL
            SELECT id
            FROM pgbus_archive
            WHERE batch_id BETWEEN %(batch)s::bigint AND %(batch)s::bigint
              AND outcome = 'discarded'
            LIMIT %(limit)s::int
        )
    )
    SELECT wanted.id, coalesce(job.state, 'missing') AS state, job.task, job.error, coalesce(job.size, 0) AS size
    FROM wanted
    LEFT JOIN LATERAL (
        SELECT CASE WHEN outcome = 'succeeded' THEN outcome WHEN note = 'expired' THEN note ELSE 'cancelled' END,
               task, errors -> -1 ->> 'exception', octet_length(result::text)
        FROM pgbus_archive
        WHERE id = wanted.id
        UNION ALL
        SELECT 'dead', task, errors -> -1 ->> 'exception', 0 FROM pgbus_dead_letters WHERE id = wanted.id
        UNION ALL
        SELECT 'pending', task, NULL, 0 FROM pgbus_messages WHERE id = wanted.id
        UNION ALL
        SELECT 'pending', task, NULL, 0 FROM pgbus_delayed WHERE id = wanted.id
        UNION ALL
        SELECT 'pending', task, NULL, 0 FROM pgbus_blocked_executions WHERE id = wanted.id
        LIMIT 1
    ) AS job (state, task, error, size) ON true
    ORDER BY wanted.id
    """
)

RESULTS = Statement(
    sql="""
    SELECT id, result::text || coalesce(chr(10) || result_types::text, '') AS result
    FROM pgbus_archive
    WHERE id = ANY (%(ids)s::bigint[])
      AND outcome = 'succeeded'
    """
)

# Finds the children that these jobs have not collected, and the unfinished jobs that the children added to their batch.
OF_PARENTS = Statement(
    sql="""
    SELECT DISTINCT child.id
    FROM pgbus_steps AS step
    CROSS JOIN LATERAL (
        SELECT json_array_elements_text(step.value::json -> 'children')::bigint
        UNION ALL
        SELECT id FROM pgbus_messages WHERE batch_id BETWEEN step.batch_id AND step.batch_id
        UNION ALL
        SELECT id FROM pgbus_delayed WHERE batch_id BETWEEN step.batch_id AND step.batch_id
        UNION ALL
        SELECT id FROM pgbus_blocked_executions WHERE batch_id BETWEEN step.batch_id AND step.batch_id
    ) AS child (id)
    WHERE step.job_id = ANY (%(parents)s::bigint[])
      AND step.batch_id IS NOT NULL
      AND step.state <> 'done'
    ORDER BY child.id
    """
)

DISCARDED_PARENTS = Statement(
    sql="""
    SELECT DISTINCT step.job_id
    FROM pgbus_steps AS step
    WHERE step.batch_id = ANY (%(batches)s::bigint[])
      AND (SELECT outcome FROM pgbus_archive WHERE id = step.job_id) = 'discarded'
    ORDER BY step.job_id
    """
)


# --- Statements for workflow messages, and for the waits of the jobs that expect them -----------------------
# A key is matched with `BETWEEN key AND key` and named in ORDER BY. With `=`, the planner may read the table in id order
# and filter it, if its statistics say that one key is very common.

POST = Statement(
    sql="""
    INSERT INTO pgbus_workflow_messages (key, value, sent_at, expires_at)
    VALUES (%(key)s::text, %(value)s::text, statement_timestamp(),
            coalesce(%(at)s::timestamptz, statement_timestamp() + make_interval(secs => %(seconds)s::float8)))
    """
)

# Delete the oldest message of a key and return its value. This waits for a locked message instead of skipping it: the
# other receiver may roll back, or the sweep may only be marking the message, and a skip would break the order.
TAKE = Statement(
    sql="""
    DELETE FROM pgbus_workflow_messages AS message
    WHERE message.id = (
        SELECT oldest.id
        FROM pgbus_workflow_messages AS oldest
        WHERE oldest.key BETWEEN %(key)s::text AND %(key)s::text
          AND oldest.expires_at > statement_timestamp()
        ORDER BY oldest.key, oldest.id
        LIMIT 1
        FOR UPDATE
    )
    RETURNING message.value
    """,
    locks=("workflow_messages",),
)

CLEAR = Statement(
    sql="""
    DELETE FROM pgbus_workflow_messages AS message
    WHERE message.id = ANY (ARRAY(
        SELECT unread.id
        FROM pgbus_workflow_messages AS unread
        WHERE unread.key BETWEEN %(key)s::text AND %(key)s::text
        ORDER BY unread.key, unread.id
        FOR UPDATE
    ))
    """,
    locks=("workflow_messages",),
)

KEYS_WITH_MESSAGES = Statement(
    sql="""
    SELECT wanted.key
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT message.id
        FROM pgbus_workflow_messages AS message
        WHERE message.key BETWEEN wanted.key AND wanted.key
          AND message.expires_at > statement_timestamp()
        ORDER BY message.key, message.id
        LIMIT 1
    ) AS oldest
    """
)

PURGE_EXPIRED = Statement(
    sql="""
    DELETE FROM pgbus_workflow_messages AS message
    WHERE message.id = ANY (ARRAY(
        SELECT expired.id
        FROM pgbus_workflow_messages AS expired
        WHERE expired.expires_at <= statement_timestamp()
        ORDER BY expired.expires_at
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    RETURNING message.key
    """,
    locks=("workflow_messages",),
)

# --- Waits ----------------------------------------------------------------------------------------------

# The wait of a sleep has no key, so the sweep has nothing to check.
RECORD_WAITS = Statement(
    sql="""
    INSERT INTO pgbus_workflow_waits (job_id, delivery, step, key, checked)
    SELECT job_id, delivery, step, key, key IS NULL
    FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(steps)s::text[], %(keys)s::text[])
         AS wait (job_id, delivery, step, key)
    ORDER BY job_id
    ON CONFLICT (job_id) DO UPDATE
    SET delivery = excluded.delivery, step = excluded.step, key = excluded.key, checked = excluded.checked
    """,
    locks=("workflow_waits",),
)

END_EARLIER_WAIT = Statement(
    sql="DELETE FROM pgbus_workflow_waits WHERE job_id = %(job)s::bigint AND delivery < %(delivery)s::int",
    locks=("workflow_waits",),
)

# Whether the job of the row `wait` is still in the sleep that the row was written for. Every claim increments the
# delivery number, so a wait that has become stale stays stale, and cannot shorten a later sleep or retry backoff.
IS_ASLEEP = """(
    EXISTS (SELECT FROM pgbus_delayed AS job WHERE job.id = wait.job_id AND job.delivery = wait.delivery OFFSET 0)
    OR EXISTS (
        SELECT
        FROM pgbus_blocked_executions AS job
        WHERE job.id = wait.job_id AND (job.due_at IS NOT NULL AND job.delivery = wait.delivery) IS TRUE
        OFFSET 0
    )
)"""

# For each key, read up to `most` waits, oldest job first.
FIND_WAITS = Statement(
    sql=f"""
    SELECT wait.job_id, wait.delivery, wait.key, {IS_ASLEEP} AS is_asleep
    FROM unnest(%(keys)s::text[], %(limits)s::int[]) AS wanted (key, most)
    CROSS JOIN LATERAL (
        SELECT candidate.job_id, candidate.delivery, candidate.key
        FROM pgbus_workflow_waits AS candidate
        WHERE candidate.key BETWEEN wanted.key AND wanted.key
        ORDER BY candidate.key, candidate.job_id
        LIMIT wanted.most
    ) AS wait
    """
)

# Lock the sleeping jobs of these waits. A locked job is skipped, so that a sender never blocks. Its wait remains, and
# the sweep tries again.
LOCK_DELAYED = Statement(
    sql="""
    SELECT job.id
    FROM pgbus_delayed AS job
    WHERE job.id = ANY (%(ids)s::bigint[])
      AND job.delivery = (%(deliveries)s::int[])[array_position(%(ids)s::bigint[], job.id)]
    FOR UPDATE SKIP LOCKED
    """,
    locks=("delayed",),
)

# The same for jobs with a concurrency limit. `IS TRUE` keeps the planner from reading the partial index on `due_at`.
LOCK_PARKED = Statement(
    sql="""
    SELECT job.id
    FROM pgbus_blocked_executions AS job
    WHERE job.id = ANY (%(ids)s::bigint[])
      AND (job.due_at IS NOT NULL
           AND job.delivery = (%(deliveries)s::int[])[array_position(%(ids)s::bigint[], job.id)]) IS TRUE
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# Delete those of the given waits whose jobs are no longer asleep.
END_WAITS = Statement(
    sql=f"""
    DELETE FROM pgbus_workflow_waits AS ended
    WHERE ended.job_id = ANY (ARRAY(
        SELECT wait.job_id
        FROM pgbus_workflow_waits AS wait
        WHERE wait.job_id = ANY (%(ids)s::bigint[])
          AND wait.delivery = (%(deliveries)s::int[])[array_position(%(ids)s::bigint[], wait.job_id)]
          AND NOT {IS_ASLEEP}
        FOR UPDATE OF wait SKIP LOCKED
    ))
    """,
    locks=("workflow_waits",),
)

# --- The sweep ------------------------------------------------------------------------------------------

# The key of an expired message is returned as NULL, because that message must not wake a job.
UNCHECKED_MESSAGES = Statement(
    sql="""
    SELECT id, CASE WHEN expires_at > statement_timestamp() THEN key END
    FROM pgbus_workflow_messages
    WHERE NOT checked
    ORDER BY id
    LIMIT %(limit)s::int
    """
)

UNCHECKED_WAITS = Statement(
    sql="""
    SELECT job_id, delivery, key
    FROM pgbus_workflow_waits
    WHERE NOT checked
    ORDER BY job_id
    LIMIT %(limit)s::int
    """
)

MARK_MESSAGES = Statement(
    sql="""
    UPDATE pgbus_workflow_messages AS message
    SET checked = true
    WHERE message.id = ANY (ARRAY(
        SELECT seen.id
        FROM pgbus_workflow_messages AS seen
        WHERE seen.id = ANY (%(ids)s::bigint[])
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("workflow_messages",),
)

# The delivery number must match, because the job may have begun another wait since the sweep read this one.
MARK_WAITS = Statement(
    sql="""
    UPDATE pgbus_workflow_waits AS wait
    SET checked = true
    WHERE wait.job_id = ANY (ARRAY(
        SELECT seen.job_id
        FROM pgbus_workflow_waits AS seen
        WHERE seen.job_id = ANY (%(ids)s::bigint[])
          AND seen.delivery = (%(deliveries)s::int[])[array_position(%(ids)s::bigint[], seen.job_id)]
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("workflow_waits",),
)


# --- The statements of chains -------------------------------------------------------------------------------

# Archives next links as discarded if the link before them succeeded despite a cancel request. SUCCEED, which ran earlier
# in this transaction, writes a note only in that case.
STOP_CANCELLED = Statement(
    sql="""
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, batch_id, outcome)
    SELECT link.id, link.queue, link.priority, link.task, link.backend, link.payload::json, link.batch_id, 'discarded'
    FROM unnest(%(previous)s::bigint[], %(ids)s::bigint[], %(queues)s::text[], %(priorities)s::smallint[],
                %(tasks)s::text[], %(backends)s::text[], %(payloads)s::text[], %(batches)s::bigint[])
         AS link (previous, id, queue, priority, task, backend, payload, batch_id)
    WHERE (SELECT archived.note FROM pgbus_archive AS archived WHERE archived.id = link.previous) <> ''
    RETURNING id
    """
)

# Lists the stored jobs of a chain. One statement uses one snapshot, so a link that has succeeded is always found together
# with the next one.
STORED_LINKS = Statement(
    sql="""
    SELECT id, task, CASE WHEN leased_until IS NULL THEN 'ready' ELSE 'running' END AS state
    FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'delayed' FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'parked' FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, outcome FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'dead' FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
    """
)


# --- The read-only statements behind `stats.py` -------------------------------------------------------------
# Each reads one job's steps or a bounded number of rows.

# Reads `limit` steps from position `start`, or the last ones if there is no such step, and the step that the job is
# suspended in. octet_length() does not read a value from TOAST, so large values cost nothing unless they are returned.
#
# A gather's value is never returned: a child's result may contain secrets that only the child's task declares.
PAGE = Statement(
    sql=f"""
    WITH numbered AS MATERIALIZED (
        SELECT name, row_number() OVER (ORDER BY number, name) AS position, count(*) OVER () AS total
        FROM (SELECT name, number FROM pgbus_steps WHERE job_id = %(job)s::bigint LIMIT %(most)s::bigint) AS step
    ), chosen AS MATERIALIZED (
        SELECT numbered.name, numbered.position, numbered.total,
               numbered.position BETWEEN page.start AND page.start + %(limit)s::int - 1 AS listed,
               (numbered.name = (
                   SELECT wait.step FROM pgbus_workflow_waits AS wait WHERE wait.job_id = %(job)s::bigint AND {IS_ASLEEP}
               )) IS TRUE AS awaited
        FROM numbered
        CROSS JOIN LATERAL (
            SELECT CASE WHEN %(start)s::bigint <= numbered.total THEN %(start)s::bigint
                        ELSE numbered.total - %(limit)s::int + 1 END AS start
        ) AS page
    )
    SELECT chosen.position, chosen.total, chosen.listed, chosen.awaited, step.name, step.kind, step.state, step.atomic,
           step.key, step.batch_id, step.due_at, step.started_at, step.finished_at,
           CASE WHEN step.kind <> 'gather' THEN octet_length(step.value) END AS size,
           CASE WHEN step.kind <> 'gather'
                 AND (octet_length(step.value) <= %(max_bytes)s::int OR chosen.position = %(start)s::bigint)
                THEN step.value END AS value
    FROM chosen
    CROSS JOIN LATERAL (
        SELECT * FROM pgbus_steps WHERE job_id = %(job)s::bigint AND name = chosen.name OFFSET 0
    ) AS step
    WHERE chosen.listed OR chosen.awaited
    ORDER BY chosen.position
    """
)

# Reads the values of the finished steps with these names or prefixes. All are NULL if together they exceed `max_bytes`.
VALUES_BY_NAME = Statement(
    sql="""
    SELECT CASE WHEN sum(octet_length(value)) OVER () <= %(max_bytes)s::int THEN value END AS value
    FROM pgbus_steps
    WHERE job_id = %(job)s::bigint
      AND state = 'done'
      AND value IS NOT NULL
      AND (name = ANY (%(names)s::text[]) OR name ^@ ANY (%(prefixes)s::text[])) IS TRUE
    """
)

_KIND = "(SELECT step.kind FROM pgbus_steps AS step WHERE step.job_id = wait.job_id AND step.name = wait.step)"

WAITING_KINDS = Statement(
    sql=f"""
    SELECT wait.job_id, {_KIND} AS kind
    FROM pgbus_workflow_waits AS wait
    WHERE wait.job_id = ANY (%(ids)s::bigint[])
      AND {IS_ASLEEP}
    """
)

PARENT = Statement(sql="SELECT job_id FROM pgbus_steps WHERE batch_id = %(batch)s::bigint LIMIT 1")

# Counts the newest `limit` + 1 waits by kind, and as many unread messages, starting with those that expire first. A wait
# whose job has moved on has no kind. Keys that start with `reserved` carry the wake-ups of gathers, not users' messages.
COUNTS = Statement(
    sql=f"""
    WITH waits AS MATERIALIZED (
        SELECT CASE WHEN {IS_ASLEEP} THEN {_KIND} END AS kind
        FROM (SELECT * FROM pgbus_workflow_waits ORDER BY job_id DESC LIMIT %(limit)s::int + 1) AS wait
    )
    SELECT waiting.*, messages.*
    FROM (
        SELECT count(*) AS waits,
               count(*) FILTER (WHERE kind = 'sleep') AS sleep,
               count(*) FILTER (WHERE kind = 'receive') AS receive,
               count(*) FILTER (WHERE kind = 'gather') AS gather
        FROM waits
    ) AS waiting, (
        SELECT count(*) AS messages,
               count(*) FILTER (WHERE of_user) AS unread,
               count(*) FILTER (WHERE of_user AND is_expiring) AS expiring
        FROM (
            SELECT NOT starts_with(key, %(reserved)s::text) AS of_user,
                   expires_at - statement_timestamp() < (expires_at - sent_at) / 10 AS is_expiring
            FROM pgbus_workflow_messages
            WHERE expires_at > statement_timestamp()
            ORDER BY expires_at
            LIMIT %(limit)s::int + 1
        ) AS first
    ) AS messages
    """
)


# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
IN_USE = {
    "unchecked_waits": """
    (SELECT min(id) FROM pgbus_workflow_messages WHERE NOT checked) IS NOT NULL
        OR (SELECT min(job_id) FROM pgbus_workflow_waits WHERE NOT checked) IS NOT NULL
    """,
    "expired_messages": "((SELECT min(expires_at) FROM pgbus_workflow_messages) <= statement_timestamp()) IS TRUE",
}
