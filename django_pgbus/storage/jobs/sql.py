"""
The statements that read or write several job tables.

A job is in exactly one of five tables. A parameter `places` selects some of them by these names:

    'line'       pgbus_messages              ready, or running if `leased_until` is set
    'delayed'    pgbus_delayed               waiting for its `due_at`
    'parked'     pgbus_blocked_executions    waiting for what `waits_for` and `key` name; due once `due_at` is NULL
    'done'       pgbus_archive               succeeded, discarded or skipped
    'dead'       pgbus_dead_letters          failed for good

A statement that reads several tables has one branch of a UNION for each, and fills the columns that a table lacks with NULL,
false, 0 or ''. One statement has one snapshot, so it finds a job that is moving between tables exactly once.

`OFFSET 0` and `= ANY (ARRAY...)` only make PostgreSQL look rows up by index (see `Statement`).
"""

from django_pgbus.storage.jobs.parked_sql import FIRST_PARKED_JOBS
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    ALL_JOB_TABLES,
    IS_DEBOUNCED,
    PARKED_BY_QUEUE,
    SERVER_IDENTITY,
    lease_expired,
)

# --- Statements that span several tables --------------------------------------------------------------------


def _find_queued(ids: str) -> str:
    """
    Return the query for the ready and running jobs whose id equals the expression `ids`.

    A ready job's row may still have the claim time and worker of an earlier run, so those are returned only with a lease.
    `finished_at`, `result` and `note` are empty, because only the other tables have them.
    """
    return f"""
    SELECT CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state, message.id, message.queue,
           message.priority, message.task, message.backend, message.payload::text AS payload, message.delivery,
           message.attempts, message.enqueued_at,
           CASE WHEN message.leased_until IS NOT NULL THEN message.claimed_at END AS started_at,
           NULL::timestamptz AS finished_at, message.errors::text AS errors, NULL::text AS result,
           CASE WHEN message.leased_until IS NOT NULL THEN message.worker END AS worker, '' AS note,
           message.constraints::text AS constraints, message.batch_id, message.event_id, message.topic,
           message.discard_requested
    FROM pgbus_messages AS message
    WHERE message.id = {ids}
    """


def _find(ids: str) -> str:
    """
    Return the query for the jobs of all tables whose id equals the expression `ids`, with the columns of `FoundJobRow`.

    `result` is the JSON of the return value. If that has values such as UUIDs or dates, a second line lists their types.
    """
    return f"""
    {_find_queued(ids)}
    UNION ALL
    SELECT 'delayed' AS state, delayed.id, delayed.queue, delayed.priority, delayed.task, delayed.backend,
           delayed.payload::text, delayed.delivery, delayed.attempts, delayed.enqueued_at, NULL AS started_at,
           NULL AS finished_at, delayed.errors::text, NULL AS result, NULL AS worker, delayed.reason AS note,
           delayed.constraints::text, delayed.batch_id, delayed.event_id, delayed.topic, false AS discard_requested
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = {ids}
    UNION ALL
    SELECT 'parked' AS state, parked.id, parked.queue, parked.priority, parked.task, parked.backend,
           parked.payload::text, parked.delivery, parked.attempts, parked.enqueued_at, NULL AS started_at,
           NULL AS finished_at, parked.errors::text, NULL AS result, NULL AS worker, parked.waits_for AS note,
           parked.constraints::text, parked.batch_id, parked.event_id, parked.topic, false AS discard_requested
    FROM pgbus_blocked_executions AS parked
    WHERE parked.id = {ids}
    UNION ALL
    SELECT archived.outcome AS state, archived.id, archived.queue, archived.priority, archived.task, archived.backend,
           archived.payload::text, archived.delivery, archived.attempts, archived.enqueued_at, archived.started_at,
           archived.finished_at, archived.errors::text,
           archived.result::text || coalesce(chr(10) || archived.result_types::text, '') AS result, archived.worker,
           archived.note, archived.constraints::text, archived.batch_id, archived.event_id, archived.topic,
           false AS discard_requested
    FROM pgbus_archive AS archived
    WHERE archived.id = {ids}
    UNION ALL
    SELECT 'dead' AS state, letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.payload::text,
           letter.delivery, letter.attempts, letter.enqueued_at, letter.started_at, letter.died_at AS finished_at,
           letter.errors::text, NULL AS result, letter.worker, letter.reason AS note, letter.constraints::text,
           letter.batch_id, letter.event_id, letter.topic, false AS discard_requested
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = {ids}
    """


