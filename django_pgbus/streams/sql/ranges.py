"""Statements that read, renew, reclaim and end the leases of ranges."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.log_statement import LogStatement

READ_RANGE = LogStatement(
    sql="""
    SELECT position, (extract(epoch FROM appended_at) * 1000000)::bigint, payload::text
    FROM pgbus_stream_0
    WHERE position > %(low)s::bigint
      AND position <= %(high)s::bigint
    ORDER BY position
    LIMIT %(limit)s::int
    """
)
ROUTED_IN_RANGE = Statement(
    sql="""
    SELECT position
    FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position > %(low)s::bigint
      AND position <= %(high)s::bigint
    """
)
# A claim whose answer was lost.
FIND_LEASE = Statement(
    sql="""
    SELECT id, low, high, reclaims FROM pgbus_stream_leases WHERE token = %(token)s::uuid
    """
)
# A range whose end was not answered. One that is locked is being ended by what was sent: if that fails, it lapses.
BEGIN_AGAIN = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.token = %(token)s::uuid
        ORDER BY lease.token
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET reclaims = lease.reclaims + 1
    WHERE lease.id = ANY (ARRAY(SELECT id FROM mine))
    RETURNING lease.id, lease.low, lease.high, lease.reclaims
    """,
    locks=("stream_leases",),
)
# Another worker's range, once its lease has lapsed; one at a time, the lowest first.
RECLAIM = Statement(
    sql="""
    WITH lapsed AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.group_id = %(group)s::bigint
          AND lease.until < statement_timestamp()
        ORDER BY lease.low
        LIMIT 1
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET token = %(token)s::uuid,
        worker = %(worker)s::uuid,
        until = statement_timestamp() + %(lease)s::interval,
        claimed_at = statement_timestamp(),
        reclaims = lease.reclaims + 1
    WHERE lease.id = ANY (ARRAY(SELECT id FROM lapsed))
    RETURNING lease.id, lease.low, lease.high, lease.reclaims
    """,
    locks=("stream_leases",),
)
# Waits for nobody: a row that is locked is ending, or being taken.
RENEW = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.token = ANY (%(tokens)s::uuid[])
        ORDER BY lease.token
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET until = statement_timestamp() + %(lease)s::interval
    WHERE lease.id = ANY (ARRAY(SELECT id FROM mine))
    """,
    locks=("stream_leases",),
)
RENEW_EXCEPTIONS = Statement(
    sql="""
    WITH mine AS MATERIALIZED (
        SELECT exception.id
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.id = ANY (%(ids)s::bigint[])
          AND exception.token = ANY (%(tokens)s::uuid[])
        ORDER BY exception.id
        FOR NO KEY UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_exceptions AS exception
    SET until = statement_timestamp() + %(lease)s::interval
    WHERE exception.id = ANY (ARRAY(SELECT id FROM mine))
    """,
    locks=("stream_exceptions",),
)
STILL_HELD = Statement(
    sql="""
    SELECT NULL::bigint AS id, token FROM pgbus_stream_leases WHERE token = ANY (%(tokens)s::uuid[])
    UNION ALL
    SELECT id, token FROM pgbus_stream_exceptions
    WHERE id = ANY (%(ids)s::bigint[]) AND token = ANY (%(tokens)s::uuid[])
    """
)
COUNT_DEAD = Statement(
    sql="""
    SELECT count(*)
    FROM pgbus_stream_exceptions
    WHERE group_id = %(group)s::bigint
      AND position = ANY (%(positions)s::bigint[])
      AND (status = 'dead') IS TRUE -- for no index to serve
    """
)
# The end of a range. Whoever finds no lease under its token has lost it, and enters nothing. What is not tried again brings
# a copy of its entry, and keeps nothing of the log.
COMMIT = Statement(
    sql="""
    WITH lease AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(token)s::uuid
        RETURNING id, group_id
    ), keys AS (
        DELETE FROM pgbus_stream_keys
        WHERE lease_id = (SELECT id FROM lease)
    ), failed AS (
        INSERT INTO pgbus_stream_exceptions
            (group_id, position, attempts, due_at, key, exception, traceback, failed_at, status, payload, appended_at)
        SELECT lease.group_id, failure.position, failure.attempts,
               statement_timestamp() + failure.delay * interval '1 second',
               failure.key, failure.exception, failure.traceback,
               CASE WHEN failure.attempts > 0 THEN statement_timestamp() END,
               CASE WHEN failure.payload IS NULL THEN 'ready' ELSE 'dead' END,
               failure.payload::json, to_timestamp(failure.appended_at / 1000000.0)
        FROM lease
        CROSS JOIN unnest(%(positions)s::bigint[], %(attempts)s::int[], %(delays)s::float8[], %(keys)s::text[],
                          %(exceptions)s::text[], %(tracebacks)s::text[], %(payloads)s::text[], %(appended_at)s::bigint[])
             AS failure (position, attempts, delay, key, exception, traceback, payload, appended_at)
    )
    SELECT group_id FROM lease
    """,
    locks=("stream_leases", "stream_keys"),
)
# What is left of a range, for anybody to go on with at once: it did not fail, so it counts as claimed once less. Nobody has
# its new token, so one that is sent again, without an answer to the first, enters nothing twice.
HAND_BACK = Statement(
    sql="""
    WITH lease AS (
        UPDATE pgbus_stream_leases
        SET low = greatest(low, %(low)s::bigint),
            token = gen_random_uuid(),
            until = statement_timestamp() - interval '1 second',
            reclaims = greatest(reclaims - 1, -1)
        WHERE token = %(token)s::uuid
        RETURNING id, group_id
    ), failed AS (
        INSERT INTO pgbus_stream_exceptions
            (group_id, position, attempts, due_at, key, exception, traceback, failed_at, status, payload, appended_at)
        SELECT lease.group_id, failure.position, failure.attempts,
               statement_timestamp() + failure.delay * interval '1 second',
               failure.key, failure.exception, failure.traceback,
               CASE WHEN failure.attempts > 0 THEN statement_timestamp() END,
               CASE WHEN failure.payload IS NULL THEN 'ready' ELSE 'dead' END,
               failure.payload::json, to_timestamp(failure.appended_at / 1000000.0)
        FROM lease
        CROSS JOIN unnest(%(positions)s::bigint[], %(attempts)s::int[], %(delays)s::float8[], %(keys)s::text[],
                          %(exceptions)s::text[], %(tracebacks)s::text[], %(payloads)s::text[], %(appended_at)s::bigint[])
             AS failure (position, attempts, delay, key, exception, traceback, payload, appended_at)
    )
    SELECT group_id FROM lease
    """,
    locks=("stream_leases",),
)
# A range that has ended its workers before: each of its entries is tried alone from now on.
TAKE_APART = Statement(
    sql="""
    WITH lease AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(token)s::uuid
        RETURNING id, group_id, low, high
    ), keys AS (
        DELETE FROM pgbus_stream_keys
        WHERE lease_id = (SELECT id FROM lease)
    )
    INSERT INTO pgbus_stream_exceptions (group_id, position, key, exception, suspect)
    SELECT lease.group_id, apart.position, apart.key, %(reason)s::text, true
    FROM lease
    JOIN unnest(%(positions)s::bigint[], %(keys)s::text[]) AS apart (position, key)
        ON apart.position > lease.low AND apart.position <= lease.high
    """,
    locks=("stream_leases", "stream_keys"),
)
# The ranges of a worker that is gone: nobody has to wait for their leases. `stopped`: it was asked to end.
LAPSE = Statement(
    sql="""
    WITH held AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.worker = %(worker)s::uuid
          AND lease.until >= statement_timestamp()
        ORDER BY lease.id
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET until = statement_timestamp() - interval '1 second',
        reclaims = greatest(lease.reclaims - %(stopped)s::boolean::int, -1)
    WHERE lease.id = ANY (ARRAY(SELECT id FROM held))
    """,
    locks=("stream_leases",),
)
