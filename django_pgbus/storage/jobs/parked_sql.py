"""
The statements that park jobs, and that find, promote and discard parked jobs. `blocked_executions.py` runs most of them.

A parked job's `waits_for` and `key` tell what it waits for: 'semaphore' is a concurrency slot, 'key' a uniqueness key, and
'rate' a rate limit's token. A job with a `due_at` first waits for that time. Once `due_at` is NULL, the job is due, and
can be promoted. A job gives way when it gets a `due_at` so that younger jobs can pass it.

These idioms recur:

- `ORDER BY due_at, priority DESC, id` is the order of the index on one key's jobs. Among due jobs, it is the order of
  promotion.
- A loose index scan is a recursive query that jumps from each distinct value in an index to the next, and so reads one row
  for each value.
- `OFFSET 0` and `= ANY (ARRAY...)` only make PostgreSQL look rows up by index (see `Statement`).
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    ATTEMPTS,
    CANCELLED_RULES,
    HAS_COMPENSATIONS,
    HAS_FAILURE_TASK,
    IS_PARENT,
    JOB,
    SHARE,
    first_jobs_of_share,
    is_ordered,
    job,
    next_has_share,
    queue_paused,
    same_claim,
    share_of,
)

# The end of the note with which a duplicate job is archived, as in "Job 7 held its key."
DUPLICATE_NOTE_END = " held its key."

# How long MAKE_DUE postpones a job whose slot an operator has released, while jobs that were parked before it still wait.
RELEASED_RECHECK = "interval '2 seconds'"
# Whether a job has stored a step. `{}` is the job's table alias.
_HAS_STEPS = "EXISTS (SELECT FROM pgbus_steps AS step WHERE step.job_id = {}.id OFFSET 0)"
# Part of PARK: whether the job that holds the wanted uniqueness key has a cancel request. `held` is the row of parameters
# for the job to park, so `held.key` is that key. The result is NULL if the holder is neither ready nor running.
_KEY_HOLDER_IS_CANCELLED = """(
    SELECT holder.discard_requested
    FROM pgbus_messages AS holder
    WHERE holder.id = (SELECT message_id FROM pgbus_uniqueness_keys WHERE key = held.key)
)"""
# Part of PARK: whether the uniqueness key `held.key` is only reserved for a job that has not started. A reservation is a
# 'while_executing' row without a delivery number. It counts only if its job has on_conflict="reject", which under that
# strategy means that the job waits for its key. If it counted for a job that could itself be discarded, duplicates would
# keep parking behind each other.
#
# `strategy`, `delivery` and `message_id` are columns of the key's row. The reserving job is either in its queue or parked,
# and `strpos()` searches the JSON of its constraints as text.
_KEY_IS_ONLY_RESERVED = """(
    SELECT strategy = 'while_executing' AND delivery IS NULL AND strpos(coalesce(
        (SELECT constraints FROM pgbus_messages WHERE id = message_id),
        (SELECT constraints FROM pgbus_blocked_executions WHERE id = message_id)
    )::text, '"on_conflict": "reject"') > 0
    FROM pgbus_uniqueness_keys
    WHERE key = held.key
)"""

# Move claimed jobs to `pgbus_blocked_executions`, to wait for a slot or a uniqueness key. No attempt is counted.
#
# A job is archived as discarded instead if it has a cancel request, or if a `drop_reason` marks it as a duplicate. A
# duplicate's note names the job that holds its key. The `drop_reason` is ignored in three cases:
#
# - The job has stored a step. Its work would stay half done.
# - The key's holder is cancelled. Neither job would do the work.
# - The key is only reserved for a job that has not started. No job is running with it, and that can last as long as the
#   wait in a queue or for a limit.
#
# A `delivery_increment` of 1 changes the job's delivery number, so that the current run cannot store an outcome.
# Only a job that has snoozed has a `due_in`, in seconds. It has run without a crash, so it is no longer a suspect. Any other
# job gets a NULL `due_at`, and is due at once. `semaphore` is the job's concurrency key, even if it waits for something
# else, and `deadline` is the Unix time at which a sweep ends the wait.
#
# The steps are:
#
# - `request` locks the jobs that the worker still has leased. `held` has one row of parameters for each job.
# - `removed` deletes them from the queue, and subtracts the attempt that the claim has counted.
# - `holders` finds, for each duplicate, the job that holds its key, in whichever table that job is.
# - `parked` and `archived` insert each job into one of the two tables. A duplicate whose holder was not found gets its
#   `drop_reason` as its note.
PARK = Statement(
    sql=f"""
    WITH request AS (
        SELECT message.id, held.waits_for, held.key, held.semaphore, held.due_in, held.delivery_increment, held.deadline,
               CASE
                   WHEN held.drop_reason <> ''
                    AND NOT {_HAS_STEPS.format("message")}
                    AND {_KEY_HOLDER_IS_CANCELLED} IS NOT TRUE
                    AND {_KEY_IS_ONLY_RESERVED} IS NOT TRUE
                   THEN held.drop_reason
                   ELSE ''
               END AS drop_reason
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(waits_for)s::text[],
                    %(keys)s::text[], %(semaphores)s::text[], %(due_in)s::float8[], %(delivery_increments)s::int[],
                    %(drop_reasons)s::text[], %(deadlines)s::float8[])
             AS held (id, delivery, claimed_at, waits_for, key, semaphore, due_in, delivery_increment, drop_reason,
                      deadline)
             ON message.id = ANY (ARRAY[held.id])
        WHERE {same_claim("held")}
          AND message.leased_until IS NOT NULL
        ORDER BY held.id
        FOR UPDATE OF message
    ), removed AS (
        DELETE FROM pgbus_messages AS message
        USING request
        WHERE message.id = ANY (ARRAY[request.id])
        RETURNING {job("message", attempts=f"{ATTEMPTS} - 1")},
                  message.suspect, message.worker,
                  message.discard_requested OR request.drop_reason <> '' AS discarded,
                  request.waits_for, request.key, request.semaphore, request.due_in, request.delivery_increment,
                  request.drop_reason, request.deadline
    ), parked AS (
        INSERT INTO pgbus_blocked_executions ({JOB}, suspect, waits_for, key, semaphore, due_at, deadline)
        SELECT {job(delivery="delivery + delivery_increment")}, suspect AND due_in IS NULL AS is_still_suspect,
               waits_for, key, semaphore, statement_timestamp() + make_interval(secs => due_in), deadline
        FROM removed
        WHERE NOT discarded
    ), holders AS (
        SELECT removed.id AS dropped_id, holder.id AS holder_id, holder.task AS holder_task
        FROM removed
        CROSS JOIN LATERAL (SELECT message_id FROM pgbus_uniqueness_keys WHERE key = removed.key OFFSET 0) AS key_row
        CROSS JOIN LATERAL (
            SELECT id, task FROM pgbus_messages WHERE id = key_row.message_id
            UNION ALL
            SELECT id, task FROM pgbus_delayed WHERE id = key_row.message_id
            UNION ALL
            SELECT id, task FROM pgbus_blocked_executions WHERE id = key_row.message_id
            LIMIT 1
        ) AS holder
        WHERE removed.drop_reason <> ''
    ), archived AS (
        INSERT INTO pgbus_archive ({JOB}, outcome, note, worker)
        SELECT {JOB}, 'discarded', coalesce('Job ' || holder_id || '{DUPLICATE_NOTE_END}', drop_reason), worker
        FROM removed
        LEFT JOIN holders ON dropped_id = removed.id
        WHERE discarded
    )
    SELECT id, discarded, batch_id, {HAS_FAILURE_TASK}, holder_id, holder_task
    FROM removed
    LEFT JOIN holders ON dropped_id = removed.id
    """,
    locks=("messages",),
    again=("messages",),
)

# Move parked jobs to their queues. The parameters are parallel arrays, and `nth` is a job's index in them.
#
# - `ordinals`, `durations`: the number and the duration of the concurrency slot to create for the job, or NULL for no slot.
# - `constraints`: new constraints for a job whose task no longer declares a limit, or NULL to keep the stored ones.
#
# `unparked` deletes the parked rows, and `slot` creates the slots. A slot's `ordered` records whether its job's limit runs
# the key's jobs in order. The jobs enter their queues in the order of `ids`. The caller must have locked them.
PROMOTE = Statement(
    sql=f"""
    WITH unparked AS (
        DELETE FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (%(ids)s::bigint[])
        RETURNING {job("blocked")}, blocked.suspect, blocked.key, array_position(%(ids)s::bigint[], blocked.id) AS nth
    ), slot AS (
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        SELECT id, key, (%(ordinals)s::int[])[nth], (%(durations)s::float8[])[nth], {is_ordered("constraints")} IS TRUE
        FROM unparked
        WHERE (%(ordinals)s::int[])[nth] IS NOT NULL
        ON CONFLICT DO NOTHING -- above READ COMMITTED, a conflict then raises a serialization failure (40001)
    )
    INSERT INTO pgbus_messages ({JOB}, suspect)
    SELECT {job(constraints="coalesce((%(constraints)s::text[])[nth]::json, constraints)")}, suspect
    FROM unparked
    ORDER BY nth
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("blocked_executions",),
)


