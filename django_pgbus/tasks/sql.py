"""Job statements that span several tables, such as finding a job, or inserting one with a uniqueness key or a limit."""

from django_pgbus.concurrency.sql.parking import FIRST_PARKED_JOBS
from django_pgbus.postgres import Statement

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
    sql="""
    SELECT nextval('pgbus_task_id') AS id, statement_timestamp() AS at,
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time())) AS server
    FROM generate_series(1, %(count)s::int)
    """
)

# Returns a string that changes after a restart, crash recovery or failover, any of which can lose commits. See
# queues/sql/__init__.py.
SERVER = Statement(
    sql="""
    SELECT concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time())) AS server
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
               WHERE slot.leased_until < statement_timestamp()
                 AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval
           ) AS silent
    """  # noqa: S608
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
