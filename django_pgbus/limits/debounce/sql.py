"""The SQL statement that stores debounced calls."""

from django_pgbus.postgres import Statement

_FIRST_CALL_AT = "coalesce(waiting.first_call_at, waiting.enqueued_at)"
_LAST_CALL_AT = "greatest(waiting.enqueued_at, excluded.enqueued_at)"
_MAX_DUE_AT = f"{_FIRST_CALL_AT} + %(at_most)s::interval"  # NULL without `at_most`

# Inserts one delayed job per key, or updates the job that already waits with that key. The keys must be distinct. They
# are taken in ascending order, so two callers that pass many keys cannot deadlock.
#
# An updated row stays locked until the caller's transaction ends. Workers skip locked rows when they move due jobs to
# their queues, so the job cannot run before the caller's changes are visible. If a worker has moved the job first, nothing
# conflicts and a new job is inserted.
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
            first_call_at = {_FIRST_CALL_AT},
            -- An admin action that was confirmed before this call then treats the job as new, and skips it.
            enqueued_at = {_LAST_CALL_AT},
            (due_at, payload) = (
                SELECT postponed.due_at,
                       -- If the job can expire, its payload starts with the option `due_in`: the seconds from
                       -- `enqueued_at` to the due time (see formats/document.py). Update that number.
                       regexp_replace(
                           excluded.payload::text,
                           '^[{{]"options":[{{]"due_in":[^,]+',
                           '{{"options":{{"due_in":' || extract(epoch FROM postponed.due_at - {_LAST_CALL_AT})
                       )::json
                -- greatest() keeps a call that has waited for the lock from moving the due time back.
                FROM least(greatest(waiting.due_at, excluded.due_at), {_MAX_DUE_AT}) AS postponed (due_at)
            ),
            -- Overlapping transactions could keep the row locked forever. So once `at_most` has passed, append the id
            -- to the key. Later calls then find no conflict, and insert a new job.
            debounce_key = CASE
                WHEN {_MAX_DUE_AT} <= statement_timestamp()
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
