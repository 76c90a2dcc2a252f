"""
The statements that renew, read and lock leases, and update or requeue claimed jobs that have no outcome.

A claimed job stays in `pgbus_messages`, with the end of its lease in `leased_until`. That column is NULL for a ready job.

Most statements get their jobs as parallel arrays with one element for each job. `ids`, `deliveries` and `claimed_at` (in
microseconds since 1970) together identify a claim. Two aliases recur:

- `held` is the claims that the caller believes it has.
- `mine` is those of them that the jobs' rows confirm, and whose rows the statement has locked. A job that was requeued or
  claimed again is not among them, so a worker that has lost a lease cannot change the job.

`= ANY (ARRAY[id])` means `= id`, but makes the planner look the job up by its primary key.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    ATTEMPTS,
    HAS_COMPENSATIONS,
    HAS_FAILURE_TASK,
    IS_LIMITED_EVENT,
    JOB,
    USES_ATTEMPT,
    errors_with,
    job,
    lease_expired,
    same_claim,
)

# Returns whether any job of these queues is past its `leased_until`. Other statements allow leases a grace period after
# PostgreSQL starts, but this one does not. It reads few rows, because its caller, a worker with `--burst`, runs it only
# when these queues have no ready jobs. The ORDER BY follows the index, and the LIMIT bounds the work in any case.
ANY_LEASE_EXPIRED = Statement(
    sql="""
    SELECT EXISTS (
        SELECT
        FROM unnest(%(queues)s::text[]) AS mine (queue)
        CROSS JOIN LATERAL (
            SELECT leased_until
            FROM pgbus_messages
            WHERE queue = mine.queue
            ORDER BY priority, suspect, position
            LIMIT 10000
        ) AS message
        WHERE message.leased_until < statement_timestamp()
    ) AS found
    """
)

# An expired lease is never renewed. But no lease counts as expired in the first lease period after PostgreSQL starts,
# because no worker could renew one while it was down.
_IS_RENEWABLE = """(message.leased_until > statement_timestamp()
               OR (message.leased_until IS NOT NULL
                   AND statement_timestamp() < pg_postmaster_start_time() + %(lease)s::interval))"""

# Renews all leases of one process, and returns the renewed jobs, each with whether it was cancelled. A locked row is
# skipped, so that one job cannot hold up the renewal of the others.
#
# It also stores which runs have `started`, which makes a crash count as an attempt. It never clears that flag.
RENEW = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id, held.started
        FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(started)s::boolean[])
             AS held (id, delivery, claimed_at, started)
        JOIN pgbus_messages AS message ON message.id = ANY (ARRAY[held.id])
        WHERE {same_claim("held")}
          AND {_IS_RENEWABLE}
        FOR NO KEY UPDATE OF message SKIP LOCKED
    )
    UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        started = message.started OR mine.started
    FROM mine
    WHERE message.id = ANY (ARRAY[mine.id])
    RETURNING message.id, message.discard_requested
    """,
    locks=("messages",),
)

# Stores the Python call stacks of long-running jobs, so that an operator can see where each one is. `frames` has one JSON
# list for each job. A locked row is skipped, and the result lists the jobs whose stacks were stored.
#
# A stack includes the time of its claim, and readers ignore the stack of another claim. So no later claim needs to clear it.
STORE_STACKS = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id, held.frames
        FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(frames)s::text[])
             AS held (id, delivery, claimed_at, frames)
        JOIN pgbus_messages AS message ON message.id = ANY (ARRAY[held.id])
        WHERE {same_claim("held")}
          AND message.leased_until IS NOT NULL
        FOR NO KEY UPDATE OF message SKIP LOCKED
    )
    UPDATE pgbus_messages AS message
    SET stack = jsonb_build_object(
        'claimed_at', extract(epoch FROM message.claimed_at),
        'since', statement_timestamp(),
        'frames', mine.frames::jsonb)
    FROM mine
    WHERE message.id = ANY (ARRAY[mine.id])
    RETURNING message.id
    """,
    locks=("messages",),
)

# Reads the call stack that STORE_STACKS has stored for a running job, and since when the job has been there. Returns no row
# if the job has no stack, or only one that an earlier claim left behind.
STACK = Statement(
    sql="""
    SELECT message.stack ->> 'frames' AS frames, (message.stack ->> 'since')::timestamptz AS since
    FROM pgbus_messages AS message
    WHERE message.id = %(id)s::bigint
      AND message.leased_until IS NOT NULL
      AND message.stack -> 'claimed_at' = to_jsonb(extract(epoch FROM message.claimed_at))
    """
)

# Reads the latest claim of each job, and whether the job still has a lease, even an expired one. It waits for no lock.
LEASES = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at,
           message.leased_until IS NOT NULL AS leased
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    """
)

