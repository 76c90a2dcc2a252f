"""
The SQL statement that stores debounced calls.

The fragments belong to its ON CONFLICT clause, in which `waiting` is the delayed job that already has the key, and
`excluded` is the new call.
"""

from django_pgbus.postgres import Statement

# `first_call_at` is NULL until a second call is merged into the job. Until then, `enqueued_at` is the first call's time.
_FIRST_CALL_AT = "coalesce(waiting.first_call_at, waiting.enqueued_at)"
_LAST_CALL_AT = "greatest(waiting.enqueued_at, excluded.enqueued_at)"
# The time beyond which calls cannot postpone the job. Without `at_most` it is NULL, which least() ignores.
_MAX_DUE_AT = f"{_FIRST_CALL_AT} + %(at_most)s::interval"

# If a job can expire, its payload starts with the option `due_in`, the seconds from `enqueued_at` to the due time (see
# formats/document.py). This is the new call's payload with that number updated. For example, if `at_most` lets the last
# call wait only 2 of its 5 seconds, `{"options":{"due_in":5.0,...` gets a 2 instead. Any other payload stays as it is.
_PAYLOAD_WITH_NEW_DUE_IN = f"""regexp_replace(
    excluded.payload::text,
    '^[{{]"options":[{{]"due_in":[^,]+',
    '{{"options":{{"due_in":' || extract(epoch FROM postponed.due_at - {_LAST_CALL_AT})
)::json"""

# Once `at_most` has passed, the job's id is appended to its key, so later calls find no conflict and insert a new job.
# Otherwise overlapping transactions could keep the row locked forever.
_KEY_RELEASED_AFTER_MAX_WAIT = f"""CASE
    WHEN {_MAX_DUE_AT} <= statement_timestamp()
    THEN waiting.debounce_key || '/' || waiting.id
    ELSE waiting.debounce_key
END"""

# Insert one delayed job per key, or update the job that already waits with that key. The keys must be distinct. They
# are taken in ascending order, so two callers that pass many keys cannot deadlock.
#
#   asked   the calls, each with the id that its job gets if it is new. A row that returns with that id was inserted.
#   stored  the inserted and updated jobs. split_part() removes the id that may just have been appended to a key.
#
# An updated row stays locked until the caller's transaction ends. Workers skip locked rows when they move due jobs to
# their queues, so the job cannot run before the caller's changes are visible. If a worker has moved the job first, nothing
# conflicts and a new job is inserted.
#
# The update sets these columns as follows:
# - `enqueued_at` becomes the time of the last call. An admin action that was confirmed before that call then treats the
#   job as new, and skips it.
# - `due_at` is postponed. greatest() keeps a call that has waited for the lock from moving it back, and least()
#   applies `at_most`. The subquery names the result `postponed`, because the payload needs it too.
# - `payload` becomes that of the new call (`excluded`). If the job can expire, the wait that it stores is corrected.
# - `first_call_at` keeps the time from which `at_most` counts.
# - `debounce_key` gets the job's id appended once `at_most` has passed, so that later calls insert a new job.
DEBOUNCE = Statement(
    sql=f"""
    WITH asked AS (
        SELECT nextval('pgbus_task_id') AS id, new_call.key, new_call.payload, new_call.constraints
        FROM unnest(%(keys)s::text[], %(payloads)s::text[], %(constraints)s::text[])
             AS new_call (key, payload, constraints)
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
            enqueued_at = {_LAST_CALL_AT},
            (due_at, payload) = (
                SELECT postponed.due_at, {_PAYLOAD_WITH_NEW_DUE_IN}
                FROM least(greatest(waiting.due_at, excluded.due_at), {_MAX_DUE_AT}) AS postponed (due_at)
            ),
            debounce_key = {_KEY_RELEASED_AFTER_MAX_WAIT}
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
