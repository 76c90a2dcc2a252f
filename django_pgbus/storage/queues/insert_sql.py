"""
The statements that insert new jobs, and move delayed jobs to the messages table.

They apply no limit or uniqueness rule: `limits/admission_sql.py` has those that do. Each returns the queue position of its
ready jobs, which the caller needs to notify the workers.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import JOB, job

# Inserts one ready job. `timestamptz_send()` returns the time in binary form, for the caller to decode. The statement is
# parsed and planned for every job, so extract() with its arithmetic would add a sixth to the server's CPU time.
SEND = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload)
    VALUES (%(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, %(payload)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """
)


def _insert_with_id(id: str) -> str:
    """Return SQL that inserts one ready job with its constraints, under the id that the SQL expression `id` gives."""
    return f"""
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints)
    VALUES ({id}, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text,
            %(payload)s::json, %(constraints)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """


# Inserts one ready job that already has its id. Its constraints are stored with it, but are not checked here.
SEND_WITH_ID = Statement(sql=_insert_with_id("%(id)s::bigint"))


def send_with_new_id(ctes: str) -> str:
    """
    Return the SQL of SEND_WITH_ID for an id that the same statement allocates.

    This lets a feature store a row of its own and insert the job in one round trip. `ctes` is the text of a WITH clause.
    It must define `allocated`, which has one row with the column `id`.
    """
    return f"WITH {ctes}" + _insert_with_id("(SELECT id FROM allocated)")


def send_later_with_new_id(ctes: str) -> str:
    """
    Return SQL that inserts one job with a due time, under an id that the same statement allocates.

    `ctes` is the text of a WITH clause. It must define `allocated`, which has one row with the column `id`. The due time is
    either the parameter `due_at`, or `due_in` from now by the database's clock.

    `sent` is the new job. `ready` inserts it into its queue if it is already due, and `later` delays it otherwise. In
    the result, `position` is NULL for a delayed job, and `due_in` is the seconds until it is due.
    """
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
# payloads. `payloads` is one string, joined by the ASCII record separator, chr(30), which JSON text cannot contain.
# `enqueued_at` is returned in microseconds since 1970.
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

# Inserts one job per payload, all with the same due time: either `due_at`, or `due_in` from now by the database's clock.
# `payloads` is one string, joined by chr(30).
#
#   sent    the new jobs, with ids that ascend in the order of the payloads
#   ready   inserts them straight into the messages table if they are already due
#   later   inserts them into the delayed table otherwise
#
# In the result, `position` is NULL for a delayed job, and `due_in` is the seconds until it is due.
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

# Moves up to `limit` due jobs of these queues to the messages table, where they get positions in order of their due time.
#
#   candidate   locks the earliest due jobs of one queue, and skips those that another process is moving
#   due         deletes the candidates from the delayed table
#   parked      parks those whose slot an operator has released, as `concurrency.sql.PARK_RELEASED` explains
#
# The LIMIT over all queues has no ORDER BY, because the sort would read, and so lock, more rows than the LIMIT returns.
MOVE_DUE = Statement(
    sql=f"""
    WITH due AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(
            SELECT candidate.id
            FROM unnest(%(queues)s::text[]) AS wanted (queue)
            CROSS JOIN LATERAL (
                SELECT waiting.id
                FROM pgbus_delayed AS waiting
                WHERE waiting.queue = wanted.queue
                  AND waiting.due_at <= statement_timestamp()
                ORDER BY waiting.due_at
                LIMIT %(limit)s::int
                FOR UPDATE SKIP LOCKED
            ) AS candidate
            LIMIT %(limit)s::int
        ))
        RETURNING {job("delayed")}, delayed.due_at, delayed.released_key, delayed.released_at
    ), parked AS (
        INSERT INTO pgbus_blocked_executions ({JOB}, waits_for, key, semaphore, due_at, parked_at, released)
        SELECT {JOB}, 'semaphore', released_key, released_key, due_at, released_at, true
        FROM due
        WHERE released_key IS NOT NULL
    )
    INSERT INTO pgbus_messages ({JOB})
    SELECT {JOB}
    FROM due
    WHERE released_key IS NULL
    ORDER BY due_at, id
    RETURNING queue, priority, position
    """,
    locks=("delayed",),
)

# Moves the delayed jobs `ids` to the messages table, whether or not they are due, as for an operator's "Run now".
# `locked` locks the rows in order of id, so that two such statements cannot deadlock. If a worker is moving one of the
# jobs, this waits for the row lock and then finds the row gone.
# The jobs get new queue positions, in order of their due time.
RUN_NOW = Statement(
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
        RETURNING {job("delayed")}, delayed.due_at
    )
    INSERT INTO pgbus_messages ({JOB})
    SELECT {JOB}
    FROM deleted
    ORDER BY due_at, id
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("delayed",),
)