# Returns a row if an outcome of this claim can still be stored, with whether the job was cancelled. An expired lease is
# good enough, as long as nobody has requeued the job, which would set `leased_until` to NULL.
OWN_CLAIM = Statement(
    sql=f"""
    SELECT message.discard_requested
    FROM pgbus_messages AS message
    CROSS JOIN (SELECT %(delivery)s::int AS delivery, %(claimed_at)s::float8 AS claimed_at) AS held
    WHERE message.id = %(id)s::bigint
      AND {same_claim("held")}
      AND message.leased_until IS NOT NULL
    """
)

# Locks the jobs that the caller still has leased, and returns their zero-based indexes in the given arrays. Ids would not
# do, because the arrays can have an old and a new claim of the same job.
#
# - `timeout_set` sets `lock_timeout` for the rest of the transaction, unless the parameter is NULL. The CTE runs before the
#   first row is locked, so the timeout applies to this statement too.
# - `held` looks up each place (`nth`) at which the job's id occurs in `ids`, and reads the other two arrays there. A join
#   with the unnested arrays would read all their rows again for each job.
#
# The rows are locked in order of id, so that two such statements cannot deadlock.
LOCK_LEASED = Statement(
    sql=f"""
    WITH timeout_set AS MATERIALIZED (
        SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    )
    SELECT held.nth - 1 AS index
    FROM timeout_set
    CROSS JOIN pgbus_messages AS message
    CROSS JOIN LATERAL (
        SELECT nth, (%(deliveries)s::int[])[nth] AS delivery, (%(claimed_at)s::float8[])[nth] AS claimed_at
        FROM unnest(array_positions(%(ids)s::bigint[], message.id)) AS nth
    ) AS held
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND {same_claim("held")}
      AND message.leased_until IS NOT NULL
    ORDER BY message.id
    FOR UPDATE OF message
    """,
    locks=("messages",),
)

# Locks jobs before their concurrency slot, uniqueness key or claim on an event is revoked. A job whose row is already
# locked is skipped, because its worker is alive or its outcome is being stored.
LOCK_UNLESS_LOCKED = Statement(
    sql="""
    SELECT message.id
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    ORDER BY message.id
    FOR UPDATE SKIP LOCKED
    """,
    locks=("messages",),
    again=("messages",),  # It may run out of the usual locking order: it never waits, so it cannot deadlock.
)

# Reads the state of each job's lease, without locking.
LEASE_STATES = Statement(
    sql=f"""
    SELECT message.id, message.delivery, {USES_ATTEMPT} AS started, message.leased_until IS NOT NULL AS leased,
           {lease_expired("message")} AS lease_expired, {ATTEMPTS} AS attempts
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    ORDER BY message.id
    """
)


# Replaces the constraints of claimed jobs that have not started. `texts` has the new constraints as JSON. A job that was
# requeued or claimed again meanwhile is left alone.
SET_CONSTRAINTS = Statement(
    sql="""
    UPDATE pgbus_messages AS message
    SET constraints = held.constraints::json
    FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(texts)s::text[]) AS held (id, delivery, constraints)
    WHERE message.id = ANY (ARRAY[held.id])
      AND message.delivery = held.delivery
      AND message.leased_until IS NOT NULL
    """,
    locks=("messages",),
    again=("messages",),
)