def awaited_keys(waits_for: str, *, after: str = "%(after)s::text", limit: str = "%(limit)s::int") -> str:
    """
    Return a query for the distinct keys that due jobs wait for. Each argument is an SQL expression.

    It is a loose index scan: `awaited` starts with the first key above `after`, and each step adds the
    `following` key, until `nth` reaches `limit`.

    `COLLATE "C"` and `length(key) > 0` repeat the definition of the partial index `pgbus_blocked_awaited`, so that
    PostgreSQL can use that index.
    """
    return f"""
    WITH RECURSIVE awaited AS (
        (
            SELECT blocked.key, 1 AS nth
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = {waits_for}
              AND blocked.key COLLATE "C" > {after}
              AND blocked.due_at IS NULL
              AND length(blocked.key) > 0
            ORDER BY blocked.key COLLATE "C"
            LIMIT 1
        )
        UNION ALL
        SELECT following.key, awaited.nth + 1
        FROM awaited
        CROSS JOIN LATERAL (
            SELECT blocked.key
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.waits_for = {waits_for}
              AND blocked.key COLLATE "C" > awaited.key
              AND blocked.due_at IS NULL
              AND length(blocked.key) > 0
            ORDER BY blocked.key COLLATE "C"
            LIMIT 1
        ) AS following
        WHERE awaited.nth < {limit}
    )
    SELECT awaited.key
    FROM awaited
    ORDER BY awaited.key COLLATE "C"
    LIMIT {limit}
    """