FIND = Statement(sql=_find("%(id)s::bigint"))
FIND_MANY = Statement(sql=_find("ANY (%(ids)s::bigint[])"))
# The first branch of FIND_MANY, which takes a fraction of the time to plan.
FIND_QUEUED = Statement(sql=_find_queued("ANY (%(ids)s::bigint[])"))

# Allocates ids for jobs that will be inserted later in bulk, because enqueue() must return each job's id immediately.
# `server` lets the caller notice a restart or failover, after which the same ids could be given out again.
ALLOCATE_IDS = Statement(
    sql=f"""
    SELECT nextval('pgbus_task_id') AS id, statement_timestamp() AS at,
           {SERVER_IDENTITY} AS server
    FROM generate_series(1, %(count)s::int)
    """
)

# Returns a string that changes after a restart, crash recovery or failover, any of which can lose commits.
SERVER = Statement(
    sql=f"""
    SELECT {SERVER_IDENTITY} AS server
    """
)

# Deletes the uniqueness keys of finished or missing batches. Such keys remain only after manual changes to the tables.
# A batch's key has the strategy 'until_finished', and its `message_id` is the id of the batch.
#
# - `page` reads the next `limit` keys of any strategy, which bounds the work.
# - `orphaned` locks those of them that belong to a finished or missing batch. It checks the strategy again, because a
#   job may have taken the key since `page` was read.
# - `freed` deletes them.
#
# The returned `after` is where the next page starts, or '' after the last page.
FREE_BATCH_KEYS = Statement(
    sql="""
    WITH page AS MATERIALIZED (
        SELECT key, strategy FROM pgbus_uniqueness_keys WHERE key > %(after)s::text ORDER BY key LIMIT %(limit)s::int
    ), orphaned AS (
        SELECT held.key
        FROM pgbus_uniqueness_keys AS held
        WHERE held.key = ANY (ARRAY(SELECT key FROM page WHERE strategy = 'until_finished'))
          AND held.strategy = 'until_finished'
          AND NOT EXISTS (
              SELECT 1
              FROM pgbus_batches AS batch
              WHERE batch.id = held.message_id
                AND batch.finished_at IS NULL
              OFFSET 0
          )
        FOR UPDATE OF held SKIP LOCKED
    ), freed AS (
        DELETE FROM pgbus_uniqueness_keys AS held
        WHERE held.key = ANY (ARRAY(SELECT key FROM orphaned))
        RETURNING held.key
    )
    SELECT (SELECT CASE WHEN count(*) = %(limit)s::int THEN max(key) ELSE '' END FROM page) AS after,
           ARRAY(SELECT key FROM freed) AS freed
    """,
    locks=("uniqueness_keys",),
)

# Checks cheaply whether the sweep that promotes jobs has anything to do. It returns three flags:
#
# - `delayed`: there is a delayed job.
# - `parked`: a parked job is due, or its `due_at` has passed.
# - `silent`: the lease of a concurrency slot has expired, so its job's worker is unresponsive.
ANY_WAITING = Statement(
    sql=f"""
    WITH RECURSIVE {FIRST_PARKED_JOBS}
    SELECT EXISTS (SELECT 1 FROM pgbus_delayed) AS delayed,
           EXISTS (SELECT 1 FROM awaited)
               OR EXISTS (SELECT 1 FROM scheduled WHERE due_at <= statement_timestamp()) AS parked,
           EXISTS (
               SELECT 1
               FROM pgbus_semaphore_slots AS slot
               WHERE {lease_expired("slot")}
           ) AS silent
    """
)

