"""The SQL statement that stores debounced calls."""

from django_pgbus.postgres import Statement

_FIRST_CALL = "coalesce(waiting.first_call_at, waiting.enqueued_at)"
_LATEST_CALL = "greatest(waiting.enqueued_at, excluded.enqueued_at)"

# Inserts one delayed job per key, or updates the job that already waits with that key. The keys must be distinct. They
# are taken in ascending order, so two callers that pass many keys cannot deadlock.
#
# An updated row stays locked until the caller's transaction ends. Workers skip locked rows when they move due jobs to
# their queues, so the job cannot run before the caller's changes are visible. If a worker has moved the job first, nothing
# conflicts and a new job is inserted.
#
# Overlapping transactions could keep the row locked forever. The first call after `at_most` therefore also retires the
# key by appending the job's id, so that later calls insert a new job.
#
# `enqueued_at` is the time of the latest call, so an admin action that an operator confirmed before that call treats the
# job as new and skips it.
#
# greatest() keeps a call that has waited for the lock from moving the due time back. least() ignores a NULL `at_most`.
#
# If the job can expire, its payload starts with `{"options":{"due_in":5`, the seconds from `enqueued_at` to the due time
# (see formats/document.py). regexp_replace() updates that number.
DEBOUNCE = Statement(
    sql=f"""
    WITH asked AS (
        SELECT nextval('pgbus_task_id') AS id, one.key, one.payload, one.constraints
        FROM unnest(%(keys)s::text[], %(payloads)s::text[], %(constraints)s::text[]) AS one (key, payload, constraints)
    ), stored AS (
        INSERT INTO pgbus_delayed AS waiting (id, queue, priority, task, backend, payload, constraints, due_at, reason,
                                              debounce_key)
        SELECT id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload::json,
               constraints::json, statement_timestamp() + %(wait)s::interval, 'debounced', key
        FROM asked
        ORDER BY key
        ON CONFLICT (debounce_key) WHERE debounce_key IS NOT NULL DO UPDATE
        SET queue = excluded.queue,
            priority = excluded.priority,
            task = excluded.task,
            backend = excluded.backend,
            constraints = excluded.constraints,
            first_call_at = {_FIRST_CALL},
            enqueued_at = {_LATEST_CALL},
            (due_at, payload) = (
                SELECT moved.due_at,
                       regexp_replace(
                           excluded.payload::text,
                           '^[{{]"options":[{{]"due_in":[^,]+',
                           '{{"options":{{"due_in":' || extract(epoch FROM moved.due_at - {_LATEST_CALL})
                       )::json
                FROM least(greatest(waiting.due_at, excluded.due_at), {_FIRST_CALL} + %(at_most)s::interval)
                     AS moved (due_at)
            ),
            debounce_key = CASE
                WHEN {_FIRST_CALL} + %(at_most)s::interval <= statement_timestamp()
                THEN waiting.debounce_key || '/' || waiting.id
                ELSE waiting.debounce_key
            END
        RETURNING waiting.id, split_part(waiting.debounce_key, '/', 1) AS key, waiting.enqueued_at, waiting.due_at
    )
    SELECT stored.key,
           stored.id,
           stored.enqueued_at,
           stored.id = asked.id AS is_new,
           extract(epoch FROM stored.due_at - statement_timestamp())::float8 AS due_in
    FROM stored
    JOIN asked ON asked.key = stored.key
    """,
    locks=("delayed",),
)