# List up to `limit` keys for which due jobs wait with this `waits_for`, in byte order, starting after the key `after`.
AWAITED_KEYS = Statement(sql=awaited_keys("%(waits_for)s::text"))

# Part of MAKE_DUE: whether a job that was parked before `candidate` still waits for a slot of the same key. `candidate` is
# a parked job whose slot an operator has released. `ahead` has the key's next 1,000 due jobs. Those in paused queues are
# ignored, because they cannot take the slot. `concurrency/released.py` does the same for shares at their cap.
_EARLIER_JOB_WAITS = f"""EXISTS (
    SELECT
    FROM (
        SELECT other.queue, other.parked_at
        FROM pgbus_blocked_executions AS other
        WHERE other.waits_for = 'semaphore' AND other.key = candidate.key AND other.due_at IS NULL
        ORDER BY other.due_at, other.priority DESC, other.id
        LIMIT 1000
    ) AS ahead
    WHERE ahead.parked_at < candidate.parked_at AND NOT {queue_paused("ahead.queue")}
)"""


def earlier_job_of_share_waits(share: str, **selection: str) -> str:
    """Return SQL for whether a job of `share` that was parked before `candidate` waits for a slot of the same key."""
    jobs = first_jobs_of_share("candidate.key", share, 100, **selection)
    return f"EXISTS (SELECT FROM {jobs} AS waiter WHERE waiter.parked_at < candidate.parked_at)"


