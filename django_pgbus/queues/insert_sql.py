"""The statements that insert new jobs, and move delayed jobs to the messages table."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import JOB, job

# Inserts one ready job. The time is returned in binary form because the statement is parsed and planned for every job,
# and extract() with its arithmetic would add a sixth to the server's CPU time.
SEND = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload)
    VALUES (%(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, %(payload)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """
)


def _send_with(id: str) -> str:
    """Return the INSERT of a ready job whose id is the SQL expression `id`."""
    return f"""
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints)
    VALUES ({id}, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text,
            %(payload)s::json, %(constraints)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """


# Like SEND, for a job that already has its id, and whose constraints only have to be stored with it.
SEND_WITH_ID = Statement(sql=_send_with("%(id)s::bigint"))


def send_with_new_id(ctes: str) -> str:
    """Return SEND_WITH_ID for an id that the same statement allocates. `ctes` must define `allocated`, with one `id`."""
    return f"WITH {ctes}" + _send_with("(SELECT id FROM allocated)")


def send_later_with_new_id(ctes: str) -> str:
    """Like `send_with_new_id()`, for a job with a due time. The SQL takes and returns what SEND_LATER does, for one job."""
    columns = "id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload, constraints"
    return f"""
    WITH {ctes}, sent AS (
        SELECT id, %(payload)s::json AS payload, %(constraints)s::json AS constraints,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + %(due_in)s::interval) AS due_at
        FROM allocated
    ), ready AS (
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints)
        SELECT {columns} FROM sent WHERE due_at <= statement_timestamp()
        RETURNING position
    ), later AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, constraints, due_at, reason)
        SELECT {columns}, due_at, 'scheduled' FROM sent WHERE due_at > statement_timestamp()
    )
    SELECT id,
           (SELECT position FROM ready) AS position,
           statement_timestamp() AS enqueued_at,
           extract(epoch FROM due_at - statement_timestamp())::float8 AS due_in
    FROM sent
    """


# Inserts one ready job per payload. The sequence assigns ids in row order, so the ids ascend in the order of the
# payloads. `payloads` is one string, joined by the ASCII record separator, chr(30).
SEND_MANY = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload, batch_id)
    SELECT %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, sent.payload::json,
           %(batch)s::bigint
    FROM unnest(string_to_array(%(payloads)s::text, chr(30))) WITH ORDINALITY AS sent (payload, ordinal)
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
        FROM unnest(string_to_array(%(payloads)s::text, chr(30))) WITH ORDINALITY AS sent (payload, ordinal)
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

# Moves the due jobs of these queues to the messages table. Skips those that another process is moving.
MOVE_DUE = Statement(
    sql=f"""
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
        RETURNING {job("delayed")}, delayed.due_at
    )
    INSERT INTO pgbus_messages ({JOB})
    SELECT {JOB}
    FROM due
    ORDER BY due_at, id
    RETURNING queue, priority, position
    """,
    locks=("delayed",),
)

# Like MOVE_DUE, but for the jobs that an operator selects, whether or not they are due. If a worker is moving one of
# them, this waits for the row lock and then finds the row gone.
RUN_NOW = Statement(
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
        RETURNING {job("delayed")}, delayed.due_at
    )
    INSERT INTO pgbus_messages ({JOB})
    SELECT {JOB}
    FROM gone
    ORDER BY due_at, id
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("delayed",),
)
