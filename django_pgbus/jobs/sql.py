"""The statements that read or write several job tables."""

from django_pgbus.limits.sql import FIRST_PARKED_JOBS
from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import SERVER_IDENTITY, lease_expired

# ------------------------------------------------------------------------------------------------------------
# Job statements that span several tables, such as finding a job, or inserting one with a uniqueness key or a limit.

# Finds a job by id in all job tables. One statement uses one snapshot, so a job that is moving between tables is found in
# exactly one of them.
FIND = Statement(
    sql="""
    SELECT CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           message.id, message.queue, message.priority, message.task, message.backend,
           message.payload::text AS payload, message.delivery, message.attempts, message.enqueued_at,
           CASE WHEN message.leased_until IS NOT NULL THEN message.claimed_at END AS started_at,
           NULL::timestamptz AS finished_at, message.errors::text AS errors, NULL::text AS result,
           CASE WHEN message.leased_until IS NOT NULL THEN message.worker END AS worker, '' AS note,
           message.constraints::text AS constraints, message.batch_id,
           message.event_id, message.topic
    FROM pgbus_messages AS message
    WHERE message.id = %(id)s::bigint
    UNION ALL
    SELECT 'delayed', delayed.id, delayed.queue, delayed.priority, delayed.task, delayed.backend,
           delayed.payload::text, delayed.delivery, delayed.attempts, delayed.enqueued_at,
           NULL, NULL, delayed.errors::text, NULL, NULL, delayed.reason, delayed.constraints::text, delayed.batch_id,
           delayed.event_id, delayed.topic
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = %(id)s::bigint
    UNION ALL
    SELECT 'parked', parked.id, parked.queue, parked.priority, parked.task, parked.backend,
           parked.payload::text, parked.delivery, parked.attempts, parked.enqueued_at,
           NULL, NULL, parked.errors::text, NULL, NULL, parked.waits_for, parked.constraints::text, parked.batch_id,
           parked.event_id, parked.topic
    FROM pgbus_blocked_executions AS parked
    WHERE parked.id = %(id)s::bigint
    UNION ALL
    SELECT archived.outcome, archived.id, archived.queue, archived.priority, archived.task, archived.backend,
           archived.payload::text, archived.delivery, archived.attempts, archived.enqueued_at,
           archived.started_at, archived.finished_at, archived.errors::text,
           archived.result::text || coalesce(chr(10) || archived.result_types::text, ''),
           archived.worker, archived.note, archived.constraints::text, archived.batch_id,
           archived.event_id, archived.topic
    FROM pgbus_archive AS archived
    WHERE archived.id = %(id)s::bigint
    UNION ALL
    SELECT 'dead', letter.id, letter.queue, letter.priority, letter.task, letter.backend,
           letter.payload::text, letter.delivery, letter.attempts, letter.enqueued_at,
           letter.started_at, letter.died_at, letter.errors::text, NULL, letter.worker, letter.reason,
           letter.constraints::text, letter.batch_id,
           letter.event_id, letter.topic
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = %(id)s::bigint
    """
)

