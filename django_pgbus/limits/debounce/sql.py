"""The SQL statement that stores debounced calls."""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import NEWEST_KEY, NEWEST_WINS

# Insert one delayed job for each key. The keys are distinct JSON strings, and the jobs get their ids in that order.
#
# `is_new` is false if an earlier call of the key is still debouncing. The subquery reads only the key's newest delayed job,
# and locks nothing. It hashes the key in the same way as the index does (NEWEST_KEY), and `+ 0` makes the planner use that
# index instead of the primary key.
DEBOUNCE = Statement(
    sql=f"""
    WITH asked AS MATERIALIZED (
        SELECT nextval('pgbus_task_id') AS id, new_call.*
        FROM unnest(%(keys)s::text[], %(payloads)s::text[], %(constraints)s::text[])
             WITH ORDINALITY AS new_call (key, payload, rules, nth)
        ORDER BY nth
    ), stored AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, constraints, due_at, reason)
        SELECT id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload::json,
               rules::json, statement_timestamp() + %(wait)s::interval, 'debounced'
        FROM asked
    )
    SELECT asked.id, statement_timestamp() AS enqueued_at, (
        SELECT reason
        FROM pgbus_delayed AS waiting
        WHERE {NEWEST_KEY} = hashtextextended(asked.key, hashtextextended('', 0))
          AND {NEWEST_WINS}
          AND reason <> 'scheduled'
        ORDER BY waiting.id + 0 DESC
        LIMIT 1
    ) IS DISTINCT FROM 'debounced' AS is_new
    FROM asked
    ORDER BY asked.nth
    """
)
