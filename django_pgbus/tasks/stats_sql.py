"""
The read-only statements behind `stats.py`. Each one reads a bounded number of rows.

All job ids come from one sequence, so the primary keys order jobs across all tables. A page continues below the last id of
the previous page, so every page costs the same. One statement finds the ids of a page, and another reads those rows.
"""

from django_pgbus.postgres import Statement

# The ids of the newest jobs. A single statement has one snapshot, so a job that moves between tables is found once.
NEWEST = Statement(
    sql="""
    (
        SELECT id
        FROM pgbus_messages
        WHERE 'line' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_delayed
        WHERE 'delayed' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_blocked_executions
        WHERE 'parked' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_archive
        WHERE 'done' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT id
        FROM pgbus_dead_letters
        WHERE 'dead' = ANY (%(places)s::text[])
          AND id < %(below)s::bigint
        ORDER BY id DESC
        LIMIT %(limit)s::int
    )
    ORDER BY id DESC
    LIMIT %(limit)s::int
    """
)

# The jobs that wait for these concurrency or uniqueness keys, in the order in which they will get them, and the jobs and
# batches that hold them. `due_at` is NULL for every waiting job that is already due; it is in the ORDER BY only to match the
# index.
AT_KEYS = Statement(
    sql="""
    (
        SELECT 'parked' AS how, candidate.id
        FROM unnest(%(keys)s::text[]) AS wanted (key)
        CROSS JOIN (VALUES ('semaphore'), ('key'), ('rate')) AS kind (waits_for)
        CROSS JOIN LATERAL (
            SELECT blocked.id
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = kind.waits_for
              AND blocked.key = wanted.key
              AND blocked.due_at IS NULL
            ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
            LIMIT %(limit)s::int
        ) AS candidate
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT 'parked', later.id
        FROM unnest(%(keys)s::text[]) AS wanted (key)
        CROSS JOIN (VALUES ('semaphore'), ('key')) AS kind (waits_for)
        CROSS JOIN LATERAL (
            SELECT blocked.id
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = kind.waits_for
              AND blocked.key = wanted.key
              AND blocked.due_at IS NOT NULL
            ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
            LIMIT %(limit)s::int
        ) AS later
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT 'slot', slot.message_id
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = ANY (%(keys)s::text[])
        ORDER BY slot.key, slot.ordinal
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT CASE WHEN held.strategy = 'until_finished' THEN 'batch' ELSE 'lock' END, held.message_id
        FROM pgbus_uniqueness_keys AS held
        WHERE held.key = ANY (%(keys)s::text[])
        ORDER BY held.key
        LIMIT %(limit)s::int
    )
    """
)

# Reads the rows of a job list by id. A single statement has one snapshot, so each job appears in exactly one table.
# Errors are read only for these rows.
JOBS = Statement(
    sql="""
    SELECT message.id, 'line' AS place,
           CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           message.queue, message.priority, message.task, message.attempts,
           message.batch_id, message.event_id, message.topic, message.enqueued_at,
           CASE WHEN message.leased_until IS NULL THEN message.ready_at ELSE message.claimed_at END AS since,
           NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key, NULL::text AS constraints,
           message.suspect, message.discard_requested, message.leased_until,
           CASE WHEN message.leased_until IS NOT NULL THEN message.worker END AS worker,
           message.errors -> -1 ->> 'exception' AS exception,
           right(message.errors -> -1 ->> 'traceback', 2000) AS traceback,
           NULL::text AS own_max_attempts
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND 'line' = ANY (%(places)s::text[])
    UNION ALL
    SELECT delayed.id, 'delayed', 'delayed', delayed.queue, delayed.priority, delayed.task, delayed.attempts,
           delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at,
           NULL, delayed.due_at, delayed.reason, '', '', NULL,
           false, false, NULL, NULL,
           delayed.errors -> -1 ->> 'exception', right(delayed.errors -> -1 ->> 'traceback', 2000),
           delayed.errors -> -1 ->> 'max_attempts'
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = ANY (%(ids)s::bigint[])
      AND 'delayed' = ANY (%(places)s::text[])
    UNION ALL
    SELECT parked.id, 'parked', 'parked', parked.queue, parked.priority, parked.task, parked.attempts,
           parked.batch_id, parked.event_id, parked.topic, parked.enqueued_at,
           parked.parked_at, parked.due_at, '', parked.waits_for, parked.key, parked.constraints::text,
           parked.suspect, false, NULL, NULL,
           parked.errors -> -1 ->> 'exception', right(parked.errors -> -1 ->> 'traceback', 2000), NULL
    FROM pgbus_blocked_executions AS parked
    WHERE parked.id = ANY (%(ids)s::bigint[])
      AND 'parked' = ANY (%(places)s::text[])
    UNION ALL
    SELECT archived.id, 'done', archived.outcome, archived.queue, archived.priority, archived.task, archived.attempts,
           archived.batch_id, archived.event_id, archived.topic, archived.enqueued_at,
           archived.finished_at, NULL, archived.note, '', '', NULL,
           false, false, NULL, archived.worker, NULL, NULL, NULL
    FROM pgbus_archive AS archived
    WHERE archived.id = ANY (%(ids)s::bigint[])
      AND 'done' = ANY (%(places)s::text[])
    UNION ALL
    SELECT letter.id, 'dead', 'dead', letter.queue, letter.priority, letter.task, letter.attempts,
           letter.batch_id, letter.event_id, letter.topic, letter.enqueued_at,
           letter.died_at, NULL, letter.reason, '', '', NULL,
           false, false, NULL, letter.worker,
           letter.errors -> -1 ->> 'exception', right(letter.errors -> -1 ->> 'traceback', 2000), NULL
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = ANY (%(ids)s::bigint[])
      AND 'dead' = ANY (%(places)s::text[])
    ORDER BY 1 DESC
    """
)