# Inserts unique and limited jobs. A job whose uniqueness key is already held is not inserted. A limited job gets the
# slot that was reserved for it (`ordinal`), or is parked (stored to wait for a slot) if it has none. Keys are taken in
# ascending order, so two callers that take many keys cannot deadlock. A re-enqueued dead letter keeps its id, error
# history, enqueue time and count of claims (`delivery`). A rate-limited job that would be ready is parked to wait for
# its token (`paced`).
ADMIT = Statement(
    sql="""
    WITH asked AS (
        SELECT one.nth,
               coalesce(one.id, nextval('pgbus_task_id')) AS id,
               one.queue, one.priority, one.task, one.backend, one.payload, one.constraints, one.delivery, one.errors,
               coalesce(one.enqueued_at, statement_timestamp()) AS enqueued_at,
               one.batch_id, one.unique_key, one.unique_name, one.semaphore, one.ordinal, one.duration, one.rate,
               one.expires,
               one.semaphore IS NOT NULL AND one.ordinal IS NULL AS parks,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + %(due_in)s::interval) AS due_at
        FROM unnest(%(ids)s::bigint[], %(queues)s::text[], %(priorities)s::smallint[], %(tasks)s::text[],
                    %(backends)s::text[], %(payloads)s::text[], %(constraints)s::text[], %(deliveries)s::int[],
                    %(errors)s::text[], %(enqueued_at)s::timestamptz[], %(batches)s::bigint[],
                    %(unique_keys)s::text[], %(unique_names)s::text[], %(semaphores)s::text[], %(ordinals)s::int[],
                    %(durations)s::float8[], %(rates)s::text[], %(expires)s::float8[])
             WITH ORDINALITY AS one (id, queue, priority, task, backend, payload, constraints, delivery, errors,
                                     enqueued_at, batch_id, unique_key, unique_name, semaphore, ordinal, duration, rate,
                                     expires, nth)
        ORDER BY one.nth
    ), taken AS (
        INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
        SELECT unique_key, unique_name, id, 'until_executed', queue
        FROM asked
        WHERE unique_key IS NOT NULL
        ORDER BY unique_key, nth
        ON CONFLICT (key) DO NOTHING
        RETURNING message_id
    ), entering AS (
        SELECT asked.*, asked.due_at > statement_timestamp() AS later,
               asked.rate IS NOT NULL AND NOT asked.parks AND (asked.due_at > statement_timestamp()) IS NOT TRUE AS paced
        FROM asked
        -- A join, because a subquery under the OR is rescanned for each row once it exceeds work_mem.
        LEFT JOIN taken ON taken.message_id = asked.id
        WHERE asked.unique_key IS NULL
           OR taken.message_id IS NOT NULL
    ), slot AS (
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration)
        SELECT id, semaphore, ordinal, duration
        FROM entering
        WHERE ordinal IS NOT NULL
        ON CONFLICT DO NOTHING -- conflicts only above READ COMMITTED, where PostgreSQL then raises 40001
    ), parked AS (
        INSERT INTO pgbus_blocked_executions (id, queue, priority, task, backend, payload, delivery, errors,
                                              constraints, batch_id, enqueued_at, waits_for, key, semaphore, due_at,
                                              deadline)
        SELECT id, queue, priority, task, backend, payload::json, delivery, errors::jsonb, constraints::json,
               batch_id, enqueued_at, CASE WHEN paced THEN 'rate' ELSE 'semaphore' END,
               CASE WHEN paced THEN rate ELSE semaphore END, semaphore, CASE WHEN later THEN due_at END,
               CASE WHEN paced THEN extract(epoch FROM enqueued_at)::float8 + expires END
        FROM entering
        WHERE parks
           OR paced
        ORDER BY nth
    ), delayed AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, delivery, errors, constraints,
                                   batch_id, enqueued_at, due_at, reason)
        SELECT id, queue, priority, task, backend, payload::json, delivery, errors::jsonb, constraints::json,
               batch_id, enqueued_at, due_at, 'scheduled'
        FROM entering
        WHERE NOT parks
          AND later
        ORDER BY nth
    ), ready AS (
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, errors, constraints,
                                    batch_id, enqueued_at)
        SELECT id, queue, priority, task, backend, payload::json, delivery, errors::jsonb, constraints::json,
               batch_id, enqueued_at
        FROM entering
        WHERE NOT parks
          AND NOT paced
          AND later IS NOT TRUE
        ORDER BY nth
        RETURNING id, position
    )
    SELECT entering.nth,
           entering.id,
           entering.queue,
           entering.priority,
           entering.enqueued_at,
           entering.parks,
           entering.paced,
           entering.queue = ANY (ARRAY(
               SELECT queue FROM pgbus_queue_states WHERE paused_at IS NOT NULL OR paused_until > statement_timestamp()
           )) AS is_paused,
           ready.position,
           CASE WHEN entering.later THEN extract(epoch FROM entering.due_at - statement_timestamp())::float8 END
               AS due_in
    FROM entering
    LEFT JOIN ready ON ready.id = entering.id
    ORDER BY entering.nth
    """
)

