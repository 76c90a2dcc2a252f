"""The statements of circuit breakers."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import queue_paused

# A probe keeps its turn while it waits for a rate limit, because an older job would take its token. It loses the turn once
# a token has gone unused for some time, as when the rate limit key is paused or no worker serves the queue.
_IS_PROBING = f"""(EXISTS (
    SELECT FROM pgbus_messages AS message
    WHERE message.id = breaker.probe_id AND message.delivery = breaker.probe_delivery AND message.leased_until IS NOT NULL
    OFFSET 0
) OR EXISTS (
    SELECT FROM pgbus_blocked_executions AS probe
    WHERE probe.id = breaker.probe_id AND probe.waits_for || '' = 'rate' AND NOT {queue_paused("probe.queue")}
      AND (SELECT next_at FROM pgbus_rate_limits WHERE key = probe.key) > statement_timestamp() - interval '15 seconds'
    OFFSET 0
))"""
_SECONDS_OPEN = "extract(epoch FROM statement_timestamp() - breaker.opened_at)::float8"

# The columns are the fields of `state.State`. `timer_is_due` is NULL if the timer is not parked for this breaker.
READ = Statement(
    sql=f"""
    SELECT breaker.key, breaker.name, breaker.failures, breaker.opened_at IS NOT NULL AS is_open, breaker.wait,
           extract(epoch FROM breaker.next_at - statement_timestamp())::float8 AS next_in, breaker.is_offered,
           breaker.timer_id, breaker.probe_id, breaker.probe_delivery, breaker.failed_id, {_IS_PROBING} AS is_probing,
           (
               SELECT timer.due_at IS NULL
               FROM pgbus_blocked_executions AS timer
               WHERE timer.id = breaker.timer_id AND timer.waits_for || '' = 'breaker' -- The planner must use the id.
           ) AS timer_is_due
    FROM pgbus_breakers AS breaker
    WHERE breaker.key = ANY (%(keys)s::text[])
    """
)

LOCK = Statement(
    sql="SELECT key FROM pgbus_breakers WHERE key = ANY (%(keys)s::text[]) ORDER BY key FOR UPDATE",
    locks=("breakers",),
)

LOCK_OR_CREATE = Statement(
    sql="""
    INSERT INTO pgbus_breakers AS breaker (key, name)
    VALUES (%(key)s::text, %(name)s::text)
    ON CONFLICT (key) DO UPDATE SET name = breaker.name
    """,
    locks=("breakers",),
)

SAVE = Statement(
    sql="""
    UPDATE pgbus_breakers
    SET failures = %(failures)s::int,
        opened_at = CASE WHEN %(is_open)s::boolean THEN coalesce(opened_at, statement_timestamp()) END,
        wait = %(wait)s::float8,
        next_at = statement_timestamp() + make_interval(secs => %(next_in)s::float8),
        is_offered = %(is_offered)s::boolean,
        timer_id = %(timer_id)s::bigint,
        probe_id = %(probe_id)s::bigint,
        probe_delivery = %(probe_delivery)s::int,
        failed_id = %(failed_id)s::bigint
    WHERE key = %(key)s::text
    """,
    locks=("breakers",),
    again=("breakers",),
)

# Lock the next jobs that wait for a rate limit key.
LOCK_PACED = Statement(
    sql="""
    SELECT blocked.id, blocked.constraints::text AS constraints
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.waits_for = 'rate' AND blocked.key = %(key)s::text
    ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# Deletes the rows that the query `mine` has locked. `seconds` is NULL for a breaker that was not open.
_DELETE = f"""
    DELETE FROM pgbus_breakers AS breaker
    WHERE breaker.key = ANY (ARRAY(SELECT key FROM mine))
    RETURNING breaker.key, breaker.name, {_SECONDS_OPEN} AS seconds
"""

# After successes, close the breakers whose probe is among the jobs `ids`, and forget the failures of the keys `reset`. Any
# other job began before its breaker opened, so its success says nothing about the service now.
SUCCEEDED = Statement(
    sql=f"""
    WITH mine AS (
        SELECT breaker.key
        FROM pgbus_breakers AS breaker
        WHERE breaker.key = ANY (%(keys)s::text[])
          AND CASE WHEN breaker.opened_at IS NULL THEN breaker.key = ANY (%(reset)s::text[])
                   ELSE breaker.probe_id = ANY (%(ids)s::bigint[]) END
        ORDER BY breaker.key
        FOR UPDATE
    ) {_DELETE}
    """,
    locks=("breakers",),
)

CLOSE = Statement(
    sql=f"""
    WITH mine AS (SELECT key FROM pgbus_breakers WHERE key = %(key)s::text AND opened_at IS NOT NULL ORDER BY key FOR UPDATE)
    {_DELETE}
    """,
    locks=("breakers",),
    again=("breakers",),
)

DELETE_IDLE = Statement(
    sql=f"""
    WITH mine AS (
        SELECT breaker.key
        FROM pgbus_breakers AS breaker
        WHERE breaker.next_at < statement_timestamp() - make_interval(secs => %(seconds)s::float8)
          AND NOT {_IS_PROBING}
          AND NOT EXISTS (
              SELECT FROM pgbus_blocked_executions AS blocked
              WHERE blocked.waits_for = 'breaker' AND blocked.key = breaker.key
              OFFSET 0
          )
        ORDER BY breaker.next_at
        LIMIT %(limit)s::int
        FOR UPDATE OF breaker SKIP LOCKED
    ) {_DELETE}
    """,
    locks=("breakers",),
)

# The open breakers among `keys`, or all if that is NULL. `probe_at` has passed if the wait has ended.
OPEN = Statement(
    sql="""
    SELECT key, name, CASE WHEN is_offered THEN statement_timestamp() ELSE next_at END AS probe_at
    FROM pgbus_breakers
    WHERE opened_at IS NOT NULL
      AND (%(keys)s::text[] IS NULL OR key = ANY (%(keys)s::text[]))
    ORDER BY key
    LIMIT %(limit)s::int
    """
)

# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
IN_USE = {"breakers": "EXISTS (SELECT FROM pgbus_breakers)"}