# All stored data of one job, from whichever table holds it. Columns that this table lacks are empty.
JOB = Statement(
    sql="""
    SELECT 'line' AS place, CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           message.id, message.queue, message.priority, message.task, message.backend, message.delivery,
           message.attempts, message.batch_id, message.event_id, message.topic, message.enqueued_at,
           message.payload::text AS payload, message.constraints::text AS constraints, message.errors::text AS errors,
           message.position, message.suspect, message.discard_requested, message.leased_until, message.worker,
           message.ready_at AS since, NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key,
           NULL::text AS semaphore, NULL::text AS result, message.claimed_at AS started_at,
           NULL::timestamptz AS ended_at, statement_timestamp() AS now
    FROM pgbus_messages AS message
    WHERE message.id = %(id)s::bigint
    UNION ALL
    SELECT 'delayed', 'delayed', delayed.id, delayed.queue, delayed.priority, delayed.task, delayed.backend,
           delayed.delivery, delayed.attempts, delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at,
           delayed.payload::text, delayed.constraints::text, delayed.errors::text, 0, false, false, NULL, NULL, NULL,
           delayed.due_at, delayed.reason, '', '', NULL, NULL, NULL, NULL, statement_timestamp()
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = %(id)s::bigint
    UNION ALL
    SELECT 'parked', 'parked', blocked.id, blocked.queue, blocked.priority, blocked.task, blocked.backend,
           blocked.delivery, blocked.attempts, blocked.batch_id, blocked.event_id, blocked.topic, blocked.enqueued_at,
           blocked.payload::text, blocked.constraints::text, blocked.errors::text, 0, blocked.suspect, false, NULL,
           NULL, blocked.parked_at, blocked.due_at, '', blocked.waits_for, blocked.key, blocked.semaphore, NULL, NULL,
           NULL, statement_timestamp()
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.id = %(id)s::bigint
    UNION ALL
    SELECT 'done', archived.outcome, archived.id, archived.queue, archived.priority, archived.task, archived.backend,
           archived.delivery, archived.attempts, archived.batch_id, archived.event_id, archived.topic,
           archived.enqueued_at, archived.payload::text, archived.constraints::text, archived.errors::text, 0, false,
           false, NULL, archived.worker, NULL, NULL, archived.note, '', '', NULL, archived.result::text,
           archived.started_at, archived.finished_at, statement_timestamp()
    FROM pgbus_archive AS archived
    WHERE archived.id = %(id)s::bigint
    UNION ALL
    SELECT 'dead', 'dead', letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.delivery,
           letter.attempts, letter.batch_id, letter.event_id, letter.topic, letter.enqueued_at, letter.payload::text,
           letter.constraints::text, letter.errors::text, 0, false, false, NULL, letter.worker, NULL, NULL,
           letter.reason, '', '', NULL, NULL, letter.started_at, letter.died_at, statement_timestamp()
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = %(id)s::bigint
    """
)

# The numbers of archived jobs and of jobs waiting for a concurrency slot or uniqueness key, each capped at `limit` + 1.
# `queues.stats` counts the other states.
COUNTS = Statement(
    sql="""
    SELECT (
               SELECT count(*)
               FROM (SELECT 1 FROM pgbus_blocked_executions ORDER BY id LIMIT %(limit)s::int + 1) AS parked
           ) AS parked,
           (
               SELECT count(*)
               FROM (SELECT 1 FROM pgbus_archive ORDER BY id LIMIT %(limit)s::int + 1) AS archived
           ) AS finished
    """
)

# Counts the discarded jobs among the newest `limit` jobs that finished in the last `seconds`. The outcome is not indexed,
# because every job would pay for that index. The notes are interpreted as in `stats.discard_reason()`.
RECENTLY_DISCARDED = Statement(
    sql="""
    SELECT count(*) AS scanned,
           count(*) FILTER (WHERE outcome = 'discarded' AND note = '') AS cancelled,
           count(*) FILTER (WHERE outcome = 'discarded' AND note = 'expired') AS expired,
           count(*) FILTER (WHERE outcome = 'discarded' AND note NOT IN ('', 'expired')) AS other
    FROM (
        SELECT outcome, note
        FROM pgbus_archive
        WHERE finished_at > statement_timestamp() - make_interval(secs => %(seconds)s::float8)
        ORDER BY finished_at DESC
        LIMIT %(limit)s::int
    ) AS recent
    """
)