# Allocates ids for jobs that will be inserted later in bulk, because enqueue() must return each job's id immediately.
ALLOCATE_IDS = Statement(
    sql=f"""
    SELECT nextval('pgbus_task_id') AS id, statement_timestamp() AS at,
           {SERVER_IDENTITY} AS server
    FROM generate_series(1, %(count)s::int)
    """
)

# Returns a string that changes after a restart, crash recovery or failover, any of which can lose commits. See
# queues/sql.py.
SERVER = Statement(
    sql=f"""
    SELECT {SERVER_IDENTITY} AS server
    """
)

# Deletes the uniqueness keys of finished or missing batches. Such keys remain only after manual changes to the tables.
FREE_BATCH_KEYS = Statement(
    sql="""
    WITH mine AS (
        SELECT held.key
        FROM pgbus_uniqueness_keys AS held
        WHERE held.strategy = 'until_finished'
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_batches AS batch
              WHERE batch.id = held.message_id
                AND batch.finished_at IS NULL
          )
        ORDER BY held.key
        LIMIT %(limit)s::int
        FOR UPDATE OF held SKIP LOCKED
    )
    DELETE FROM pgbus_uniqueness_keys AS held
    WHERE held.key = ANY (ARRAY(SELECT key FROM mine))
    RETURNING held.key
    """,
    locks=("uniqueness_keys",),
)

# Checks cheaply whether there are any delayed jobs, parked jobs that are due (`parked`), or
# concurrency slots with an expired lease (`silent`).
ANY_WAITING = Statement(
    sql=f"""
    WITH RECURSIVE {FIRST_PARKED_JOBS}
    SELECT EXISTS (SELECT 1 FROM pgbus_delayed) AS delayed,
           EXISTS (SELECT 1 FROM awaited)
               OR EXISTS (SELECT 1 FROM scheduled WHERE due_at <= statement_timestamp()) AS parked,
           EXISTS (
               SELECT 1
               FROM pgbus_semaphore_slots AS slot
               WHERE {lease_expired("slot")}
           ) AS silent
    """
)

# Counts the jobs that a scheduled job has started as jobs of its schedule, if that has overlap="skip".
TRACK_STARTED_JOBS = Statement(
    sql="""
    INSERT INTO pgbus_schedule_jobs (schedule_id, job_id, started_ids)
    SELECT schedule_id, (%(ids)s::bigint[])[1], %(ids)s::bigint[]::text
    FROM pgbus_schedule_jobs
    WHERE job_id = %(job)s::bigint
    ON CONFLICT DO NOTHING
    """
)


# --- The read-only statements behind a purge ----------------------------------------------------------------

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


# --- The read-only statements behind `stats.py` -------------------------------------------------------------
# Each one reads a bounded number of rows.
#
# All job ids come from one sequence, so the primary keys order jobs across all tables. A page continues below the last id
# of the previous page, so every page costs the same. One statement finds the ids of a page, and another reads those rows.

# The ids of the newest jobs. A single statement has one snapshot, so a job that moves between tables is found once.
NEWEST = Statement(
    sql="""
    (
        SELECT id
        FROM pgbus_messages
        WHERE 'line' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_delayed
        WHERE 'delayed' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_blocked_executions
        WHERE 'parked' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_archive
        WHERE 'done' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_dead_letters
        WHERE 'dead' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    ORDER BY id DESC
    LIMIT %(limit)s::int
    """
)

# The jobs that wait for these concurrency or uniqueness keys, in the order in which they will get them, and the jobs and
# batches that hold them. `due_at` is NULL for every waiting job that is already due; it is in the ORDER BY only to match the
# index.
AT_KEYS = Statement(
    sql="""
    (
        SELECT 'parked' AS how, candidate.id
        FROM unnest(%(keys)s::text[]) AS wanted (key)
        CROSS JOIN (VALUES ('semaphore'), ('key'), ('rate')) AS kind (waits_for)
        CROSS JOIN LATERAL (
            SELECT blocked.id
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = kind.waits_for
              AND blocked.key = wanted.key
              AND blocked.due_at IS NULL
            ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
            LIMIT %(limit)s::int
        ) AS candidate
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT 'parked', later.id
        FROM unnest(%(keys)s::text[]) AS wanted (key)
        CROSS JOIN (VALUES ('semaphore'), ('key')) AS kind (waits_for)
        CROSS JOIN LATERAL (
            SELECT blocked.id
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = kind.waits_for
              AND blocked.key = wanted.key
              AND blocked.due_at IS NOT NULL
            ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
            LIMIT %(limit)s::int
        ) AS later
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT 'slot', slot.message_id
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = ANY (%(keys)s::text[])
        ORDER BY slot.key, slot.ordinal
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT CASE WHEN held.strategy = 'until_finished' THEN 'batch' ELSE 'lock' END, held.message_id
        FROM pgbus_uniqueness_keys AS held
        WHERE held.key = ANY (%(keys)s::text[])
        ORDER BY held.key
        LIMIT %(limit)s::int
    )
    """
)