# Slots, uniqueness keys and rate tokens go to the oldest job, so jobs that keep snoozing or failing could take them all.
# A job's delivery number rises each time that it comes back. So that number is divided into cycles, and during the last part
# of each cycle the job gives way: it is postponed for as long as younger jobs wait that were parked before it.
#
# For the rest of the cycle it keeps its place. Say a job needs both a uniqueness key and a rate token, and other jobs keep
# asking for each of them. If the job always gave way, it would never get the two at once.
#
# A job gives way while its delivery number, modulo the cycle, is at least GIVES_WAY_FROM. That is high enough that a
# rate-limited job does not reach it in its first five attempts.
GIVES_WAY_FROM = 13
_DELIVERY_CYCLE = 17  # a prime, so that a loop cannot always step over the numbers at which it gives way
GIVE_WAY_SECONDS = 0.25  # until the first check of whether the other jobs still wait

# The following are the parts of _GIVES_WAY, in which `candidate` is the parked job that may have to give way.
#
# True for 4 of every 17 delivery numbers. The number rises when a job is claimed, and when it is parked at its claim.
_IS_TURN_TO_GIVE_WAY = f"mod(candidate.delivery, {_DELIVERY_CYCLE}) >= {GIVES_WAY_FROM}"
# An ordered job must keep its place among the jobs of its concurrency key, so it gives way only for a rate token.
_MAY_BE_PASSED = f"""(candidate.waits_for = 'rate' OR NOT {is_ordered("candidate.constraints")})"""
# The younger job may never start, so a job gives way for at most the age that it had when it was parked.
_HAS_WAITED_LESS_THAN_ITS_AGE = (
    "statement_timestamp() - candidate.parked_at < candidate.parked_at - candidate.enqueued_at"
)
# A rate-limited job stays parked if its queue has no worker. So a job `younger` in another queue counts only while workers
# are taking the key's tokens: the next token (`next_at`) has been ready for less than a second, if at all.
_YOUNGER_JOB_CAN_START = """(candidate.waits_for <> 'rate' OR younger.queue = candidate.queue OR (
              SELECT next_at > statement_timestamp() - interval '1 second' FROM pgbus_rate_limits WHERE key = candidate.key
          ))"""

# `younger` has the next 100 due jobs with the same key and priority that were enqueued after `candidate`. It gives way if
# one of those was parked before it and could start. Uniqueness keys and tokens go by age, whatever the share.
_YOUNGER_JOB_WAITS = f"""EXISTS (
    SELECT
    FROM (
        SELECT other.queue, other.parked_at
        FROM pgbus_blocked_executions AS other
        WHERE other.waits_for = candidate.waits_for AND other.key = candidate.key AND other.due_at IS NULL
          AND other.priority = candidate.priority AND other.id > candidate.id
        ORDER BY other.due_at, other.priority DESC, other.id
        LIMIT 100
    ) AS younger
    WHERE younger.parked_at < candidate.parked_at
      AND NOT {queue_paused("younger.queue")}
      AND {_YOUNGER_JOB_CAN_START}
)"""
# For a slot, only the job's own share counts, because the others get their turns anyway. Jobs without a share are one share.
_YOUNGER_JOB_OF_SHARE_WAITS = earlier_job_of_share_waits(
    share_of("candidate.constraints"), priority="candidate.priority", after="candidate.id"
)

# Whether the parked job `candidate` gives way now. Unless the cheap conditions after WHEN hold, no other job is read, and
# the result is NULL, which counts as false.
_GIVES_WAY = f"""CASE
    WHEN {_IS_TURN_TO_GIVE_WAY}
     AND candidate.waits_for IN ('semaphore', 'key', 'rate')
     AND {_MAY_BE_PASSED}
     AND {_HAS_WAITED_LESS_THAN_ITS_AGE}
    THEN CASE WHEN candidate.waits_for = 'semaphore' THEN {_YOUNGER_JOB_OF_SHARE_WAITS} ELSE {_YOUNGER_JOB_WAITS} END
END"""

