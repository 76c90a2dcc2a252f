"""The SQL statements of rate limits. Times are exchanged as seconds since 1970, by the database's clock."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import JOB, job, queue_paused

# Lock the rows of these rate limit keys, creating the missing ones. The update changes nothing, but it makes the
# statement return the latest version of a row that it had to wait for.
LOCK = Statement(
    sql="""
    INSERT INTO pgbus_rate_limits AS rate (key, next_at)
    SELECT wanted.key, statement_timestamp()
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    ORDER BY wanted.key
    ON CONFLICT (key) DO UPDATE SET name = rate.name
    RETURNING rate.key, rate.name, rate.starts, rate.period, rate.burst, rate.released::text AS released,
              extract(epoch FROM rate.next_at)::float8 AS next_at, extract(epoch FROM rate.wake_at)::float8 AS wake_at,
              extract(epoch FROM (SELECT clock_timestamp()))::float8 AS now
    """,
    locks=("rate_limits",),
)

# Lock the rate limit keys whose waiting jobs are due to be moved to their queues. A locked row is skipped, and is still
# due at the caller's next try.
LOCK_DUE = Statement(
    sql="""
    SELECT rate.key, rate.name, rate.starts, rate.period, rate.burst, rate.released::text AS released,
           extract(epoch FROM rate.next_at)::float8 AS next_at, extract(epoch FROM rate.wake_at)::float8 AS wake_at,
           extract(epoch FROM statement_timestamp())::float8 AS now
    FROM pgbus_rate_limits AS rate
    WHERE rate.wake_at <= statement_timestamp()
    ORDER BY rate.wake_at
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("rate_limits",),
)

SAVE = Statement(
    sql="""
    UPDATE pgbus_rate_limits AS rate
    SET name = state.name,
        starts = state.starts,
        period = state.period,
        burst = state.burst,
        next_at = to_timestamp(state.next_at),
        wake_at = to_timestamp(state.wake_at),
        released = state.released
    FROM jsonb_to_recordset(%(states)s::text::jsonb)
         AS state (key text, name text, starts int, period float8, burst int, next_at float8, wake_at float8,
                   released jsonb)
    WHERE rate.key = state.key
      AND rate.key = ANY (%(keys)s::text[])
    """,
    locks=("rate_limits",),
    again=("rate_limits",),
)

NEXT_WAKE = Statement(
    sql="""
    SELECT extract(epoch FROM rate.wake_at - statement_timestamp())::float8 AS seconds
    FROM pgbus_rate_limits AS rate
    WHERE rate.wake_at IS NOT NULL
    ORDER BY rate.wake_at
    LIMIT 1
    """
)

# Read the first waiting jobs of each key, in the order in which they start. Jobs of paused queues are ignored. `due_at` is
# NULL in all matching rows, and appears only to match the index.
FIRST_WAITING = Statement(
    sql=f"""
    SELECT wanted.key, best.task, best.constraints::text AS constraints
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT blocked.task, blocked.constraints
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'rate'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
          AND NOT {queue_paused("blocked.queue")}
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT 1
    ) AS best
    """
)

# Of these jobs, which were moved to their queues after waiting for a rate limit, find those that are still to be given a
# start time.
STILL_QUEUED = Statement(
    sql=f"""
    SELECT message.id
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND NOT {queue_paused("message.queue")}
    """
)

# Move the next `most` waiting jobs of each key to their queues, except those that expire before `deadline`.
RELEASE = Statement(
    sql=f"""
    WITH chosen AS (
        SELECT best.id
        FROM unnest(%(keys)s::text[], %(counts)s::int[], %(deadlines)s::float8[]) AS wanted (key, most, deadline)
        CROSS JOIN LATERAL (
            SELECT blocked.id
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = 'rate'
              AND blocked.key = wanted.key
              AND blocked.due_at IS NULL
              AND (blocked.deadline < wanted.deadline) IS NOT TRUE
              AND NOT {queue_paused("blocked.queue")}
            ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
            LIMIT wanted.most
            FOR UPDATE OF blocked SKIP LOCKED
        ) AS best
    ), gone AS (
        DELETE FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (ARRAY(SELECT id FROM chosen))
        RETURNING {job("blocked")}, blocked.suspect, blocked.key
    ), ready AS (
        INSERT INTO pgbus_messages ({JOB}, suspect)
        SELECT {JOB}, suspect
        FROM gone
        ORDER BY id
        RETURNING id, queue, priority, suspect, position
    )
    SELECT ready.id, ready.queue, ready.priority, ready.suspect, ready.position, gone.key
    FROM ready
    JOIN gone ON gone.id = ready.id
    """,
    locks=("blocked_executions",),
)

# Lock the waiting jobs that have expired. Only jobs that wait for a rate limit have a `deadline`.
LOCK_EXPIRED = Statement(
    sql="""
    SELECT blocked.id
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.deadline <= extract(epoch FROM statement_timestamp())::float8
    ORDER BY blocked.deadline
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# Of these rate limit keys, find those with no time set for moving waiting jobs to their queues.
UNPLANNED = Statement(
    sql="""
    SELECT wanted.key
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    WHERE NOT EXISTS (
        SELECT 1 FROM pgbus_rate_limits AS rate WHERE rate.key = wanted.key AND num_nonnulls(rate.wake_at) = 1 OFFSET 0
    )
    """
)

# Delete rate limit keys that have been idle for a minute. This is safe: a missing row lets the next job start at once, as
# does a row whose `next_at` has passed.
DELETE_IDLE = Statement(
    sql="""
    DELETE FROM pgbus_rate_limits AS rate
    WHERE rate.key = ANY (ARRAY(
        SELECT idle.key
        FROM pgbus_rate_limits AS idle
        WHERE idle.wake_at IS NULL
          AND idle.next_at < statement_timestamp() - interval '1 minute'
        ORDER BY idle.next_at
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("rate_limits",),
)


# --- The read-only statements behind `stats.py` -------------------------------------------------------------
# Each reads a bounded number of rows.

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