# Reads the rows of a job list by id. A single statement has one snapshot, so each job appears in exactly one table.
# Errors are read only for these rows.
JOBS = Statement(
    sql="""
    SELECT message.id, 'line' AS place,
           CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           message.queue, message.priority, message.task, message.attempts,
           message.batch_id, message.event_id, message.topic, message.enqueued_at,
           CASE WHEN message.leased_until IS NULL THEN message.ready_at ELSE message.claimed_at END AS since,
           NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key, NULL::text AS constraints,
           message.suspect, message.discard_requested, message.leased_until,
           CASE WHEN message.leased_until IS NOT NULL THEN message.worker END AS worker,
           message.errors -> -1 ->> 'exception' AS exception,
           right(message.errors -> -1 ->> 'traceback', 2000) AS traceback,
           NULL::text AS own_max_attempts
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND 'line' = ANY (%(places)s::text[])
    UNION ALL
    SELECT delayed.id, 'delayed', 'delayed', delayed.queue, delayed.priority, delayed.task, delayed.attempts,
           delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at,
           NULL, delayed.due_at, delayed.reason, '', '', NULL,
           false, false, NULL, NULL,
           delayed.errors -> -1 ->> 'exception', right(delayed.errors -> -1 ->> 'traceback', 2000),
           delayed.errors -> -1 ->> 'max_attempts'
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = ANY (%(ids)s::bigint[])
      AND 'delayed' = ANY (%(places)s::text[])
    UNION ALL
    SELECT parked.id, 'parked', 'parked', parked.queue, parked.priority, parked.task, parked.attempts,
           parked.batch_id, parked.event_id, parked.topic, parked.enqueued_at,
           parked.parked_at, parked.due_at, '', parked.waits_for, parked.key, parked.constraints::text,
           parked.suspect, false, NULL, NULL,
           parked.errors -> -1 ->> 'exception', right(parked.errors -> -1 ->> 'traceback', 2000), NULL
    FROM pgbus_blocked_executions AS parked
    WHERE parked.id = ANY (%(ids)s::bigint[])
      AND 'parked' = ANY (%(places)s::text[])
    UNION ALL
    SELECT archived.id, 'done', archived.outcome, archived.queue, archived.priority, archived.task, archived.attempts,
           archived.batch_id, archived.event_id, archived.topic, archived.enqueued_at,
           archived.finished_at, NULL, archived.note, '', '', NULL,
           false, false, NULL, archived.worker, NULL, NULL, NULL
    FROM pgbus_archive AS archived
    WHERE archived.id = ANY (%(ids)s::bigint[])
      AND 'done' = ANY (%(places)s::text[])
    UNION ALL
    SELECT letter.id, 'dead', 'dead', letter.queue, letter.priority, letter.task, letter.attempts,
           letter.batch_id, letter.event_id, letter.topic, letter.enqueued_at,
           letter.died_at, NULL, letter.reason, '', '', NULL,
           false, false, NULL, letter.worker,
           letter.errors -> -1 ->> 'exception', right(letter.errors -> -1 ->> 'traceback', 2000), NULL
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = ANY (%(ids)s::bigint[])
      AND 'dead' = ANY (%(places)s::text[])
    ORDER BY 1 DESC
    """
)