# Part of MAKE_DUE: how long the job `blocked`, which gives way, is postponed until the next check. That is an eighth of the
# time for which it has been parked, within two bounds. The checks become rarer because each one rewrites the job's row.
_GIVE_WAY_RECHECK = f"""least(
    greatest((statement_timestamp() - blocked.parked_at) / 8, interval '{GIVE_WAY_SECONDS} seconds'), interval '30 seconds'
)"""

# Of these parked jobs, find those that give way now. Their ids are grouped by `waits_for`, because SET_DUE postpones jobs
# of one kind at a time.
FIND_GIVING_WAY = Statement(
    sql=f"""
    SELECT candidate.waits_for, array_agg(candidate.id) AS ids
    FROM pgbus_blocked_executions AS candidate
    WHERE candidate.id = ANY (%(ids)s::bigint[])
      AND {_GIVES_WAY}
    GROUP BY candidate.waits_for
    """
)

# Mark parked jobs as due once their scheduled time has passed, so that they can get a slot or a uniqueness key. `due_at`
# becomes NULL, which means due. Its old value goes to `parked_at`, from which the waiting time is measured. Only the
# returned rows are locked.
#
# Two kinds of job are postponed instead. They get a new `due_at`, keep their `parked_at`, and are returned too:
#
# - A job whose slot an operator has taken away (`released`) must not get it back ahead of the jobs parked before it.
# - A job that keeps coming back gives way to younger ones.
#
# The inner LIMIT applies to each queue, and the outer LIMIT to all together. `is_behind_shares` marks a released job that
# was postponed on a key with shares.
MAKE_DUE = Statement(
    sql=f"""
    WITH due AS MATERIALIZED (
        SELECT candidate.id,
               CASE WHEN candidate.released THEN {_EARLIER_JOB_WAITS} ELSE {_GIVES_WAY} END AS is_postponed
        FROM unnest(%(queues)s::text[]) AS wanted (queue)
        CROSS JOIN LATERAL (
            SELECT waiting.id, waiting.key, waiting.released, waiting.parked_at, waiting.waits_for, waiting.queue,
                   waiting.priority, waiting.delivery, waiting.enqueued_at, waiting.constraints
            FROM pgbus_blocked_executions AS waiting
            WHERE waiting.queue = wanted.queue
              AND waiting.due_at <= statement_timestamp()
            ORDER BY waiting.due_at
            LIMIT %(limit)s::int
            FOR UPDATE SKIP LOCKED
        ) AS candidate
        LIMIT %(limit)s::int
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET (due_at, parked_at) = (
        SELECT CASE WHEN is_postponed THEN statement_timestamp() + recheck END,
               CASE WHEN is_postponed THEN blocked.parked_at ELSE blocked.due_at END
        FROM (
            SELECT blocked.id = ANY (ARRAY(SELECT id FROM due WHERE is_postponed)) AS is_postponed,
                   CASE WHEN blocked.released THEN {RELEASED_RECHECK} ELSE {_GIVE_WAY_RECHECK} END AS recheck
        ) AS job
    )
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM due))
    RETURNING blocked.waits_for, blocked.key,
              CASE WHEN blocked.released AND blocked.due_at IS NOT NULL THEN {next_has_share("blocked.key")} END
                  AS is_behind_shares
    """,
    locks=("blocked_executions",),
)

# Mark jobs that wait for a slot or a uniqueness key as due ahead of their scheduled time, because an operator runs them now
# or a suspended job is woken. `locked_jobs` locks them in id order, which prevents deadlocks.
MAKE_DUE_NOW = Statement(
    sql="""
    WITH locked_jobs AS (
        SELECT waiting.id
        FROM pgbus_blocked_executions AS waiting
        WHERE waiting.id = ANY (%(ids)s::bigint[])
          AND waiting.due_at IS NOT NULL
        ORDER BY waiting.id
        FOR UPDATE OF waiting
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET due_at = NULL,
        parked_at = statement_timestamp()
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM locked_jobs))
    RETURNING blocked.id, blocked.waits_for, blocked.key
    """,
    locks=("blocked_executions",),
)

