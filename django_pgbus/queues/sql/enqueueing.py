"""Insert new jobs, and move delayed jobs to the messages table."""

from django_pgbus.postgres import Statement

# It returns the time in binary form because the statement is parsed and planned for every job, and extract() with its
# arithmetic would add a sixth to the server's CPU time.
SEND = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload)
    VALUES (%(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, %(payload)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """
)

# Inserts one ready job per payload. The sequence assigns ids in row order, so the ids ascend in the order of the
# payloads.
SEND_MANY = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload, batch_id)
    SELECT %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, sent.payload::json,
           %(batch)s::bigint
    FROM unnest(%(payloads)s::text[]) WITH ORDINALITY AS sent (payload, ordinal)
    ORDER BY sent.ordinal
    RETURNING id, position, (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at
    """
)

# Inserts jobs that have a due time. Those that are already due go straight to the messages table. `due_in` is relative
# to the database's clock.
SEND_LATER = Statement(
    sql="""
    WITH sent AS (
        SELECT nextval('pgbus_task_id') AS id,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + %(due_in)s::interval) AS due_at,
               sent.payload,
               sent.ordinal
        FROM unnest(%(payloads)s::text[]) WITH ORDINALITY AS sent (payload, ordinal)
        ORDER BY sent.ordinal
    ), ready AS (
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, batch_id)
        SELECT id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload::json,
               %(batch)s::bigint
        FROM sent
        WHERE due_at <= statement_timestamp()
        ORDER BY ordinal
        RETURNING id, position
    ), later AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, batch_id, due_at, reason)
        SELECT id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload::json,
               %(batch)s::bigint, due_at, 'scheduled'
        FROM sent
        WHERE due_at > statement_timestamp()
        ORDER BY ordinal
    )
    SELECT sent.id,
           ready.position,
           statement_timestamp() AS enqueued_at,
           extract(epoch FROM sent.due_at - statement_timestamp())::float8 AS due_in
    FROM sent
    LEFT JOIN ready ON ready.id = sent.id
    ORDER BY sent.id
    """
)

MOVE_DUE = Statement(
    sql="""
    WITH due AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(
            SELECT candidate.id
            FROM unnest(%(queues)s::text[]) AS mine (queue)
            CROSS JOIN LATERAL (
                SELECT waiting.id
                FROM pgbus_delayed AS waiting
                WHERE waiting.queue = mine.queue
                  AND waiting.due_at <= statement_timestamp()
                ORDER BY waiting.due_at
                LIMIT %(limit)s::int
                FOR UPDATE SKIP LOCKED
            ) AS candidate
            -- No ORDER BY: the sort would read, and so lock, more rows than the LIMIT returns.
            LIMIT %(limit)s::int
        ))
        RETURNING delayed.id, delayed.queue, delayed.priority, delayed.task, delayed.backend, delayed.payload,
                  delayed.delivery, delayed.attempts, delayed.errors,
                  delayed.constraints, delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at,
                  delayed.due_at
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                constraints, batch_id, event_id, topic, enqueued_at)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
           event_id, topic, enqueued_at
    FROM due
    ORDER BY due_at, id
    RETURNING queue, priority, position
    """,
    locks=("delayed",),
)

# Like MOVE_DUE, but for the jobs that an operator selects, whether or not they are due. If a worker is moving one of
# them, this waits for the row lock and then finds the row gone.
RUN_NOW = Statement(
    sql="""
    WITH mine AS (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (%(ids)s::bigint[])
        ORDER BY delayed.id
        FOR UPDATE OF delayed
    ), gone AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING delayed.id, delayed.queue, delayed.priority, delayed.task, delayed.backend, delayed.payload,
                  delayed.delivery, delayed.attempts, delayed.errors,
                  delayed.constraints, delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at,
                  delayed.due_at
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                constraints, batch_id, event_id, topic, enqueued_at)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
           event_id, topic, enqueued_at
    FROM gone
    ORDER BY due_at, id
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("delayed",),
)