# All stored data of one job, from whichever table holds it. Columns that this table lacks are empty.
JOB = Statement(
    sql="""
    SELECT 'line' AS place, CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           message.id, message.queue, message.priority, message.task, message.backend, message.delivery,
           message.attempts, message.batch_id, message.event_id, message.topic, message.enqueued_at,
           message.payload::text AS payload, message.constraints::text AS constraints, message.errors::text AS errors,
           message.position, message.suspect, message.discard_requested, message.leased_until, message.worker,
           message.ready_at AS since, NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key,
           NULL::text AS semaphore, NULL::text AS result, message.claimed_at AS started_at,
           NULL::timestamptz AS ended_at, statement_timestamp() AS now
    FROM pgbus_messages AS message
    WHERE message.id = %(id)s::bigint
    UNION ALL
    SELECT 'delayed', 'delayed', delayed.id, delayed.queue, delayed.priority, delayed.task, delayed.backend,
           delayed.delivery, delayed.attempts, delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at,
           delayed.payload::text, delayed.constraints::text, delayed.errors::text, 0, false, false, NULL, NULL, NULL,
           delayed.due_at, delayed.reason, '', '', NULL, NULL, NULL, NULL, statement_timestamp()
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = %(id)s::bigint
    UNION ALL
    SELECT 'parked', 'parked', blocked.id, blocked.queue, blocked.priority, blocked.task, blocked.backend,
           blocked.delivery, blocked.attempts, blocked.batch_id, blocked.event_id, blocked.topic, blocked.enqueued_at,
           blocked.payload::text, blocked.constraints::text, blocked.errors::text, 0, blocked.suspect, false, NULL,
           NULL, blocked.parked_at, blocked.due_at, '', blocked.waits_for, blocked.key, blocked.semaphore, NULL, NULL,
           NULL, statement_timestamp()
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.id = %(id)s::bigint
    UNION ALL
    SELECT 'done', archived.outcome, archived.id, archived.queue, archived.priority, archived.task, archived.backend,
           archived.delivery, archived.attempts, archived.batch_id, archived.event_id, archived.topic,
           archived.enqueued_at, archived.payload::text, archived.constraints::text, archived.errors::text, 0, false,
           false, NULL, archived.worker, NULL, NULL, archived.note, '', '', NULL, archived.result::text,
           archived.started_at, archived.finished_at, statement_timestamp()
    FROM pgbus_archive AS archived
    WHERE archived.id = %(id)s::bigint
    UNION ALL
    SELECT 'dead', 'dead', letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.delivery,
           letter.attempts, letter.batch_id, letter.event_id, letter.topic, letter.enqueued_at, letter.payload::text,
           letter.constraints::text, letter.errors::text, 0, false, false, NULL, letter.worker, NULL, NULL,
           letter.reason, '', '', NULL, NULL, letter.started_at, letter.died_at, statement_timestamp()
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = %(id)s::bigint
    """
)

# The numbers of archived jobs and of jobs waiting for a concurrency slot or uniqueness key, each capped at `limit` + 1.
# `queues.stats` counts the other states.
COUNTS = Statement(
    sql="""
    SELECT (
               SELECT count(*)
               FROM (SELECT 1 FROM pgbus_blocked_executions ORDER BY id LIMIT %(limit)s::int + 1) AS parked
           ) AS parked,
           (
               SELECT count(*)
               FROM (SELECT 1 FROM pgbus_archive ORDER BY id LIMIT %(limit)s::int + 1) AS archived
           ) AS finished
    """
)

# Counts the discarded jobs among the newest `limit` jobs that finished in the last `seconds`. The outcome is not indexed,
# because every job would pay for that index. The notes are interpreted as in `stats.discard_reason()`.
RECENTLY_DISCARDED = Statement(
    sql="""
    SELECT count(*) AS scanned,
           count(*) FILTER (WHERE outcome = 'discarded' AND note = '') AS cancelled,
           count(*) FILTER (WHERE outcome = 'discarded' AND note = 'expired') AS expired,
           count(*) FILTER (WHERE outcome = 'discarded' AND note NOT IN ('', 'expired')) AS other
    FROM (
        SELECT outcome, note
        FROM pgbus_archive
        WHERE finished_at > statement_timestamp() - make_interval(secs => %(seconds)s::float8)
        ORDER BY finished_at DESC
        LIMIT %(limit)s::int
    ) AS recent
    """
)