# Makes each schedule that tracks `job` also track the jobs that `job` has enqueued (`ids`), such as a chain's next link.
# A schedule tracks a job by a row of `pgbus_schedule_jobs`, and with overlap="skip" it enqueues nothing while a tracked job
# is unfinished. One row lists all of `ids` in `started_ids`, and its `job_id` is the first of them.
TRACK_STARTED_JOBS = Statement(
    sql="""
    INSERT INTO pgbus_schedule_jobs (schedule_id, job_id, started_ids)
    SELECT schedule_id, (%(ids)s::bigint[])[1], %(ids)s::bigint[]::text
    FROM pgbus_schedule_jobs
    WHERE job_id = %(job)s::bigint
    ON CONFLICT DO NOTHING
    """
)

# For a scan in ascending id order (`operations/reporting/scan.py`): finds where the id range that begins at `start` must end
# to have at most `rows` jobs from each table in `places`. Returns the first id after the range, or NULL if all remaining
# jobs fit. Each subquery finds the first id that does not fit in one table. Such a scan never includes ready or running
# jobs.
END_OF_RANGE = Statement(
    sql="""
    SELECT least(
        (SELECT id FROM pgbus_dead_letters WHERE 'dead' = ANY (%(places)s::text[]) AND id >= %(start)s::bigint
         ORDER BY id LIMIT 1 OFFSET %(rows)s::int),
        (SELECT id FROM pgbus_archive WHERE 'done' = ANY (%(places)s::text[]) AND id >= %(start)s::bigint
         ORDER BY id LIMIT 1 OFFSET %(rows)s::int),
        (SELECT id FROM pgbus_delayed WHERE 'delayed' = ANY (%(places)s::text[]) AND id >= %(start)s::bigint
         ORDER BY id LIMIT 1 OFFSET %(rows)s::int),
        (SELECT id FROM pgbus_blocked_executions WHERE 'parked' = ANY (%(places)s::text[]) AND id >= %(start)s::bigint
         ORDER BY id LIMIT 1 OFFSET %(rows)s::int)
    ) AS id
    """
)


# --- The statements that find the jobs to purge -------------------------------------------------------------

# Counts the jobs of one queue, reading at most `limit` + 1 rows of each table. The extra row shows that there are more.
# `queued` counts ready and running jobs together, and `running` those of them that have a lease. Each ORDER BY, and the
# always true condition PARKED_BY_QUEUE, serve only to make PostgreSQL use an index. `now` is the time of the count, which
# a purge later takes as `seen_at`.
CONTENTS = Statement(
    sql=f"""
    WITH queued AS (
        SELECT count(*) AS number, count(message.leased_until) AS running
        FROM (
            SELECT leased_until
            FROM pgbus_messages
            WHERE queue = %(queue)s::text
            ORDER BY priority, suspect, position
            LIMIT %(limit)s::int + 1
        ) AS message
    ), delayed AS (
        SELECT count(*) AS number
        FROM (
            SELECT due_at
            FROM pgbus_delayed
            WHERE queue = %(queue)s::text
            ORDER BY due_at
            LIMIT %(limit)s::int + 1
        ) AS job
    ), parked AS (
        SELECT count(*) AS number
        FROM (
            SELECT queue
            FROM pgbus_blocked_executions
            -- With `=` instead of BETWEEN, the planner would drop the ORDER BY and could scan the table.
            WHERE queue BETWEEN %(queue)s::text AND %(queue)s::text AND {PARKED_BY_QUEUE}
            ORDER BY queue
            LIMIT %(limit)s::int + 1
        ) AS job
    )
    SELECT statement_timestamp() AS now, queued.number AS queued, queued.running, delayed.number AS delayed,
           parked.number AS parked
    FROM queued, delayed, parked
    """
)


def _no_failure_since_seen(alias: str) -> str:
    """Return the condition that a job has not failed since `seen_at`. A job that has failed may have been running then."""
    # `errors -> -1` is the job's latest error. Without one, the comparison is NULL, which `IS NOT TRUE` accepts.
    last_failed_at = f"({alias}.errors -> -1 ->> 'failed_at')::timestamptz"
    return f"({last_failed_at} > %(seen_at)s::timestamptz) IS NOT TRUE"


