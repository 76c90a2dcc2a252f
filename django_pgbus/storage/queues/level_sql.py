"""
The statements that tell workers where jobs are: they maintain `pgbus_levels`, and send notifications.

Workers claim only from the levels (combinations of queue, priority and suspect flag) that `pgbus_levels` lists. A producer
registers its level after the commit (`wake.py`). Sweeps add the levels that are missing, and delete the unused ones.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import SERVER_IDENTITY

# Adds levels. The three arrays have one element for each. An existing level gets a new `seen_at`, which keeps it from being
# deleted as unused, but at most every ten minutes. The sort makes all callers lock the rows in the same order.
REGISTER_LEVELS = Statement(
    sql="""
    INSERT INTO pgbus_levels AS level (queue, priority, suspect)
    SELECT DISTINCT used.queue, used.priority, used.suspect
    FROM unnest(%(queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[])
         AS used (queue, priority, suspect)
    ORDER BY used.queue, used.priority, used.suspect
    ON CONFLICT (queue, priority, suspect) DO UPDATE
    SET seen_at = statement_timestamp()
    WHERE level.seen_at < statement_timestamp() - interval '10 minutes'
    """,
    locks=("levels",),
)

# Lists each level that has ready or running jobs, whether or not it is registered.
#
# This is a loose index scan: `used` starts with the first level in the index, and each step of the recursion jumps to the
# `following` one. That costs one index lookup for each level, however many jobs there are.
FIND_LEVELS = Statement(
    sql="""
    WITH RECURSIVE used AS (
        (
            SELECT queue, priority, suspect
            FROM pgbus_messages
            ORDER BY queue, priority, suspect
            LIMIT 1
        )
        UNION ALL
        SELECT following.queue, following.priority, following.suspect
        FROM used
        CROSS JOIN LATERAL (
            SELECT message.queue, message.priority, message.suspect
            FROM pgbus_messages AS message
            WHERE (message.queue, message.priority, message.suspect) > (used.queue, used.priority, used.suspect)
            ORDER BY message.queue, message.priority, message.suspect
            LIMIT 1
        ) AS following
    )
    SELECT queue, priority, suspect
    FROM used
    LIMIT 10000
    """
)

# Lists each queue that has delayed jobs, with a loose index scan like that of FIND_LEVELS.
FIND_DELAYED_QUEUES = Statement(
    sql="""
    WITH RECURSIVE used AS (
        (
            SELECT queue
            FROM pgbus_delayed
            ORDER BY queue
            LIMIT 1
        )
        UNION ALL
        SELECT following.queue
        FROM used
        CROSS JOIN LATERAL (
            SELECT delayed.queue
            FROM pgbus_delayed AS delayed
            WHERE delayed.queue > used.queue
            ORDER BY delayed.queue
            LIMIT 1
        ) AS following
    )
    SELECT queue
    FROM used
    LIMIT 10000
    """
)

# Deletes up to `limit` levels that were not registered for a day and have no jobs. If a queue has a delayed job, all of
# its levels are kept. A level that is locked, for example by a producer that is registering it, is skipped. `OFFSET 0` makes
# the planner look each level up in the index.
DELETE_UNUSED_LEVELS = Statement(
    sql="""
    DELETE FROM pgbus_levels AS level
    USING (
        SELECT stale.queue, stale.priority, stale.suspect
        FROM pgbus_levels AS stale
        WHERE stale.seen_at < statement_timestamp() - interval '1 day'
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_messages AS message
              WHERE message.queue = stale.queue
                AND message.priority = stale.priority
                AND message.suspect = stale.suspect
              OFFSET 0
          )
          AND NOT EXISTS (SELECT 1 FROM pgbus_delayed AS delayed WHERE delayed.queue = stale.queue OFFSET 0)
        ORDER BY stale.queue, stale.priority, stale.suspect
        LIMIT %(limit)s::int
        FOR UPDATE OF stale SKIP LOCKED
    ) AS unused
    WHERE level.queue = unused.queue
      AND level.priority = unused.priority
      AND level.suspect = unused.suspect
    """,
    locks=("levels",),
)

# Sends notifications to the workers. NOTIFY takes a transaction id, so its commit would wait for a disk flush.
# synchronous_commit is turned off because a notification lost in a crash only delays the job until the next poll.
# `server` identifies the database server. The caller compares it with its previous value, to notice a restart or failover
# that may have lost the rows that it wrote to `pgbus_levels`.
NOTIFY = Statement(
    sql=f"""
    SELECT set_config('synchronous_commit', 'off', true), pg_notify('pgbus', note),
           {SERVER_IDENTITY} AS server
    FROM unnest(%(notes)s::text[]) AS notes (note)
    """
)

# NOTIFY for a single notification, which is what an enqueue usually sends. Without an array the statement is quicker to
# plan, so the job starts sooner.
NOTIFY_ONE = Statement(
    sql=f"""
    SELECT set_config('synchronous_commit', 'off', true), pg_notify('pgbus', %(note)s::text),
           {SERVER_IDENTITY} AS server
    """
)