# The job's error history with a WorkerLost entry added. The parameter `lost` is the text to show as its traceback.
_ERRORS_WITH_WORKER_LOST = errors_with(f"""
    jsonb_build_object(
        'exception', 'django_pgbus.exceptions.WorkerLost',
        'traceback', %(lost)s::text,
        'worker', message.worker,
        'attempt', {ATTEMPTS},
        'started_at', message.claimed_at,
        'failed_at', statement_timestamp())
""")

# Sets `reported` on a job's last error (index -1). That is the WorkerLost entry of a crashed run, whose failure a later
# claim reports on its behalf. The flag keeps further claims from reporting the same crash again. No row is changed unless
# the job is still leased with the caller's delivery number.
MARK_REPORTED = Statement(
    sql="""
    UPDATE pgbus_messages
    SET errors = jsonb_set(errors, ARRAY['-1', 'reported'], 'true'::jsonb)
    WHERE id = %(id)s::bigint
      AND delivery = %(delivery)s::int
      AND leased_until IS NOT NULL
    """,
    locks=("messages",),
)

# Requeues jobs whose claim ended without an outcome. Either the worker gave the job back, or its process died. A job's
# delivery number rises, so that the old run cannot store an outcome.
#
# Beside the claims, the arrays give for each job:
#
# - `counted`: whether the run counts as an attempt, and gets a WorkerLost error. If not, the attempt that the claim has
#   added is subtracted again.
# - `suspects`: whether to mark the job as a suspect, to be rerun in isolation. A job that is one stays one.
# - `keep_positions`: whether the job stays where it is in its queue. Otherwise it goes to the end.
#
# `claimed_at` may be NULL if the caller has read and locked the row in this transaction. A cancelled job is left alone,
# and the caller archives it with DISCARD_CLAIMED.
#
# The result tells the caller whether each job may hold a slot, a uniqueness key or an event claim.
REQUEUE = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id, held.counted, held.suspect, held.keeps_position
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(counted)s::boolean[],
                    %(suspects)s::boolean[], %(keep_positions)s::boolean[])
             AS held (id, delivery, claimed_at, counted, suspect, keeps_position) ON message.id = ANY (ARRAY[held.id])
        WHERE message.delivery = held.delivery
          AND (held.claimed_at IS NULL OR message.claimed_at = to_timestamp(held.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
          AND NOT message.discard_requested
        ORDER BY held.id
        FOR UPDATE OF message
    )
    UPDATE pgbus_messages AS message
    SET leased_until = NULL,
        delivery = message.delivery + 1,
        attempts = {ATTEMPTS} - CASE WHEN mine.counted THEN 0 ELSE 1 END,
        errors = CASE WHEN mine.counted THEN {_ERRORS_WITH_WORKER_LOST} ELSE message.errors END,
        suspect = message.suspect OR mine.suspect,
        started = false,
        ready_at = statement_timestamp(),
        position = CASE WHEN mine.keeps_position THEN message.position ELSE nextval('pgbus_position') END
    FROM mine
    WHERE message.id = ANY (ARRAY[mine.id])
    RETURNING message.id, message.queue, message.priority, message.suspect, message.position,
              message.constraints IS NOT NULL AS constrained, message.event_id, {IS_LIMITED_EVENT}
    """,
    locks=("messages",),
    again=("messages",),
)

# Finds the jobs that an exited worker process still has leased.
#
# The `worker` column is not indexed, because each claim would then add index entries, and not be a heap-only (HOT) update.
# So the statement reads the first `limit` jobs of each level, and filters those. That is enough, since workers claim the
# lowest positions first.
HELD_BY = Statement(
    sql="""
    SELECT first_jobs.id, first_jobs.delivery, (extract(epoch FROM first_jobs.claimed_at) * 1000000)::bigint AS claimed_at
    FROM (
        SELECT queue, priority, suspect
        FROM pgbus_levels
        ORDER BY queue, priority, suspect
        LIMIT 1000
    ) AS level
    CROSS JOIN LATERAL (
        SELECT message.id, message.delivery, message.claimed_at, message.worker, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect
        ORDER BY message.position
        LIMIT %(limit)s::int
    ) AS first_jobs
    WHERE first_jobs.worker = %(worker)s::uuid
      AND first_jobs.leased_until IS NOT NULL
    ORDER BY first_jobs.id
    """
)

# Requeues the jobs whose expired leases a poll has found, and marks them as suspects, to be rerun in isolation. The
# delivery number is not incremented here. Until the next claim does that, the NULL lease rejects the old worker's writes.
#
# - `expired` locks the jobs whose leases are still expired. It leaves cancelled jobs, which DISCARD_CLAIMED archives. Its
#   `started` is false if the job's worker was stopping, because the platform, not the job, has then killed the process.
# - `judged` decides which runs are `counted` as attempts. Normally that is each one that had started. But if the same
#   process had started a suspect from an earlier crash, that job is the likely cause, and only it is counted.
#
# A counted run gets a WorkerLost error. For any other, the attempt that the claim has added is subtracted again.
REQUEUE_EXPIRED = Statement(
    sql=f"""
    WITH expired AS (
        SELECT message.id, message.worker, message.suspect, {USES_ATTEMPT} AS started
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND {lease_expired("message")}
          AND NOT message.discard_requested
        ORDER BY message.id
        FOR UPDATE OF message SKIP LOCKED
    ), judged AS (
        SELECT expired.id,
               expired.started AND (expired.suspect OR NOT EXISTS (
                   SELECT 1
                   FROM expired AS other
                   WHERE other.worker = expired.worker
                     AND other.suspect
                     AND other.started
               )) AS counted
        FROM expired
    )
    UPDATE pgbus_messages AS message
    SET leased_until = NULL,
        attempts = {ATTEMPTS} - CASE WHEN judged.counted THEN 0 ELSE 1 END,
        errors = CASE WHEN judged.counted THEN {_ERRORS_WITH_WORKER_LOST} ELSE message.errors END,
        suspect = true,
        started = false,
        ready_at = statement_timestamp(),
        position = nextval('pgbus_position')
    FROM judged
    WHERE message.id = ANY (ARRAY[judged.id])
    RETURNING message.id, message.queue, message.priority, message.suspect, message.position
    """,
    locks=("messages",),
)

# Archives cancelled jobs as discarded when their worker has stopped or crashed, instead of requeueing them.
#
# - `mine` locks the jobs that have a cancel request. A NULL in `deliveries` matches any claim whose lease has expired, and
#   a NULL in `claimed_at` matches any claim time. A job whose row is locked is skipped, and a later poll finds it once its
#   lease has expired.
# - `gone` deletes them from their queues.
# - The INSERT archives them. `started_at` is the time of the claim, or NULL for the ids in `never_ran`.
#
# The result tells the caller what else must end with each job (see `EndedJob`).
DISCARD_CLAIMED = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[])
             AS held (id, delivery, claimed_at) ON message.id = ANY (ARRAY[held.id])
        WHERE message.discard_requested
          AND (held.claimed_at IS NULL OR message.claimed_at = to_timestamp(held.claimed_at / 1e6))
          AND (message.delivery = held.delivery
               OR (held.delivery IS NULL
                   AND {lease_expired("message")}))
        ORDER BY held.id
        FOR UPDATE OF message SKIP LOCKED
    ), gone AS (
        DELETE FROM pgbus_messages AS message
        WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("message")}, message.worker, message.claimed_at
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
    SELECT {JOB}, 'discarded', '', worker, CASE WHEN id <> ALL (%(never_ran)s::bigint[]) THEN claimed_at END
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_COMPENSATIONS},
              {IS_LIMITED_EVENT},
              {HAS_FAILURE_TASK}
    """,
    locks=("messages",),
    again=("messages",),
)