# Whether a job that became ready after `seen_at` was delayed until then. Its row does not say which table it came from,
# so the other states are ruled out.
_WAS_NOT_PARKED = "message.constraints IS NULL"  # A job with constraints may have been parked.
_WAS_NOT_RUNNING = "message.claimed_at IS NULL"  # A requeued job keeps the time of its claim.
_WAS_NOT_DEAD = "(message.attempts > 0 OR message.errors IS NULL)"  # A retried dead letter has errors but no attempts.
_WAS_DELAYED = f"({_WAS_NOT_PARKED} AND {_WAS_NOT_RUNNING} AND {_WAS_NOT_DEAD} AND {_no_failure_since_seen('message')})"

# Finds the next jobs to purge: those that were ready or delayed at `seen_at`, when they were counted for the operator. Both
# tables are read in one snapshot and in id order, so a job that moves between them is found exactly once.
#
# - A job that is ready now qualifies if it was already ready then (`ready_at`), or was delayed.
# - A job that is delayed now qualifies unless it has failed since, and so may have been running.
#
# `after` is the last id that the previous execution has returned.
FIND_PURGEABLE = Statement(
    sql=f"""
    (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.queue = %(queue)s::text
          AND message.id > %(after)s::bigint
          AND message.enqueued_at <= %(seen_at)s::timestamptz
          AND message.leased_until IS NULL
          AND (message.ready_at <= %(seen_at)s::timestamptz OR {_WAS_DELAYED})
        ORDER BY message.id
        LIMIT %(limit)s::int
    )
    UNION ALL
    (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.queue = %(queue)s::text
          AND delayed.id > %(after)s::bigint
          AND delayed.enqueued_at <= %(seen_at)s::timestamptz
          AND {_no_failure_since_seen("delayed")}
        ORDER BY delayed.id
        LIMIT %(limit)s::int
    )
    ORDER BY id
    LIMIT %(limit)s::int
    """
)


# --- The read-only statements behind `stats.py` -------------------------------------------------------------
# Each one reads a bounded number of rows.
#
# All job ids come from one sequence, so the primary keys order jobs across all tables. A page continues below the last id
# of the previous page, so every page costs the same. One statement finds the ids of a page, and another reads those rows.

# The ids of the newest jobs.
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