# List the queues that have parked jobs with a `due_at`, for a sweep to pass to MAKE_DUE. This is a loose index scan: `found`
# starts with the first such queue, and each step adds the `following` one.
FIND_DUE_QUEUES = Statement(
    sql="""
    WITH RECURSIVE found AS (
        (
            SELECT queue
            FROM pgbus_blocked_executions
            WHERE due_at IS NOT NULL
            ORDER BY queue
            LIMIT 1
        )
        UNION ALL
        SELECT following.queue
        FROM found
        CROSS JOIN LATERAL (
            SELECT blocked.queue
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.queue > found.queue
              AND blocked.due_at IS NOT NULL
            ORDER BY blocked.queue
            LIMIT 1
        ) AS following
    )
    SELECT queue
    FROM found
    LIMIT 10000
    """
)

# Lock up to `limit` jobs that wait for one key, skipping those that another transaction has locked. In the order of the
# index, those with a `due_at` come first, and the others follow by priority and id.
LOCK_PARKED_OF_KEY = Statement(
    sql="""
    SELECT blocked.id
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.waits_for = %(waits_for)s::text
      AND blocked.key = %(key)s::text
    ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# Set the `due_at` of parked jobs to `seconds` from now. If `seconds` is NULL, so is `due_at`, and the jobs are due. A job is
# skipped if it is locked, or if it has come to wait for something other than `waits_for`.
SET_DUE = Statement(
    sql="""
    WITH locked_jobs AS (
        SELECT waiting.id
        FROM pgbus_blocked_executions AS waiting
        WHERE waiting.id = ANY (%(ids)s::bigint[])
          AND waiting.waits_for = %(waits_for)s::text
        ORDER BY waiting.id
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET due_at = statement_timestamp() + make_interval(secs => %(seconds)s::float8)
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM locked_jobs))
    RETURNING blocked.id, blocked.queue, blocked.priority
    """,
    locks=("blocked_executions",),
)

# Whether a parked job belongs to the share with the hash `only_share`. If that is NULL, every job does. No index has the
# shares of jobs that are not due, so an operator who discards one share goes through the jobs of its key.
_IN_SHARE = f"coalesce({SHARE} = %(only_share)s::text, true)"

# Select the jobs that wait for one concurrency or uniqueness key, so that an operator can discard them. `up_to` and
# `seen_at` exclude jobs that began to wait after the operator saw the confirmation page. Jobs that have stored a step
# are left out. The descending order puts due jobs (`due_at` is NULL) first, so that repeated calls need not scan past
# the same sleeping jobs to find them.
_DISCARDABLE = f"""
    SELECT blocked.id
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.waits_for = %(waits_for)s::text
      AND blocked.key = %(key)s::text
      AND {_IN_SHARE}
      AND blocked.id <= %(up_to)s::bigint
      AND (%(seen_at)s::timestamptz IS NULL OR blocked.parked_at <= %(seen_at)s::timestamptz)
      AND NOT {_HAS_STEPS.format("blocked")}
    ORDER BY blocked.due_at DESC, blocked.priority, blocked.id DESC
    LIMIT %(limit)s::int
"""

# Find them without locking, which includes those that LOCK_DISCARDABLE skips.
FIND_DISCARDABLE = Statement(sql=_DISCARDABLE)

LOCK_DISCARDABLE = Statement(
    sql=f"""
    {_DISCARDABLE}
    FOR UPDATE OF blocked SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# List the jobs that a discard of these keys would archive. `blocked` has the first `limit` jobs that wait for the keys, key
