"""Record which queues and priorities have jobs, notify workers, and delete old rows."""

from django_pgbus.postgres import Statement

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

# Lists each (queue, priority, suspect flag) that has jobs. This statement and FIND_DELAYED_QUEUES use loose index scans:
# one probe per result row, however many jobs there are.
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
NOTIFY = Statement(
    sql="""
    SELECT set_config('synchronous_commit', 'off', true), pg_notify('pgbus', note),
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time())) AS server
    FROM unnest(%(notes)s::text[]) AS notes (note)
    """
)

# NOTIFY for a single notification, which is what an enqueue usually sends. Without an array the statement is quicker to
# plan, so the job starts sooner.
NOTIFY_ONE = Statement(
    sql="""
    SELECT set_config('synchronous_commit', 'off', true), pg_notify('pgbus', %(note)s::text),
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time())) AS server
    """
)

# Keeps the children of a workflow until it has stored their results. A redriven child has left its batch, so it is found
# in the step's list of ids. That list is read at most once, and only for a job that may have been redriven.
PURGE_ARCHIVE = Statement(
    sql="""
    DELETE FROM pgbus_archive
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_archive AS job
        WHERE finished_at < statement_timestamp() - %(age)s::interval
          AND CASE
                  WHEN job.batch_id IS NOT NULL THEN NOT EXISTS (
                      SELECT FROM pgbus_steps AS step WHERE step.batch_id = job.batch_id AND step.state <> 'done' OFFSET 0
                  )
                  WHEN job.errors IS NOT NULL AND job.delivery > job.attempts THEN job.id <> ALL (ARRAY(
                      SELECT json_array_elements_text(step.value::json -> 'children')::bigint
                      FROM pgbus_steps AS step
                      WHERE step.batch_id IS NOT NULL
                        AND step.state <> 'done'
                        AND step.started_at < statement_timestamp() - %(age)s::interval
                  ))
                  ELSE true
              END
        ORDER BY finished_at
        LIMIT %(limit)s::int
        FOR UPDATE OF job SKIP LOCKED
    ))
    RETURNING id
    """,
    locks=("archive",),
)

PURGE_DEAD_LETTERS = Statement(
    sql="""
    DELETE FROM pgbus_dead_letters
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_dead_letters
        WHERE died_at < statement_timestamp() - %(age)s::interval
        ORDER BY died_at
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    RETURNING id
    """,
    locks=("dead_letters",),
)
