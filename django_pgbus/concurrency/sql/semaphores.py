"""Statements that create, lock and delete semaphore rows."""

from django_pgbus.postgres import Statement

MISSING = Statement(
    sql="""
    SELECT wanted.key
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    WHERE NOT EXISTS (SELECT 1 FROM pgbus_semaphores AS semaphore WHERE semaphore.key = wanted.key OFFSET 0)
    ORDER BY wanted.key
    """
)

# Take an advisory lock on each concurrency key whose semaphore row is about to be inserted. Other transactions can then
# skip the key, which SKIP LOCKED cannot do for an uncommitted INSERT. A transaction locks only its first `most` keys,
# because tens of thousands of locks would fill PostgreSQL's lock table. For further keys, the INSERT itself waits. The
# number of locks is kept in the setting `pgbus.announced`, so a rollback resets the number when it releases the locks.
WAIT_TO_CREATE = Statement(
    sql="""
    WITH before AS MATERIALIZED (
        SELECT coalesce(nullif(current_setting('pgbus.announced', true), ''), '0')::int AS announced
    )
    SELECT pg_advisory_xact_lock(hashtextextended(missing.key, 20618)),
           set_config('pgbus.announced', missing.announced::text, true)
    FROM (
        SELECT wanted.key, before.announced + wanted.nth AS announced
        FROM before
        CROSS JOIN unnest(%(keys)s::text[]) WITH ORDINALITY AS wanted (key, nth)
        WHERE before.announced + wanted.nth <= %(most)s::int
        ORDER BY wanted.key
        OFFSET 0
    ) AS missing
    """
)

# Take the same advisory locks as WAIT_TO_CREATE without waiting, and return the keys that were locked. `lock_timeout`
# limits how long the following INSERT waits for a transaction that is creating the same semaphore
# without an advisory lock.
TRY_TO_CREATE = Statement(
    sql="""
    SELECT missing.key, set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    FROM (
        SELECT wanted.key
        FROM unnest(%(keys)s::text[]) AS wanted (key)
        ORDER BY wanted.key
        OFFSET 0
    ) AS missing
    WHERE pg_try_advisory_xact_lock(hashtextextended(missing.key, 20618))
    """
)

CREATE = Statement(
    sql="""
    INSERT INTO pgbus_semaphores (key, name, capacity)
    SELECT wanted.key, wanted.name, wanted.capacity
    FROM unnest(%(keys)s::text[], %(names)s::text[], %(capacities)s::int[]) AS wanted (key, name, capacity)
    ORDER BY wanted.key
    ON CONFLICT (key) DO NOTHING
    """
)

LOCK = Statement(
    sql="""
    SELECT semaphore.key, semaphore.capacity
    FROM pgbus_semaphores AS semaphore
    WHERE semaphore.key = ANY (%(keys)s::text[])
    ORDER BY semaphore.key
    FOR UPDATE
    """,
    locks=("semaphores",),
)

LOCK_FREE = Statement(
    sql="""
    SELECT semaphore.key, semaphore.capacity
    FROM pgbus_semaphores AS semaphore
    WHERE semaphore.key = ANY (%(keys)s::text[])
    ORDER BY semaphore.key
    FOR UPDATE SKIP LOCKED
    """,
    locks=("semaphores",),
)

SET_CAPACITY = Statement(
    sql="""
    UPDATE pgbus_semaphores AS semaphore
    SET capacity = (%(capacities)s::int[])[array_position(%(keys)s::text[], semaphore.key)]
    WHERE semaphore.key = ANY (%(keys)s::text[])
      AND semaphore.capacity <> (%(capacities)s::int[])[array_position(%(keys)s::text[], semaphore.key)]
    """,
    locks=("semaphores",),
    again=("semaphores",),
)

# Read a page of semaphores that have no slot, and flag those that a job is parked for. Filtering those out instead would
# read the semaphores of all scheduled jobs in one statement.
UNUSED = Statement(
    sql="""
    SELECT semaphore.key,
           EXISTS (
               SELECT 1
               FROM pgbus_blocked_executions AS blocked
               WHERE blocked.waits_for = 'semaphore'
                 AND blocked.key = semaphore.key
               OFFSET 0
           ) AS awaited
    FROM pgbus_semaphores AS semaphore
    WHERE semaphore.key > %(after)s::text
      AND NOT EXISTS (SELECT 1 FROM pgbus_semaphore_slots AS slot WHERE slot.key = semaphore.key OFFSET 0)
    ORDER BY semaphore.key
    LIMIT %(limit)s::int
    """
)

DELETE_UNUSED = Statement(
    sql="""
    DELETE FROM pgbus_semaphores AS semaphore
    WHERE semaphore.key = ANY (%(keys)s::text[])
      AND NOT EXISTS (SELECT 1 FROM pgbus_semaphore_slots AS slot WHERE slot.key = semaphore.key OFFSET 0)
      AND NOT EXISTS (
          SELECT 1
          FROM pgbus_blocked_executions AS blocked
          WHERE blocked.waits_for = 'semaphore'
            AND blocked.key = semaphore.key
          OFFSET 0
      )
    """,
    locks=("semaphores",),
)
