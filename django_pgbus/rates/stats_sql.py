"""The read-only statements behind `stats.py`. Each reads a bounded number of rows."""

from django_pgbus.postgres import Statement

# List the rate limit keys: first those whose waiting jobs will be queued soonest, then the most recently used idle keys.
# If `keys` is given, list only those.
KEYS = Statement(
    sql="""
    SELECT rate.key, rate.name, rate.starts, rate.period, rate.burst, waiting.number, waiting.sample,
           extract(epoch FROM rate.next_at - statement_timestamp())::float8 AS next_in
    FROM (
        (SELECT * FROM pgbus_rate_limits WHERE key = ANY (%(keys)s::text[]))
        UNION ALL
        (
            SELECT * FROM pgbus_rate_limits
            WHERE wake_at IS NOT NULL AND %(keys)s::text[] IS NULL
            ORDER BY wake_at
            LIMIT %(limit)s::int
        )
        UNION ALL
        (
            SELECT * FROM pgbus_rate_limits
            WHERE wake_at IS NULL AND %(keys)s::text[] IS NULL
            ORDER BY next_at DESC
            LIMIT %(limit)s::int
        )
        LIMIT %(limit)s::int
    ) AS rate
    CROSS JOIN LATERAL (
        SELECT count(*) AS number, min(counted.id) AS sample
        FROM (
            SELECT blocked.id
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = 'rate'
              AND blocked.key = rate.key
            ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
            LIMIT %(each)s::int + 1
        ) AS counted
    ) AS waiting
    ORDER BY waiting.number DESC, rate.key
    """
)
