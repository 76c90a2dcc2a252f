"""The SQL statements that admit new jobs."""

from django_pgbus.postgres import Statement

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
