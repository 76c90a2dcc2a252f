"""Statements that read, lease and free concurrency slots."""

from django_pgbus.postgres import Statement

HELD = Statement(
    sql="""
    SELECT slot.key, slot.ordinal
    FROM pgbus_semaphore_slots AS slot
    WHERE slot.key = ANY (%(keys)s::text[])
    """
)

# Start the slot leases of jobs that are about to run. A job that is missing from the result has lost its slot and must
# not run.
START_LEASES = Statement(
    sql="""
    WITH mine AS (
        SELECT slot.message_id
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.message_id = ANY (%(ids)s::bigint[])
        ORDER BY slot.message_id
        FOR UPDATE OF slot
    )
    UPDATE pgbus_semaphore_slots AS slot
    SET leased_until = statement_timestamp() + make_interval(secs => greatest(slot.duration, %(least)s::float8))
    WHERE slot.message_id = ANY (ARRAY(SELECT message_id FROM mine))
    RETURNING slot.message_id
    """,
    locks=("semaphore_slots",),
)

# Renew the slot leases of the jobs whose own leases the heartbeat has just renewed. Locked slots are skipped, so the
# heartbeat never waits.
RENEW = Statement(
    sql="""
    WITH mine AS (
        SELECT slot.message_id
        FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[])
             AS held (id, delivery, claimed_at)
        JOIN pgbus_messages AS message ON message.id = ANY (ARRAY[held.id])
        JOIN pgbus_semaphore_slots AS slot ON slot.message_id = ANY (ARRAY[held.id])
        WHERE (message.delivery, message.claimed_at) = (held.delivery, to_timestamp(held.claimed_at / 1e6))
          AND message.leased_until > statement_timestamp()
          AND num_nonnulls(slot.leased_until) = 1 -- with IS NOT NULL, the planner might scan the index of all leased slots
        FOR NO KEY UPDATE OF slot SKIP LOCKED
    )
    UPDATE pgbus_semaphore_slots AS slot
    SET leased_until = statement_timestamp() + make_interval(secs => greatest(slot.duration, %(least)s::float8))
    WHERE slot.message_id = ANY (ARRAY(SELECT message_id FROM mine))
    """,
    locks=("semaphore_slots",),
)

# Clear the slot leases of jobs that wait for a worker or for their next attempt. A waiting job gets no heartbeats, so a
# lease would expire and free the slot.
STOP_LEASES = Statement(
    sql="""
    WITH mine AS (
        SELECT slot.message_id
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.message_id = ANY (%(ids)s::bigint[])
        ORDER BY slot.message_id
        FOR UPDATE OF slot
    )
    UPDATE pgbus_semaphore_slots AS slot
    SET leased_until = NULL
    WHERE slot.message_id = ANY (ARRAY(SELECT message_id FROM mine))
    """,
    locks=("semaphore_slots",),
    again=("semaphore_slots",),
)

# Delete the concurrency slots of jobs that have ended or have left their queue to wait. This does not need a lock on the
# concurrency key's row.
FREE = Statement(
    sql="""
    WITH mine AS (
        SELECT slot.message_id
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.message_id = ANY (%(ids)s::bigint[])
        ORDER BY slot.message_id
        FOR UPDATE OF slot
    )
    DELETE FROM pgbus_semaphore_slots AS slot
    WHERE slot.message_id = ANY (ARRAY(SELECT message_id FROM mine))
    RETURNING slot.key
    """,
    locks=("semaphore_slots",),
    again=("semaphore_slots",),
)

# Delete slots whose lease is unchanged since the caller read it. The caller has already locked each job that had a lease.
# If a worker started the job or a heartbeat arrived in the meantime, the lease differs and the slot is kept.
FREE_IF_UNCHANGED = Statement(
    sql="""
    WITH mine AS (
        SELECT slot.message_id
        FROM pgbus_semaphore_slots AS slot
        JOIN unnest(%(ids)s::bigint[], %(leases)s::timestamptz[]) AS seen (message_id, leased_until)
          ON seen.message_id = slot.message_id
        WHERE slot.leased_until IS NOT DISTINCT FROM seen.leased_until
          AND slot.message_id = ANY (%(ids)s::bigint[])
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_messages AS message
              WHERE message.id = slot.message_id
                AND message.leased_until IS NOT NULL
              OFFSET 0
          )
        ORDER BY slot.message_id
        FOR UPDATE OF slot
    )
    DELETE FROM pgbus_semaphore_slots AS slot
    WHERE slot.message_id = ANY (ARRAY(SELECT message_id FROM mine))
    RETURNING slot.message_id, slot.key
    """,
    locks=("semaphore_slots",),
)

# Find slots whose lease has expired, which suggests that the worker has died. No slot is returned during the first lease
# period after PostgreSQL starts, so that workers have time to reconnect.
FIND_EXPIRED = Statement(
    sql="""
    SELECT slot.message_id, slot.leased_until::text AS leased_until
    FROM pgbus_semaphore_slots AS slot
    WHERE slot.leased_until < statement_timestamp()
      AND statement_timestamp() > pg_postmaster_start_time() + %(lease)s::interval
    ORDER BY slot.leased_until
    LIMIT %(limit)s::int
    """
)

OF_KEY = Statement(
    sql="""
    SELECT slot.message_id, slot.leased_until::text AS leased_until
    FROM pgbus_semaphore_slots AS slot
    WHERE slot.key = %(key)s::text
    ORDER BY slot.message_id + 0 -- `+ 0` stops the planner from scanning all slots in primary key order
    LIMIT %(limit)s::int
    """
)

# Read a page of slots and flag those whose job no longer exists. The statement uses a single snapshot, so it cannot miss
# a job that is moving between tables. A job in `pgbus_blocked_executions` holds a slot only while it waits for a rate
# limit.
UNOWNED = Statement(
    sql="""
    SELECT looked.message_id, looked.leased_until::text AS leased_until,
           NOT EXISTS (SELECT 1 FROM pgbus_messages AS message WHERE message.id = looked.message_id OFFSET 0)
           AND NOT EXISTS (SELECT 1 FROM pgbus_delayed AS delayed WHERE delayed.id = looked.message_id OFFSET 0)
           AND (SELECT blocked.waits_for FROM pgbus_blocked_executions AS blocked WHERE blocked.id = looked.message_id)
               IS DISTINCT FROM 'rate' AS unowned
    FROM (
        SELECT slot.message_id, slot.leased_until
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.message_id > %(after)s::bigint
        ORDER BY slot.message_id
        LIMIT %(limit)s::int
    ) AS looked
    ORDER BY looked.message_id
    """
)

LOCK_UNOWNED = Statement(
    sql="""
    SELECT slot.message_id
    FROM pgbus_semaphore_slots AS slot
    WHERE slot.message_id = ANY (%(ids)s::bigint[])
    ORDER BY slot.message_id
    FOR UPDATE SKIP LOCKED
    """,
    locks=("semaphore_slots",),
)

REAP = Statement(
    sql="""
    DELETE FROM pgbus_semaphore_slots AS slot
    WHERE slot.message_id = ANY (%(ids)s::bigint[])
      AND NOT EXISTS (SELECT 1 FROM pgbus_messages AS message WHERE message.id = slot.message_id OFFSET 0)
      AND NOT EXISTS (SELECT 1 FROM pgbus_delayed AS delayed WHERE delayed.id = slot.message_id OFFSET 0)
      AND (SELECT blocked.waits_for FROM pgbus_blocked_executions AS blocked WHERE blocked.id = slot.message_id)
          IS DISTINCT FROM 'rate'
    RETURNING slot.key
    """,
    locks=("semaphore_slots",),
)