# Lists the jobs and batches that wait for or hold these keys. The four branches return, with their value of `role`:
#
# - 'parked': the waiting jobs that are due, next to run first. ORDER BY has `due_at` only to match the index.
# - 'parked': the jobs that wait for a slot or a uniqueness key, and are not due yet.
# - 'slot': the jobs that hold a concurrency slot.
# - 'lock' or 'batch': the job or the batch that holds a uniqueness key. Only a batch has the strategy 'until_finished', and
#   its id is then in `message_id`.
#
# The index on parked jobs begins with `waits_for`, so `kind` lists its values, and each pair of kind and key is one lookup:
# 'semaphore' is a wait for a concurrency slot, 'key' for a uniqueness key, and 'rate' for a rate limit's token.
AT_KEYS = Statement(
    sql="""
    (
        SELECT 'parked' AS role, due.id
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
        ) AS due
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

# Reads the rows of a job list by id. The columns are the fields of `stats.ListedJob`:
#
# - `place` names the job's table, and `since` is when the job entered its state.
# - `exception` and `traceback` come from the latest error, `errors -> -1`. A list needs only the end of the traceback.
# - `own_max_attempts` is the limit that `using()` has set. It is read from the error, so that the payload need not be.
#   Only delayed jobs have it, because the admin shows the limit only for a job that waits for its next attempt.
# - `worker` and `started_at` are hidden for a ready job, whose row may still have those of an earlier run.
JOBS = Statement(
    sql="""
    SELECT message.id, 'line' AS place, CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           message.queue, message.priority, message.task, message.attempts, message.batch_id, message.event_id,
           message.topic, message.enqueued_at,
           CASE WHEN message.leased_until IS NULL THEN message.ready_at ELSE message.claimed_at END AS since,
           NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key, NULL::text AS constraints,
           message.suspect, message.discard_requested, message.leased_until,
           CASE WHEN message.leased_until IS NOT NULL THEN message.worker END AS worker,
           message.errors -> -1 ->> 'exception' AS exception,
           right(message.errors -> -1 ->> 'traceback', 2000) AS traceback, NULL::text AS own_max_attempts,
           CASE WHEN message.leased_until IS NOT NULL THEN message.claimed_at END AS started_at
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND 'line' = ANY (%(places)s::text[])
    UNION ALL
    SELECT delayed.id, 'delayed' AS place, 'delayed' AS state, delayed.queue, delayed.priority, delayed.task,
           delayed.attempts, delayed.batch_id, delayed.event_id, delayed.topic, delayed.enqueued_at, NULL AS since,
           delayed.due_at, delayed.reason, '' AS waits_for, '' AS key, NULL AS constraints, false AS suspect,
           false AS discard_requested, NULL AS leased_until, NULL AS worker,
           delayed.errors -> -1 ->> 'exception' AS exception,
           right(delayed.errors -> -1 ->> 'traceback', 2000) AS traceback,
           delayed.errors -> -1 ->> 'max_attempts' AS own_max_attempts, NULL AS started_at
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = ANY (%(ids)s::bigint[])
      AND 'delayed' = ANY (%(places)s::text[])
    UNION ALL
    SELECT parked.id, 'parked' AS place, 'parked' AS state, parked.queue, parked.priority, parked.task, parked.attempts,
           parked.batch_id, parked.event_id, parked.topic, parked.enqueued_at, parked.parked_at AS since, parked.due_at,
           CASE WHEN parked.released THEN 'released' ELSE '' END AS reason,
           parked.waits_for, parked.key, parked.constraints::text, parked.suspect,
           false AS discard_requested, NULL AS leased_until, NULL AS worker,
           parked.errors -> -1 ->> 'exception' AS exception,
           right(parked.errors -> -1 ->> 'traceback', 2000) AS traceback, NULL AS own_max_attempts, NULL AS started_at
    FROM pgbus_blocked_executions AS parked
    WHERE parked.id = ANY (%(ids)s::bigint[])
      AND 'parked' = ANY (%(places)s::text[])
    UNION ALL
    SELECT archived.id, 'done' AS place, archived.outcome AS state, archived.queue, archived.priority, archived.task,
           archived.attempts, archived.batch_id, archived.event_id, archived.topic, archived.enqueued_at,
           archived.finished_at AS since, NULL AS due_at, archived.note AS reason, '' AS waits_for, '' AS key,
           NULL AS constraints, false AS suspect, false AS discard_requested, NULL AS leased_until, archived.worker,
           NULL AS exception, NULL AS traceback, NULL AS own_max_attempts, archived.started_at
    FROM pgbus_archive AS archived
    WHERE archived.id = ANY (%(ids)s::bigint[])
      AND 'done' = ANY (%(places)s::text[])
    UNION ALL
    SELECT letter.id, 'dead' AS place, 'dead' AS state, letter.queue, letter.priority, letter.task, letter.attempts,
           letter.batch_id, letter.event_id, letter.topic, letter.enqueued_at, letter.died_at AS since, NULL AS due_at,
           letter.reason, '' AS waits_for, '' AS key, letter.constraints::text, false AS suspect,
           false AS discard_requested, NULL AS leased_until, letter.worker,
           letter.errors -> -1 ->> 'exception' AS exception,
           right(letter.errors -> -1 ->> 'traceback', 2000) AS traceback, NULL AS own_max_attempts, letter.started_at
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = ANY (%(ids)s::bigint[])
      AND 'dead' = ANY (%(places)s::text[])
    ORDER BY id DESC
    """
)

# Selects all stored data of archived jobs, for ONE_JOB and FINISHED_JOBS, which add a WHERE clause. The columns are the
# fields of `stats.JobDetails`.
_FINISHED_DETAILS = """
    SELECT 'done' AS place, archived.outcome AS state, archived.id, archived.queue, archived.priority, archived.task,
           archived.backend, archived.delivery, archived.attempts, archived.batch_id, archived.event_id, archived.topic,
           archived.enqueued_at, archived.payload::text, archived.constraints::text, archived.errors::text,
           0 AS position, false AS suspect, false AS discard_requested, NULL AS leased_until, archived.worker,
           NULL AS since, NULL AS due_at, archived.note AS reason, '' AS waits_for, '' AS key, NULL AS semaphore,
           archived.result::text, archived.started_at, archived.finished_at AS ended_at, statement_timestamp() AS now
    FROM pgbus_archive AS archived
"""

FINISHED_JOBS = Statement(
    sql=f"""
    {_FINISHED_DETAILS}
    WHERE archived.id = ANY (%(ids)s::bigint[])
    ORDER BY archived.id
    """
)

# The highest id that a job has been given, or 0 if there has been none. Jobs that are enqueued later get higher ones.
LAST_ID = Statement(sql="SELECT coalesce(pg_sequence_last_value('pgbus_task_id'), 0) AS id")

# A rerun is a new job with which an operator repeats the call of a finished job. Its payload names the job that made the
# call first.
#
# Waits for, and takes, the advisory lock of the confirmation page that was shown at the time `seen`. If the operator submits
# that page twice, the second request waits, and then sees the reruns of the first.
LOCK_CONFIRMED_RERUN = Statement(
    sql="SELECT pg_advisory_xact_lock(hashtextextended('pgbus rerun ' || %(seen)s::text, 0))"
)

# Whether a job is a rerun of one of the jobs `first_ids`. The regular expression `pattern` extracts the original's id from
# the payload. `tasks` are the originals' tasks.
_IS_RERUN = """
    task = ANY (%(tasks)s::text[]) AND substring(payload::text FROM %(pattern)s::text) = ANY (%(first_ids)s::text[])
"""

# Returns the payloads of the reruns of the jobs `first_ids`, from all job tables. `last_id` was the newest job when the
# operator saw the confirmation page, so the statement reads only the jobs enqueued since then.
RERUNS_AFTER = Statement(
    sql=" UNION ALL ".join(
        f"SELECT payload::text AS payload FROM {table} WHERE id > %(last_id)s::bigint AND {_IS_RERUN}"
        for table in ALL_JOB_TABLES
    )
)

# Returns the payloads of those of the finished jobs `ids` that are reruns of the jobs `first_ids`.
RERUNS_AMONG = Statement(
    sql=f"SELECT payload::text AS payload FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[]) AND {_IS_RERUN}"
)

# All stored data of one job, as the fields of `stats.JobDetails`. The `worker` and `started_at` of a ready job may be left
# over from an earlier run.
ONE_JOB = Statement(
    sql=f"""
    SELECT 'line' AS place, CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state, message.id,
           message.queue, message.priority, message.task, message.backend, message.delivery, message.attempts,
           message.batch_id, message.event_id, message.topic, message.enqueued_at, message.payload::text AS payload,
           message.constraints::text AS constraints, message.errors::text AS errors, message.position, message.suspect,
           message.discard_requested, message.leased_until, message.worker, message.ready_at AS since,
           NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key, NULL::text AS semaphore,
           NULL::text AS result, message.claimed_at AS started_at, NULL::timestamptz AS ended_at,
           statement_timestamp() AS now
    FROM pgbus_messages AS message
    WHERE message.id = %(id)s::bigint
    UNION ALL
    SELECT 'delayed' AS place, 'delayed' AS state, delayed.id, delayed.queue, delayed.priority, delayed.task,
           delayed.backend, delayed.delivery, delayed.attempts, delayed.batch_id, delayed.event_id, delayed.topic,
           delayed.enqueued_at, delayed.payload::text, delayed.constraints::text, delayed.errors::text, 0 AS position,
           false AS suspect, false AS discard_requested, NULL AS leased_until, NULL AS worker, NULL AS since,
           delayed.due_at, delayed.reason, '' AS waits_for, '' AS key, NULL AS semaphore, NULL AS result,
           NULL AS started_at, NULL AS ended_at, statement_timestamp() AS now
    FROM pgbus_delayed AS delayed
    WHERE delayed.id = %(id)s::bigint
    UNION ALL
    SELECT 'parked' AS place, 'parked' AS state, parked.id, parked.queue, parked.priority, parked.task,
           parked.backend, parked.delivery, parked.attempts, parked.batch_id, parked.event_id, parked.topic,
           parked.enqueued_at, parked.payload::text, parked.constraints::text, parked.errors::text, 0 AS position,
           parked.suspect, false AS discard_requested, NULL AS leased_until, NULL AS worker,
           parked.parked_at AS since, parked.due_at, CASE WHEN parked.released THEN 'released' ELSE '' END AS reason,
           parked.waits_for, parked.key, parked.semaphore,
           NULL AS result, NULL AS started_at, NULL AS ended_at, statement_timestamp() AS now
    FROM pgbus_blocked_executions AS parked
    WHERE parked.id = %(id)s::bigint
    UNION ALL
    {_FINISHED_DETAILS}
    WHERE archived.id = %(id)s::bigint
    UNION ALL
    SELECT 'dead' AS place, 'dead' AS state, letter.id, letter.queue, letter.priority, letter.task, letter.backend,
           letter.delivery, letter.attempts, letter.batch_id, letter.event_id, letter.topic, letter.enqueued_at,
           letter.payload::text, letter.constraints::text, letter.errors::text, 0 AS position, false AS suspect,
           false AS discard_requested, NULL AS leased_until, letter.worker, NULL AS since, NULL AS due_at,
           letter.reason, '' AS waits_for, '' AS key, NULL AS semaphore, NULL AS result, letter.started_at,
           letter.died_at AS ended_at, statement_timestamp() AS now
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = %(id)s::bigint
    """
)

# The numbers of parked jobs and of archived jobs, each capped at `limit` + 1.
# ORDER BY serves only to make PostgreSQL use the primary key's index. `storage.queues.stats` counts the other states.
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
# because every job would pay for that index. A discarded job without a note was cancelled. `other` counts duplicates and
# discarded dead letters. If `scanned` reaches `limit`, the period may have more jobs than were read.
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


# --- Archived jobs ------------------------------------------------------------------------------------------

# Changes the outcome of jobs that have called restart() from succeeded to discarded, if they had a cancel request.
# The statement SUCCEED has just archived them in this transaction. It writes a `note` only if there was such a request, so
# `note <> ''` finds those jobs. The note is then cleared, because an empty note marks a discarded job as cancelled.
DISCARD_IF_REQUESTED = Statement(
    sql="""
    UPDATE pgbus_archive
    SET outcome = 'discarded', result = NULL, note = ''
    WHERE id = ANY (%(ids)s::bigint[])
      AND note <> ''
    RETURNING id
    """,
    locks=("archive",),
)


def _last_replacement(id: str) -> str:
    """
    Return the query for the job that does the work of the job `id`, which is an SQL expression.

    The note of a discarded duplicate names the job that replaced it, which may be a duplicate too, so this follows up to
    `limit` jobs. The regular expression `pattern` extracts the id from a note. `followed` has one row for each job on the
    way, and ends with a NULL id at a job that has no such note.
    """
    return f"""
    WITH RECURSIVE followed (id, depth) AS (
        SELECT {id}, 1
        UNION ALL
        SELECT (
                   SELECT substring(archived.note FROM %(pattern)s::text)::bigint
                   FROM pgbus_archive AS archived
                   WHERE archived.id = followed.id
               ),
               followed.depth + 1
        FROM followed
        WHERE followed.id IS NOT NULL
          AND followed.depth < %(limit)s::int
    )
    SELECT id
    FROM followed
    WHERE id IS NOT NULL
    ORDER BY depth DESC
    LIMIT 1
    """


LAST_REPLACEMENT = Statement(sql=_last_replacement("%(id)s::bigint"))

# For each of the jobs `ids` that is a debounced call which a later call has replaced, finds the job that now does its work.
LAST_SUCCESSORS = Statement(
    sql=f"""
    SELECT merged.id, successor.id
    FROM pgbus_archive AS merged
    CROSS JOIN LATERAL ({_last_replacement("merged.id")}) AS successor
    WHERE merged.id = ANY (%(ids)s::bigint[]) AND {IS_DEBOUNCED} AND successor.id > merged.id
    """
)