# by key. `wanted` has the keys, sorted and without repeats. A discard spares the jobs that have stored a step
# (`_HAS_STEPS`). They are left out only afterwards, so that no more than `limit` jobs are read.
PREVIEW_DISCARD = Statement(
    sql=f"""
    SELECT blocked.id
    FROM (
        SELECT job.id
        FROM (SELECT key FROM unnest(%(keys)s::text[]) AS key GROUP BY key ORDER BY key) AS wanted
        CROSS JOIN LATERAL (
            SELECT id
            FROM pgbus_blocked_executions
            WHERE waits_for = %(waits_for)s::text
              AND key = wanted.key
              AND {_IN_SHARE}
            ORDER BY due_at, priority DESC, id
            LIMIT %(limit)s::int
        ) AS job
        LIMIT %(limit)s::int
    ) AS blocked
    WHERE NOT {_HAS_STEPS.format("blocked")}
    """
)

# Count the jobs with a stored step among the first `limit` jobs that wait for one key. `scanned` is the number of
# jobs that were read, from which the caller sees whether there may be more.
COUNT_WITH_STEPS = Statement(
    sql=f"""
    SELECT count(*) AS scanned, count(*) FILTER (WHERE {_HAS_STEPS.format("blocked")}) AS with_steps
    FROM (
        SELECT id
        FROM pgbus_blocked_executions
        WHERE waits_for = %(waits_for)s::text
          AND key = %(key)s::text
          AND {_IN_SHARE}
        ORDER BY due_at, priority DESC, id
        LIMIT %(limit)s::int
    ) AS blocked
    """
)

# Count up to `limit` jobs of each key, and tell when the first and the last of those were enqueued, in microseconds since
# 1970. A key without parked jobs has no row.
COUNT_OF_KEYS = Statement(
    sql="""
    SELECT wanted.key, count(*) AS number,
           (extract(epoch FROM min(job.enqueued_at)) * 1e6)::bigint AS oldest,
           (extract(epoch FROM max(job.enqueued_at)) * 1e6)::bigint AS newest
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT blocked.enqueued_at
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = %(waits_for)s::text
          AND blocked.key = wanted.key
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT %(limit)s::int
    ) AS job
    GROUP BY wanted.key
    ORDER BY oldest, wanted.key
    """
)

# Archive parked jobs as discarded, and return what else must end with each (see `EndedJob`). `locked_jobs` locks them in
# id order, which prevents deadlocks.
DISCARD_PARKED = Statement(
    sql=f"""
    WITH locked_jobs AS (
        SELECT blocked.id
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (%(ids)s::bigint[])
        ORDER BY blocked.id
        FOR UPDATE OF blocked
    ), unparked AS (
        DELETE FROM pgbus_blocked_executions AS blocked
        WHERE blocked.id = ANY (ARRAY(SELECT id FROM locked_jobs))
        RETURNING {job("blocked")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM unparked
    RETURNING id, batch_id, {CANCELLED_RULES},
              {IS_PARENT},
              {HAS_COMPENSATIONS}, {HAS_FAILURE_TASK}
    """,
    locks=("blocked_executions",),
)

# Two queries for a WITH RECURSIVE clause, which tell whether any parked job is due without scanning the table. A job is due
# if `awaited` has a row (a job already marked as due), or if a `due_at` in `scheduled` has passed.
#
# In `awaited`, `length(key) > 0` and the ORDER BY repeat the definition of a partial index, so that PostgreSQL uses it.
FIRST_PARKED_JOBS = """scheduled AS ( -- the first scheduled parked job of each queue, by a loose index scan
        (SELECT queue, due_at FROM pgbus_blocked_executions WHERE due_at IS NOT NULL ORDER BY queue, due_at LIMIT 1)
        UNION ALL
        SELECT following.queue, following.due_at
        FROM scheduled
        CROSS JOIN LATERAL (
            SELECT blocked.queue, blocked.due_at
            FROM pgbus_blocked_executions AS blocked
            WHERE blocked.queue > scheduled.queue
              AND blocked.due_at IS NOT NULL
            ORDER BY blocked.queue, blocked.due_at
            LIMIT 1
        ) AS following
    ), awaited AS ( -- the first entry of the index pgbus_blocked_awaited
        SELECT key
        FROM pgbus_blocked_executions
        WHERE due_at IS NULL
          AND length(key) > 0
        ORDER BY waits_for, key COLLATE "C"
        LIMIT 1
    )"""
