"""The statements that read, renew, reclaim and end the leases that workers hold on ranges of stream entries."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.size_sql import last_to_load
from django_pgbus.streams.sql import IS_SAME_GROUP, IS_SAME_SERVER

# Reads a range that was claimed earlier. The payload is NULL for the entries beyond the byte limit.
READ_RANGE = LogStatement(
    sql=f"""
    WITH leased AS MATERIALIZED (
        SELECT position, appended_at, payload
        FROM pgbus_stream_0
        WHERE position > %(low)s::bigint
          AND position <= %(high)s::bigint
        ORDER BY position
        LIMIT %(limit)s::int
    )
    SELECT position, (extract(epoch FROM appended_at) * 1000000)::bigint,
           CASE WHEN position > {last_to_load("leased")} THEN NULL ELSE payload::text END
    FROM leased
    ORDER BY position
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
# Finds the lease on a range of stream entries by its token. If the connection broke while a worker was claiming those
# entries, the worker uses this to learn whether the claim succeeded.
FIND_LEASE = Statement(
    sql="""
    SELECT id, low, high, reclaims FROM pgbus_stream_leases WHERE token = %(token)s::uuid
    """
)
# Lets a worker take back its range of entries after its connection broke while it was committing the handler's work. A
# locked lease row means that the commit is still in progress, so that row is skipped. If the commit then fails, the lease
# expires.
RESUME_RANGE = Statement(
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
# Takes over the earliest range of stream entries whose lease has expired, unless the group is backing off.
RECLAIM = Statement(
    sql=f"""
    WITH expired AS MATERIALIZED (
        SELECT lease.id
        FROM pgbus_stream_leases AS lease
        WHERE lease.group_id = %(group)s::bigint
          AND {IS_SAME_GROUP}
          AND lease.until < statement_timestamp()
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_groups WHERE id = %(group)s::bigint AND backoff_until > statement_timestamp()
          )
        ORDER BY lease.low
        LIMIT 1
        FOR UPDATE OF lease SKIP LOCKED
    )
    UPDATE pgbus_stream_leases AS lease
    SET token = %(token)s::uuid,
        worker = %(worker)s::uuid,
        until = statement_timestamp() + %(lease)s::interval,
        claimed_at = statement_timestamp(),
        reclaims = lease.reclaims + 1
    WHERE lease.id = ANY (ARRAY(SELECT id FROM expired))
    RETURNING lease.id, lease.low, lease.high, lease.reclaims
    """,
    locks=("stream_leases",),
)
# Renews the leases on ranges of stream entries. Locked rows are skipped, because those ranges are being finished or taken
# over by another worker.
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
RENEW_RETRY_ENTRIES = Statement(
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
      AND (status = 'dead') IS TRUE -- keeps the planner from using the status index
    """
)
# Stores the failed and postponed entries of a range. `lease.low` must be the value from before this statement. An entry
# that a checkpoint has stored is left out: its retry may have succeeded since, so a new row would run it again.
_INSERT_FAILURES = """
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
        WHERE failure.position > lease.low
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_routed AS routed
              WHERE routed.group_id = lease.group_id AND routed.position = failure.position
              OFFSET 0
          )
    """
# Records the entries that were settled ahead of one that waits for its key. A worker that takes over the range skips
# them, as it skips routed entries.
_INSERT_AHEAD = """
        INSERT INTO pgbus_stream_routed (group_id, position)
        SELECT lease.group_id, unnest(%(ahead)s::bigint[])
        FROM lease
        ON CONFLICT DO NOTHING
    """
_LOCK_LEASE = f"""
        SELECT id, group_id, low
        FROM pgbus_stream_leases
        WHERE token = %(token)s::uuid AND {IS_SAME_SERVER}
        ORDER BY token
        FOR UPDATE
    """
# The usual checkpoint of a transactional call, for the range's first entry. The stored `low` shows that this server has all
# earlier calls, which is quicker to plan than IS_SAME_SERVER.
PASS_FIRST_ENTRY = Statement(
    sql="""
    UPDATE pgbus_stream_leases
    SET low = %(low)s::bigint,
        until = greatest(until, statement_timestamp() + %(lease)s::interval)
    WHERE token = %(token)s::uuid AND low = %(low)s::bigint - 1
    """,
    locks=("stream_leases",),
)
# The next three statements store a checkpoint: the range then begins after `low`. They renew its lease unless `lease` is
# NULL. This one is for entries that have all succeeded, in order.
SHORTEN_RANGE = Statement(
    sql=f"""
    UPDATE pgbus_stream_leases
    SET low = greatest(low, %(low)s::bigint),
        until = greatest(until, statement_timestamp() + %(lease)s::interval)
    WHERE token = %(token)s::uuid AND {IS_SAME_SERVER}
    """,
    locks=("stream_leases",),
)
SHORTEN_OUT_OF_ORDER = Statement(
    sql=f"""
    WITH lease AS ({SHORTEN_RANGE.sql}
        RETURNING group_id
    ), ahead AS ({_INSERT_AHEAD})
    SELECT group_id FROM lease
    """,
    locks=("stream_leases",),
)
ADVANCE_RANGE = Statement(
    sql=f"""
    WITH lease AS MATERIALIZED ({_LOCK_LEASE}), shortened AS (
        UPDATE pgbus_stream_leases
        SET low = greatest(low, %(low)s::bigint),
            until = greatest(until, statement_timestamp() + %(lease)s::interval)
        WHERE id = (SELECT id FROM lease)
    ), ahead AS ({_INSERT_AHEAD}), failed AS ({_INSERT_FAILURES})
    SELECT group_id FROM lease
    """,
    locks=("stream_leases",),
)
# Marks a range of entries as handled: deletes its lease and stores the failed entries for retry. If no lease has this
# token, the worker has lost the range and nothing is written. A failure that is passed with a payload becomes a dead
# letter. The dead letter stores that payload, so retention may remove the original entry.
COMMIT = Statement(
    sql=f"""
    WITH lease AS (
        DELETE FROM pgbus_stream_leases
        WHERE token = %(token)s::uuid AND {IS_SAME_SERVER}
        RETURNING id, group_id, low
    ), keys AS (
        DELETE FROM pgbus_stream_keys
        WHERE lease_id = (SELECT id FROM lease)
    ), failed AS ({_INSERT_FAILURES})
    SELECT group_id FROM lease
    """,
    locks=("stream_leases", "stream_keys"),
)
# Releases the unhandled rest of a range, so that any worker can reclaim it at once. `reclaims` counts takeovers in
# order to detect crashes. This release is not a crash, so the statement lowers `reclaims` to make up for the takeover
# that follows. The token is replaced by a random one, so repeating this statement after a lost reply does not store the
# failures twice.
REQUEUE_RANGE = Statement(
    sql=f"""
    WITH lease AS MATERIALIZED ({_LOCK_LEASE}), released AS (
        UPDATE pgbus_stream_leases
        SET low = greatest(low, %(low)s::bigint),
            token = gen_random_uuid(),
            until = statement_timestamp() - interval '1 second',
            reclaims = greatest(reclaims - 1, -1)
        WHERE id = (SELECT id FROM lease)
    ), ahead AS ({_INSERT_AHEAD}), failed AS ({_INSERT_FAILURES})
    SELECT group_id FROM lease
    """,
    locks=("stream_leases",),
)
# Deletes the records of entries that were settled ahead of others, once no range can contain them. RAISE_COMMITTED deletes
# them too, but one snoozed entry can hold `committed` back for days.
PURGE_AHEAD = Statement(
    sql="""
    WITH finished AS MATERIALIZED (
        SELECT least(
            (SELECT claimed FROM pgbus_stream_cursors WHERE group_id = %(group)s::bigint),
            (SELECT min(low) FROM pgbus_stream_leases WHERE group_id = %(group)s::bigint)
        ) AS position
    ), passed AS MATERIALIZED (
        SELECT routed.position
        FROM pgbus_stream_routed AS routed
        WHERE routed.group_id = %(group)s::bigint
          AND routed.position <= (SELECT position FROM finished)
        ORDER BY routed.position
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    )
    DELETE FROM pgbus_stream_routed
    WHERE group_id = %(group)s::bigint
      AND position = ANY (ARRAY(SELECT position FROM passed))
    """,
    locks=("stream_routed",),
)
# Splits a range of stream entries that has repeatedly crashed its workers. Each entry is then retried separately.
SPLIT_RANGE = Statement(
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
# Expires the leases of a worker that has exited, so that other workers need not wait for them. `stopped` is true if the
# worker was asked to stop. The next takeover of the range then does not count as a crash.
EXPIRE_LEASES = Statement(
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

# The ranges of stream entries that workers of one consumer group hold with an unexpired lease.
HELD_RANGES = Statement(
    sql="""
    SELECT lease.worker, lease.low, lease.high
    FROM pgbus_stream_leases AS lease
    WHERE lease.group_id = %(group)s::bigint
      AND lease.until >= statement_timestamp()
    ORDER BY lease.low
    LIMIT 100
    """
)
