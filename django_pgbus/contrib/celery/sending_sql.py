"""
The SQL that stores a Celery message, and registers its job under its Celery id in `pgbus_celery_ids`.

`check_at` is when the sweep checks whether the row is still needed. A canvas is a chain, group or chord.
"""

from django_pgbus.storage.postgres.statement import Statement
from django_pgbus.storage.queues.insert_sql import send_later_with_new_id, send_with_new_id

# Allocates the id of a job that is about to be created. If the job is not created, the sweep deletes the row. The sweep
# needs no fractions of a second, so those of `check_at` carry `mark`: a random value by which a sender recognizes its own
# row if the reply to its statement was lost.
REGISTER = Statement(
    sql="""
    INSERT INTO pgbus_celery_ids (task_id, job_id, check_at)
    VALUES (%(task_id)s::text, nextval('pgbus_task_id'),
            date_trunc('second', statement_timestamp() + %(keep)s::interval) + %(mark)s::interval)
    RETURNING job_id AS id
    """
)
_NEW_ID = f"allocated AS ({REGISTER.sql})"
SEND = Statement(sql=send_with_new_id(_NEW_ID))
SEND_LATER = Statement(sql=send_later_with_new_id(_NEW_ID))

# The same for a member of a canvas. So that the canvas's ids find the job too, each gets a further row, with a prefix that
# tells it from a task's id. `nextval()` is in a subquery so that it runs once, and all the rows get the same job id.
_CANVAS_PREFIX = "'pgbus:canvas:'"
REGISTER_MEMBER = Statement(
    sql=f"""
    INSERT INTO pgbus_celery_ids (task_id, job_id, check_at)
    SELECT task_id, (SELECT nextval('pgbus_task_id')),
           date_trunc('second', statement_timestamp() + %(keep)s::interval) + %(mark)s::interval
    FROM (
        SELECT %(task_id)s::text UNION SELECT {_CANVAS_PREFIX} || json_array_elements_text(%(canvas)s::json)
    ) AS ids (task_id)
    RETURNING job_id AS id
    """
)
_NEW_MEMBER_ID = f"registered AS ({REGISTER_MEMBER.sql}), allocated AS (SELECT min(id) AS id FROM registered)"
SEND_MEMBER = Statement(sql=send_with_new_id(_NEW_MEMBER_ID))
SEND_MEMBER_LATER = Statement(sql=send_later_with_new_id(_NEW_MEMBER_ID))

# The newest jobs of the canvases with these ids. Each id is looked up with the prefix, for the members (`is_registered`),
# and without it, because a canvas shares its id with its last task.
CANVAS_JOBS = Statement(
    sql=f"""
    SELECT job.job_id, bool_or(prefix <> '') AS is_registered
    FROM unnest(%(ids)s::text[]) AS id
    CROSS JOIN (VALUES (''), ({_CANVAS_PREFIX})) AS prefixes (prefix)
    CROSS JOIN LATERAL (
        SELECT job_id
        FROM pgbus_celery_ids
        WHERE task_id = prefix || id AND job_id > 0
        ORDER BY job_id DESC
        LIMIT %(limit)s::int
    ) AS job
    GROUP BY job.job_id
    ORDER BY job.job_id DESC
    LIMIT %(limit)s::int
    """
)

# Finds the job of a send whose reply was lost, even if it has ended since. The Celery id alone would not do, because
# several jobs can have it. So the row must also have the sender's `mark`, and must have been written `within` the time
# since the sender's first try.
FIND_SENT = Statement(
    sql="""
    SELECT job_id
    FROM pgbus_celery_ids
    WHERE task_id = %(task_id)s::text AND job_id > 0
      AND check_at - date_trunc('second', check_at) = %(mark)s::interval
      AND check_at BETWEEN statement_timestamp() + %(keep)s::interval - %(within)s::interval
                       AND statement_timestamp() + %(keep)s::interval + %(within)s::interval
    """
)

# --- Messages that a migration sends before the job tables exist ---------------------------------------------
# Their table is no model: it is needed before any of our migrations has run, and only until they all have.

TABLES = Statement(
    sql="""
    SELECT to_regclass('pgbus_celery_ids') IS NOT NULL AS has_ids, to_regclass('pgbus_celery_held') IS NOT NULL AS has_held
    """
)

CREATE_HELD = Statement(
    sql="""
    CREATE TABLE IF NOT EXISTS pgbus_celery_held (
        number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        task_id text NOT NULL,
        task text NOT NULL,
        queue text NOT NULL,
        priority smallint NOT NULL,
        payload text NOT NULL,
        due timestamptz
    )
    """
)

HOLD = Statement(
    sql="""
    INSERT INTO pgbus_celery_held (task_id, task, queue, priority, payload, due)
    VALUES (%(task_id)s::text, %(task)s::text, %(queue)s::text, %(priority)s::smallint, %(payload)s::text,
            %(due)s::timestamptz)
    """
)

TAKE_HELD = Statement(
    sql="""
    DELETE FROM pgbus_celery_held
    WHERE number IN (SELECT number FROM pgbus_celery_held ORDER BY number LIMIT %(limit)s::int)
    RETURNING number, task_id, task, queue, priority, payload, due
    """,
    locks=("celery_held",),
)

DROP_HELD = Statement(sql="DROP TABLE pgbus_celery_held")
