"""
The SQL statements for the messages, delayed, archive and dead-letter tables. Use them as `sql.CLAIM`.

Claims, polls, heartbeats and moves of due jobs never wait for a row lock. Storing a job's outcome may wait for a
heartbeat or a claim on the same row, and each of those is one short statement. These statements wait for an
application's transaction only when that transaction has locked the job, for example by discarding it.

A worker identifies its claim on a job (a "delivery") by job id, delivery number and `claimed_at` (see `Token` in
message.py). Timestamps that are sent or returned once per job are microseconds since 1970 (see postgres/values.py),
which a float8 holds exactly.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the query planner. See `Statement` for the reason.
"""

import re

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import (
    ATTEMPTS,
    HAS_COMPENSATIONS,
    JOB,
    LEASES_CAN_EXPIRE,
    SERVER_IDENTITY,
    USES_ATTEMPT,
    above_floor,
    errors_with,
    job,
    lease_expired,
    levels_of,
    same_claim,
)

# --- Insert new jobs, and move delayed jobs to the messages table -------------------------------------------

# It returns the time in binary form because the statement is parsed and planned for every job, and extract() with its
# arithmetic would add a sixth to the server's CPU time.
SEND = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload)
    VALUES (%(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, %(payload)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """
)

# The same for a job that already has its id, and whose constraints need nothing at enqueue.
SEND_WITH_ID = Statement(
    sql="""
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints)
    VALUES (%(id)s::bigint, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text,
            %(payload)s::json, %(constraints)s::json)
    RETURNING id, position, timestamptz_send(enqueued_at) AS enqueued_at
    """
)


def send_with_new_id(allocation: str) -> str:
    """Return SEND_WITH_ID for an id that is allocated by the same statement. `allocation` returns it as `id`."""
    return f"WITH allocated AS ({allocation})" + SEND_WITH_ID.sql.replace(
        "%(id)s::bigint", "(SELECT id FROM allocated)"
    )


def send_later_with_new_id(allocation: str) -> str:
    """Return the same for a job that has a due time. It takes and returns what SEND_LATER does, for one payload."""
    job = "id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload, constraints"
    return f"""
    WITH allocated AS ({allocation}), sent AS (
        SELECT id, %(payload)s::json AS payload, %(constraints)s::json AS constraints,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + %(due_in)s::interval) AS due_at
        FROM allocated
    ), ready AS (
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints)
        SELECT {job} FROM sent WHERE due_at <= statement_timestamp()
        RETURNING position
    ), later AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, constraints, due_at, reason)
        SELECT {job}, due_at, 'scheduled' FROM sent WHERE due_at > statement_timestamp()
    )
    SELECT id,
           (SELECT position FROM ready) AS position,
           statement_timestamp() AS enqueued_at,
           extract(epoch FROM due_at - statement_timestamp())::float8 AS due_in
    FROM sent
    """


# Inserts one ready job per payload. The sequence assigns ids in row order, so the ids ascend in the order of the
# payloads.
SEND_MANY = Statement(
    sql="""
    INSERT INTO pgbus_messages (queue, priority, task, backend, payload, batch_id)
    SELECT %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, sent.payload::json,
           %(batch)s::bigint
    FROM unnest(string_to_array(%(payloads)s::text, chr(30))) WITH ORDINALITY AS sent (payload, ordinal)
    ORDER BY sent.ordinal
    RETURNING id, position, (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at
    """
)

# Inserts jobs that have a due time. Those that are already due go straight to the messages table. `due_in` is relative
# to the database's clock.
SEND_LATER = Statement(
    sql="""
    WITH sent AS (
        SELECT nextval('pgbus_task_id') AS id,
               coalesce(%(due_at)s::timestamptz, statement_timestamp() + %(due_in)s::interval) AS due_at,
               sent.payload,
               sent.ordinal
        FROM unnest(string_to_array(%(payloads)s::text, chr(30))) WITH ORDINALITY AS sent (payload, ordinal)
        ORDER BY sent.ordinal
    ), ready AS (
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, batch_id)
        SELECT id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload::json,
               %(batch)s::bigint
        FROM sent
        WHERE due_at <= statement_timestamp()
        ORDER BY ordinal
        RETURNING id, position
    ), later AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, batch_id, due_at, reason)
        SELECT id, %(queue)s::text, %(priority)s::smallint, %(task)s::text, %(backend)s::text, payload::json,
               %(batch)s::bigint, due_at, 'scheduled'
        FROM sent
        WHERE due_at > statement_timestamp()
        ORDER BY ordinal
    )
    SELECT sent.id,
           ready.position,
           statement_timestamp() AS enqueued_at,
           extract(epoch FROM sent.due_at - statement_timestamp())::float8 AS due_in
    FROM sent
    LEFT JOIN ready ON ready.id = sent.id
    ORDER BY sent.id
    """
)

MOVE_DUE = Statement(
    sql=f"""
    WITH due AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(
            SELECT candidate.id
            FROM unnest(%(queues)s::text[]) AS mine (queue)
            CROSS JOIN LATERAL (
                SELECT waiting.id
                FROM pgbus_delayed AS waiting
                WHERE waiting.queue = mine.queue
                  AND waiting.due_at <= statement_timestamp()
                ORDER BY waiting.due_at
                LIMIT %(limit)s::int
                FOR UPDATE SKIP LOCKED
            ) AS candidate
            -- No ORDER BY: the sort would read, and so lock, more rows than the LIMIT returns.
            LIMIT %(limit)s::int
        ))
        RETURNING {job("delayed")}, delayed.due_at
    )
    INSERT INTO pgbus_messages ({JOB})
    SELECT {JOB}
    FROM due
    ORDER BY due_at, id
    RETURNING queue, priority, position
    """,
    locks=("delayed",),
)

# Like MOVE_DUE, but for the jobs that an operator selects, whether or not they are due. If a worker is moving one of
# them, this waits for the row lock and then finds the row gone.
RUN_NOW = Statement(
    sql=f"""
    WITH mine AS (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (%(ids)s::bigint[])
        ORDER BY delayed.id
        FOR UPDATE OF delayed
    ), gone AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("delayed")}, delayed.due_at
    )
    INSERT INTO pgbus_messages ({JOB})
    SELECT {JOB}
    FROM gone
    ORDER BY due_at, id
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("delayed",),
)


# --- Find and claim ready jobs, and renew, read and lock their leases ---------------------------------------

_LEASE = """UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        delivery = message.delivery + 1,
        attempts = message.attempts + 1,
        started = message.suspect,
        claimed_at = statement_timestamp(),
        worker = %(worker)s::uuid"""
_RETURN_CLAIMED = f"""\
    RETURNING message.position, message.id, message.queue, message.priority, message.suspect, message.delivery,
              message.attempts, message.task, message.backend, message.payload::text, message.errors::text,
              (extract(epoch FROM message.enqueued_at) * 1000000)::bigint AS enqueued_at,
              message.constraints::text, message.batch_id, message.event_id, message.topic,
              extract(epoch FROM statement_timestamp() - message.ready_at)::float8 AS waited,
              (SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint) AS claimed_at,
              CASE WHEN message.event_id IS NOT NULL THEN (
                  SELECT {SERVER_IDENTITY}
              ) END AS server"""

# Leases ready jobs to a worker. Locks only the rows that it returns: there is no sort above the inner LIMIT, and the
# outer LIMIT stops the inner scans early. A suspect (a job whose previous worker crashed or stopped responding) starts
# as soon as it is claimed, so it is marked as started here. Its attempt then counts even if it crashes the process
# before the first heartbeat.
CLAIM = Statement(
    sql=f"""
    {_LEASE}
    WHERE message.ctid = ANY (ARRAY(
        SELECT free.ctid
        FROM unnest(%(queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[], %(floors)s::bigint[])
             AS level (queue, priority, suspect, floor)
        CROSS JOIN LATERAL (
            SELECT candidate.ctid
            FROM pgbus_messages AS candidate
            WHERE candidate.queue = level.queue
              AND candidate.priority = level.priority
              AND candidate.suspect = level.suspect
              AND candidate.position > level.floor
              AND candidate.leased_until IS NULL
            ORDER BY candidate.position
            LIMIT %(limit)s::int
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS free
        LIMIT %(limit)s::int
    ))
{_RETURN_CLAIMED}
    """,
    locks=("messages",),
)


def _ready_for(pool: str, condition: str = "") -> str:
    """Return the query that locks ready jobs for one pool. `_skipped` are the tasks that belong to the other pool."""
    return f"""
        SELECT free.ctid, free.id
        FROM {levels_of(pool)}
        CROSS JOIN LATERAL (
            SELECT candidate.ctid, candidate.id
            FROM pgbus_messages AS candidate
            WHERE {above_floor("candidate")}
              AND candidate.leased_until IS NULL
              AND candidate.task NOT IN (SELECT unnest(%({pool}_skipped)s::text[])) {condition}
            ORDER BY candidate.position
            LIMIT %({pool}_limit)s::int
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS free
        LIMIT %({pool}_limit)s::int
    """


def _last_ready(pool: str) -> str:
    """Return an array with the position of the last ready job, of any task, in each of the pool's levels."""
    return f"""ARRAY(
        SELECT (
            SELECT last.position
            FROM pgbus_messages AS last
            WHERE {above_floor("last")} AND last.leased_until IS NULL
            ORDER BY last.position DESC
            LIMIT 1
        )
        FROM {levels_of(pool)}
    )"""


def claim_for_pools(more_tables: str = "", is_marked: str = "NULL::boolean") -> str:
    """
    Return the SQL of a claim for a queue group's children and threads, each with its own levels, floors and limit.

    It returns at least one row, whose job may be NULL. A feature can add to the WITH list; see `hooks.start_marks`.
    """
    return f"""
    WITH for_children AS MATERIALIZED ({_ready_for("children")}),
    for_threads AS MATERIALIZED ({_ready_for("threads", "AND candidate.id NOT IN (SELECT id FROM for_children)")}),
    claimed AS (
        {_LEASE}
        WHERE message.ctid = ANY (ARRAY(SELECT ctid FROM for_children UNION ALL SELECT ctid FROM for_threads))
        {_RETURN_CLAIMED}
    ) {more_tables}
    SELECT claimed.*, claimed.id IN (SELECT id FROM for_children), {is_marked}, ends.threads, ends.children
    FROM (SELECT {_last_ready("threads")} AS threads, {_last_ready("children")} AS children OFFSET 0) AS ends
    LEFT JOIN claimed ON true
    """


CLAIM_FOR_POOLS = Statement(sql=claim_for_pools(), locks=("messages",))

# Everything that a worker process polls for, in one statement. The `kind` column gives the meaning of each row:
# 'snapshot': `id` is this snapshot's xmin, and `number` is the last position that the sequence issued. `position` is a
# transaction id taken after the snapshot, but only if `mark` asks for a checkpoint, so an idle worker uses no ids.
# `queue` identifies the server, and includes the sequence's OID because that changes when a dump is restored.
# 'level': a (queue, priority, suspect flag) combination that is in use. `number` is 1 if its queue is paused.
# 'paused': a paused queue.
# 'due': `number` is the seconds until the queue's next delayed or parked job is due.
# 'rate': `number` is the seconds until jobs that wait for a rate limit must be released.
# 'feature': a job is parked because it requires a feature that a worker lacked.
# 'below', 'above': jobs below or above the position at which claims start to scan (the floor). 'below' covers only
# positions above the base, at or below which no new job can appear (see claimer.py). Both kinds are returned only by a
# rescan.
# 'held': the leased jobs below the base that the worker checks by id.
# For the last three kinds, `number` is 0 for a ready job, 1 for a leased job and 2 for an expired lease.
POLL = Statement(
    sql=f"""
    SELECT 'snapshot' AS kind,
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()),
                     'pgbus_position'::regclass::oid) AS queue,
           NULL::smallint AS priority,
           NULL::boolean AS suspect,
           pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS id,
           CASE WHEN %(mark)s::boolean THEN pg_current_xact_id()::text::bigint END AS position,
           -- An unused sequence reports last_value 1, although it has not issued 1 yet.
           (SELECT last_value - CASE WHEN is_called THEN 0 ELSE 1 END FROM pgbus_position)::float8 AS number
    UNION ALL
    SELECT 'level', level.queue, level.priority, level.suspect, NULL, NULL,
           CASE WHEN paused_at IS NOT NULL OR paused_until > statement_timestamp() THEN 1 ELSE 0 END
    FROM (
        SELECT queue, priority, suspect
        FROM pgbus_levels
        ORDER BY queue, priority DESC, suspect
        LIMIT 10000
    ) AS level
    LEFT JOIN pgbus_queue_states AS state ON state.queue = level.queue
    UNION ALL
    SELECT 'paused', queue, NULL, NULL, NULL, NULL, NULL
    FROM (
        SELECT queue
        FROM pgbus_queue_states
        WHERE paused_at IS NOT NULL OR paused_until > statement_timestamp()
        ORDER BY queue
        LIMIT 10000
    ) AS stopped
    UNION ALL
    SELECT 'due', mine.queue, NULL, NULL, NULL, NULL,
           extract(epoch FROM due_at - statement_timestamp())::float8
    FROM unnest(%(queues)s::text[]) AS mine (queue)
    CROSS JOIN LATERAL (
        (SELECT due_at FROM pgbus_delayed WHERE queue = mine.queue ORDER BY due_at LIMIT 1)
        UNION ALL
        (SELECT due_at FROM pgbus_blocked_executions WHERE queue = mine.queue AND due_at IS NOT NULL ORDER BY due_at LIMIT 1)
    ) AS soonest
    UNION ALL
    SELECT 'rate', NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'rate' ORDER BY key LIMIT 1) AS parked
    UNION ALL
    SELECT 'feature', NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'feature' ORDER BY key LIMIT 1) AS parked
    UNION ALL
    SELECT 'below', level.queue, level.priority, level.suspect, live.id, live.position,
           CASE
               WHEN live.leased_until IS NULL THEN 0
               WHEN {lease_expired("live")} THEN 2
               ELSE 1
           END
    FROM unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)
    CROSS JOIN LATERAL (
        SELECT message.id, message.position, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect
          AND message.position > level.base
          AND message.position <= level.floor
        ORDER BY message.position
        LIMIT 5000
    ) AS live
    UNION ALL
    SELECT 'above', level.queue, level.priority, level.suspect, live.id, live.position,
           CASE WHEN live.leased_until IS NULL THEN 0 WHEN live.expired THEN 2 ELSE 1 END
    FROM unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)
    CROSS JOIN LATERAL (
        SELECT id, position, leased_until, expired
        FROM (
            SELECT id, position, leased_until, place,
                   leased_until < statement_timestamp()
                       AND {LEASES_CAN_EXPIRE} AS expired,
                   row_number() OVER (PARTITION BY leased_until IS NULL ORDER BY position) AS nth
            FROM (
                SELECT line.id, line.position, line.leased_until,
                       row_number() OVER (ORDER BY line.position) AS place
                FROM pgbus_messages AS line
                WHERE line.queue = level.queue
                  AND line.priority = level.priority
                  AND line.suspect = level.suspect
                  AND line.position > level.floor
                ORDER BY line.position
                LIMIT 1000
            ) AS message
        ) AS scanned
        -- Return the first ready job, expired leases, and the row at the scan limit (more jobs may follow it).
        WHERE (scanned.leased_until IS NULL AND scanned.nth = 1)
           OR scanned.expired
           OR scanned.place = 1000
    ) AS live
    UNION ALL
    SELECT 'held', queue, priority, suspect, id, position,
           CASE
               WHEN leased_until IS NULL THEN 0
               WHEN leased_until < statement_timestamp()
                    AND {LEASES_CAN_EXPIRE} THEN 2
               ELSE 1
           END
    FROM pgbus_messages
    WHERE id = ANY (%(held)s::bigint[])
    """
)

# The same for one pool of a process that has two. Its rescan passes over the jobs of the other pool.
POLL_FOR_POOL = Statement(
    sql=re.sub(
        r"AND (\w+)\.suspect = level\.suspect",
        r"\g<0> AND \1.task NOT IN (SELECT unnest(%(skipped)s::text[]))",
        POLL.sql,
    )
)

# Whether a job of these queues has a lease that has run out, even if it does not count as expired yet. A burst asks
# once these queues have no ready jobs, so only leased rows are read.
ANY_LAPSED = Statement(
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

# Renews all leases of one process. An expired lease is never renewed. The exception is the first lease period after
# PostgreSQL starts, during which no lease counts as expired.
RENEW = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id, held.started
        FROM unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(started)s::boolean[])
             AS held (id, delivery, claimed_at, started)
        JOIN pgbus_messages AS message ON message.id = ANY (ARRAY[held.id])
        WHERE {same_claim("held")}
          AND (message.leased_until > statement_timestamp()
               OR (message.leased_until IS NOT NULL
                   AND statement_timestamp() < pg_postmaster_start_time() + %(lease)s::interval))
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

LEASES = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at,
           message.leased_until IS NOT NULL AS leased
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    """
)

# Locks the jobs that the caller still has leased, and returns their indexes in the given arrays. `lock_timeout` is set
# for the rest of the transaction. The CTE runs before the first row is locked, so the timeout applies to this
# statement too.
LOCK_LEASED = Statement(
    sql=f"""
    WITH timeout_set AS MATERIALIZED (
        SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    )
    SELECT held.nth - 1 AS index
    FROM timeout_set
    CROSS JOIN pgbus_messages AS message
    JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[])
         WITH ORDINALITY AS held (id, delivery, claimed_at, nth) ON held.id = message.id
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
)

LEASE_STATES = Statement(
    sql=f"""
    SELECT message.id, message.delivery, {USES_ATTEMPT} AS started, message.leased_until IS NOT NULL AS leased,
           {lease_expired("message")} AS lease_expired, {ATTEMPTS} AS attempts
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
    ORDER BY message.id
    """
)


# --- Store the outcome of a claimed job by moving the job out of the messages table -------------------------

_ATTEMPTS_UNLESS_SNOOZED = f"{ATTEMPTS} - CASE WHEN outcome.reason IN ('snoozed', 'owned') THEN 1 ELSE 0 END"
_OUTCOME_ERROR = """
    outcome.error::jsonb || jsonb_build_object(
        'started_at', statement_timestamp() - make_interval(secs => outcome.ended_ago + outcome.ran_for),
        'failed_at', statement_timestamp() - make_interval(secs => outcome.ended_ago))
"""
_ERRORS_WITH_OUTCOME = f"CASE WHEN outcome.error IS NULL THEN message.errors ELSE {errors_with(_OUTCOME_ERROR)} END"

# Archives jobs that succeeded. The arrays are sorted by id and each row is found through the primary key, so rows are
# locked in ascending order. A worker that has lost a job cannot archive it: the delivery number and claim time must
# match, and the job must still be leased. A result's second line, if any, holds its types (payload.RESULT_SEPARATOR).
# `HAND_OVER` in limits/sql.py shares the statement's two halves.
DELETE_SUCCEEDED = f"""
    DELETE FROM pgbus_messages AS message
    USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(results)s::text[],
                 %(ran_for)s::float8[], %(ended_ago)s::float8[])
          AS outcome (id, delivery, claimed_at, result, ran_for, ended_ago)
    WHERE message.id = ANY (ARRAY[outcome.id])
      AND {same_claim("outcome")}
      AND message.leased_until IS NOT NULL
    RETURNING {job("message")},
              message.worker, message.discard_requested, outcome.result, outcome.ran_for, outcome.ended_ago
"""
ARCHIVE_SUCCEEDED = f"""
    INSERT INTO pgbus_archive ({JOB}, outcome, result, result_types, note, worker, started_at, finished_at)
    SELECT {JOB}, 'succeeded', split_part(result, chr(10), 1)::json, nullif(split_part(result, chr(10), 2), '')::json,
           CASE WHEN discard_requested THEN 'The discard came too late.' ELSE '' END,
           worker,
           statement_timestamp() - make_interval(secs => ended_ago + ran_for),
           statement_timestamp() - make_interval(secs => ended_ago)
    FROM done
"""
SUCCEED = Statement(
    sql=f"WITH done AS ({DELETE_SUCCEEDED}) {ARCHIVE_SUCCEEDED} RETURNING id, batch_id",
    locks=("messages",),
)

# Does the same as SUCCEED for one job that has just ended, and returns whether it archived the job. It is for connections
# on which statements are not prepared, because PostgreSQL keeps the plan of the function. A migration defines the function,
# so a change to SUCCEED or to the job's columns needs a migration that replaces it.
SUCCEED_ONE = Statement(
    sql="""
    SELECT pgbus_archive_success(
        %(id)s::bigint, %(delivery)s::int, %(claimed_at)s::float8, %(result)s::text, %(ran_for)s::float8
    )
    """,
    locks=("messages",),
)

# Does the same and commits. If the job was not archived, the cast fails, so that PostgreSQL skips the COMMIT.
LEASE_LOST = "pgbus rolls back a job that has lost its lease"
SUCCEED_AND_COMMIT = Statement(
    sql=f"SELECT (CASE WHEN ({SUCCEED_ONE.sql}) THEN '1' ELSE '{LEASE_LOST}' END)::int; COMMIT",
    locks=("messages",),
)

# Reschedules failed or snoozed jobs. A job with a discard request is archived as discarded instead.
RESCHEDULE = Statement(
    sql=f"""
    WITH gone AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(delays)s::float8[],
                     %(reasons)s::text[], %(errors)s::text[], %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, delay, reason, error, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND {same_claim("outcome")}
          AND message.leased_until IS NOT NULL
        RETURNING {job("message", attempts=_ATTEMPTS_UNLESS_SNOOZED, errors=_ERRORS_WITH_OUTCOME)},
                  message.worker, message.discard_requested,
                  outcome.delay, outcome.reason, outcome.ran_for, outcome.ended_ago
    ), later AS (
        INSERT INTO pgbus_delayed ({JOB}, due_at, reason)
        SELECT {JOB}, statement_timestamp() + make_interval(secs => delay), reason
        FROM gone
        WHERE NOT discard_requested
    ), discarded AS (
        INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
        SELECT {JOB}, 'discarded', '', worker, statement_timestamp() - make_interval(secs => ended_ago + ran_for)
        FROM gone
        WHERE discard_requested
    )
    SELECT id, discard_requested, batch_id
    FROM gone
    """,
    locks=("messages",),
    again=("messages",),
)

# Changes a job that RESCHEDULE has delayed in this transaction.
REPLACE_DELAYED = Statement(
    sql="""
    UPDATE pgbus_delayed
    SET payload = %(payload)s::json,
        queue = %(queue)s::text,
        priority = %(priority)s::smallint
    WHERE id = %(id)s::bigint
    """,
    locks=("delayed",),
)

# Dead-letters jobs. One that has expired, has failed as expected or has a discard request is archived as discarded.
DEAD_LETTER = Statement(
    sql=f"""
    WITH gone AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(reasons)s::text[],
                     %(not_run)s::int[], %(errors)s::text[], %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, reason, not_run, error, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND {same_claim("outcome")}
          AND message.leased_until IS NOT NULL
        RETURNING {job("message", attempts=f"{ATTEMPTS} - outcome.not_run", errors=_ERRORS_WITH_OUTCOME)},
                  message.worker,
                  message.discard_requested OR outcome.reason IN ('expired', 'expected failure') AS discard_requested,
                  outcome.reason = 'expired' AND NOT message.discard_requested AS expired, outcome.not_run,
                  outcome.reason, outcome.ran_for, outcome.ended_ago
    ), dead AS (
        INSERT INTO pgbus_dead_letters ({JOB}, reason, worker, started_at)
        SELECT {JOB}, reason, worker, statement_timestamp() - make_interval(secs => ended_ago + ran_for)
        FROM gone
        WHERE NOT discard_requested
    ), discarded AS (
        INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
        SELECT {JOB}, 'discarded', CASE WHEN expired OR reason = 'expected failure' THEN reason ELSE '' END, worker,
               CASE WHEN NOT expired OR not_run = 0
                    THEN statement_timestamp() - make_interval(secs => ended_ago + ran_for) END
        FROM gone
        WHERE discard_requested
    )
    SELECT id, discard_requested, batch_id
    FROM gone
    """,
    locks=("messages",),
)

# Archives claimed jobs without running them, because another job has handled the same event or is handling it. No
# attempt is counted.
SKIP = Statement(
    sql=f"""
    WITH gone AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(notes)s::text[]) AS skipped (id, delivery, note)
        WHERE message.id = ANY (ARRAY[skipped.id])
          AND message.delivery = skipped.delivery
          AND message.leased_until IS NOT NULL
        RETURNING {job("message", attempts="message.attempts - 1")},
                  message.worker, message.discard_requested, skipped.note
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker)
    SELECT {JOB},
           CASE WHEN discard_requested THEN 'discarded' ELSE 'skipped' END, note, worker
    FROM gone
    RETURNING id
    """,
    locks=("messages",),
    again=("messages",),
)

# Lets a worker that lost the reply to its COMMIT find out whether its outcomes were stored. For each job, this returns
# the delivery number (the claim counter) of the last run that has a stored outcome. A rescheduled job may already be
# ready again, or even claimed again, so the messages table is searched too. A requeued job does not match by mistake,
# because it either has its `suspect` flag set or has a higher delivery number. The caller compares `enqueued_at`, since
# a different job can get the same id after a failover.
SETTLED = Statement(
    sql="""
    SELECT id, delivery, (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at
    FROM (
        SELECT id, delivery, enqueued_at FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery - CASE WHEN leased_until IS NULL THEN 0 ELSE 1 END, enqueued_at
        FROM pgbus_messages
        WHERE id = ANY (%(ids)s::bigint[])
          AND suspect IS NOT TRUE -- "NOT suspect" could make the planner choose the index pgbus_messages_line
    ) AS stored
    """
)


# --- Requeue claimed jobs that have no outcome, because their worker gave them back or died -----------------

_ERRORS_WITH_WORKER_LOST = errors_with(f"""
    jsonb_build_object(
        'exception', 'django_pgbus.exceptions.WorkerLost',
        'traceback', %(lost)s::text,
        'worker', message.worker,
        'attempt', {ATTEMPTS},
        'started_at', message.claimed_at,
        'failed_at', statement_timestamp())
""")

# Requeues jobs whose claim ended without an outcome. Either the worker gave the job back (no attempt is counted), or its
# process died (the job may be marked as a suspect, to be rerun in isolation). `claimed_at` may be NULL if the caller has
# read and locked the row in this transaction.
REQUEUE = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id, held.counted, held.suspect
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(counted)s::boolean[],
                    %(suspects)s::boolean[])
             AS held (id, delivery, claimed_at, counted, suspect) ON held.id = message.id
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.delivery = held.delivery
          AND (held.claimed_at IS NULL OR message.claimed_at = to_timestamp(held.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
          AND NOT message.discard_requested
        ORDER BY message.id
        FOR UPDATE OF message
    )
    UPDATE pgbus_messages AS message
    SET leased_until = NULL,
        delivery = message.delivery + 1,
        attempts = {ATTEMPTS} - CASE WHEN mine.counted THEN 0 ELSE 1 END,
        errors = CASE WHEN NOT mine.counted THEN message.errors ELSE {_ERRORS_WITH_WORKER_LOST} END,
        suspect = message.suspect OR mine.suspect,
        started = false,
        ready_at = statement_timestamp(),
        position = nextval('pgbus_position')
    FROM mine
    WHERE message.id = ANY (ARRAY[mine.id])
    RETURNING message.id, message.queue, message.priority, message.suspect, message.position,
              message.constraints IS NOT NULL AS constrained, message.event_id
    """,
    locks=("messages",),
    again=("messages",),
)

# Finds the jobs that an exited process still has leased. The worker column is not indexed, because a claim would then
# not be a HOT update. Searching the first jobs of each queue and priority is enough, since workers claim the lowest
# positions first.
HELD_BY = Statement(
    sql="""
    SELECT front.id, front.delivery, (extract(epoch FROM front.claimed_at) * 1000000)::bigint AS claimed_at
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
    ) AS front
    WHERE front.worker = %(worker)s::uuid
      AND front.leased_until IS NOT NULL
    ORDER BY front.id
    """
)

# Requeues the jobs whose expired leases a poll has found, and marks them as suspects, to be rerun in isolation. The
# delivery number is not incremented: the missing lease blocks writes from the old worker until the next claim increments
# it. Normally each job that had started counts an attempt. But if one of a process's started jobs was already a suspect
# from an earlier crash, only that job counts an attempt.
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
        errors = CASE WHEN NOT judged.counted THEN message.errors ELSE {_ERRORS_WITH_WORKER_LOST} END,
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

# Archives cancelled jobs as discarded when their worker has stopped or crashed, instead of requeueing them. A job whose
# row is locked is skipped, and a later poll finds it once its lease has expired.
DISCARD_MARKED = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        JOIN unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[])
             AS held (id, delivery, claimed_at) ON held.id = message.id
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.discard_requested
          AND (held.claimed_at IS NULL OR message.claimed_at = to_timestamp(held.claimed_at / 1e6))
          AND (message.delivery = held.delivery
               OR (held.delivery IS NULL
                   AND {lease_expired("message")}))
        ORDER BY message.id
        FOR UPDATE OF message SKIP LOCKED
    ), gone AS (
        DELETE FROM pgbus_messages AS message
        WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("message")}, message.worker, message.claimed_at
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
    SELECT {JOB}, 'discarded', '', worker, claimed_at
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_COMPENSATIONS}
    """,
    locks=("messages",),
    again=("messages",),
)


# --- An operator's actions: discard, redrive, pause and resume ----------------------------------------------

# `is_parent`, here and below, is true for a workflow that has enqueued child jobs, which must be cancelled too.
DISCARD_READY = Statement(
    sql=f"""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until IS NULL
        ORDER BY message.id
        FOR UPDATE OF message
    ), gone AS (
        DELETE FROM pgbus_messages AS message
        WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("message")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery,
              EXISTS (
                  SELECT FROM pgbus_steps AS step WHERE step.job_id = pgbus_archive.id AND step.batch_id IS NOT NULL
              ) AS is_parent,
              {HAS_COMPENSATIONS}
    """,
    locks=("messages",),
)

DISCARD_DELAYED = Statement(
    sql=f"""
    WITH mine AS (
        SELECT delayed.id
        FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (%(ids)s::bigint[])
        ORDER BY delayed.id
        FOR UPDATE OF delayed
    ), gone AS (
        DELETE FROM pgbus_delayed AS delayed
        WHERE delayed.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("delayed")}
    )
    INSERT INTO pgbus_archive ({JOB}, outcome)
    SELECT {JOB}, 'discarded'
    FROM gone
    RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery,
              EXISTS (
                  SELECT FROM pgbus_steps AS step WHERE step.job_id = pgbus_archive.id AND step.batch_id IS NOT NULL
              ) AS is_parent,
              {HAS_COMPENSATIONS}
    """,
    locks=("delayed",),
)

MARK_DISCARD = Statement(
    sql="""
    WITH mine AS (
        SELECT message.id
        FROM pgbus_messages AS message
        WHERE message.id = ANY (%(ids)s::bigint[])
          AND message.leased_until IS NOT NULL
        ORDER BY message.id
        FOR NO KEY UPDATE OF message
    )
    UPDATE pgbus_messages AS message
    SET discard_requested = true
    WHERE message.id = ANY (ARRAY(SELECT id FROM mine))
    RETURNING message.id
    """,
    locks=("messages",),
)

# Marks running jobs to be interrupted. Run it after MARK_DISCARD in the same transaction, which has already locked the
# rows.
MARK_INTERRUPT = Statement(
    sql="""
    UPDATE pgbus_messages AS message
    SET interrupt_requested = true
    WHERE message.id = ANY (%(ids)s::bigint[])
    """,
    locks=("messages",),
)

DISCARD_REQUESTS = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at,
           message.interrupt_requested
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND message.discard_requested
    """
)

# Finds which of these jobs are leased, except those claimed after the operator saw them (`seen_at`) and those that have
# a discard request.
RUNNING_AS_SEEN = Statement(
    sql="""
    SELECT message.id, message.delivery, (extract(epoch FROM message.claimed_at) * 1000000)::bigint AS claimed_at
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND message.leased_until IS NOT NULL
      AND NOT message.discard_requested
      AND (%(seen_at)s::timestamptz IS NULL OR message.claimed_at <= %(seen_at)s::timestamptz)
    ORDER BY message.id
    """
)

WAITING_OR_RUNNING = Statement(
    sql="""
    SELECT id FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
    ORDER BY id
    """
)

# Requeues dead letters. The delivery number keeps rising, the attempt count restarts at 0, and the error history is
# kept. The job leaves its batch, which has already counted it as failed.
REDRIVE = Statement(
    sql="""
    WITH mine AS (
        SELECT letter.id
        FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (%(ids)s::bigint[])
        ORDER BY letter.id
        FOR UPDATE OF letter
    ), gone AS (
        DELETE FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.payload,
                  letter.delivery, letter.errors, letter.constraints, letter.event_id, letter.topic, letter.enqueued_at
    )
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                constraints, event_id, topic, enqueued_at)
    SELECT id, queue, priority, task, backend, payload, delivery + 1, 0, errors, constraints,
           event_id, topic, enqueued_at
    FROM gone
    ORDER BY id
    RETURNING id, queue, priority, suspect, position
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

LOCK_DEAD = Statement(
    sql="""
    SELECT letter.id, letter.queue, letter.priority, letter.task, letter.backend, letter.payload::text AS payload,
           letter.delivery, letter.errors::text AS errors, letter.constraints::text AS constraints, letter.enqueued_at,
           letter.batch_id, letter.event_id, letter.topic
    FROM pgbus_dead_letters AS letter
    WHERE letter.id = ANY (%(ids)s::bigint[])
    ORDER BY letter.id
    FOR UPDATE OF letter
    """,
    locks=("dead_letters",),
)

# Replaces the constraints of a claimed job that has not started.
SET_CONSTRAINTS = Statement(
    sql="""
    UPDATE pgbus_messages
    SET constraints = %(constraints)s::json
    WHERE id = %(id)s::bigint
      AND delivery = %(delivery)s::int
      AND leased_until IS NOT NULL
    """,
    locks=("messages",),
)

# Replaces the payloads of dead letters that LOCK_DEAD has locked.
REWRITE_DEAD = Statement(
    sql="""
    UPDATE pgbus_dead_letters AS letter
    SET payload = rewritten.payload::json
    FROM unnest(%(ids)s::bigint[], %(payloads)s::text[]) AS rewritten (id, payload)
    WHERE letter.id = ANY (ARRAY[rewritten.id])
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

DELETE_DEAD = Statement(
    sql="""
    DELETE FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    """,
    locks=("dead_letters",),
    again=("dead_letters",),
)

DISCARD_DEAD = Statement(
    sql=f"""
    WITH mine AS (
        SELECT letter.id
        FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (%(ids)s::bigint[])
        ORDER BY letter.id
        FOR UPDATE OF letter
    ), gone AS (
        DELETE FROM pgbus_dead_letters AS letter
        WHERE letter.id = ANY (ARRAY(SELECT id FROM mine))
        RETURNING {job("letter")}, letter.worker, letter.started_at
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
    SELECT {JOB}, 'discarded', 'It was a dead letter.', worker, started_at
    FROM gone
    RETURNING id,
              EXISTS (
                  SELECT FROM pgbus_steps AS step WHERE step.job_id = pgbus_archive.id AND step.batch_id IS NOT NULL
              ) AS is_parent,
              EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = pgbus_archive.id OFFSET 0) AS holds_slot,
              {HAS_COMPENSATIONS}
    """,
    locks=("dead_letters",),
)

# Locks a queue's row, and creates it if necessary so that two first pauses also wait for each other.
LOCK_QUEUE_STATE = Statement(
    sql="""
    INSERT INTO pgbus_queue_states AS state (queue, paused_by)
    VALUES (%(queue)s::text, '')
    ON CONFLICT (queue) DO UPDATE SET paused_by = state.paused_by
    """,
    locks=("queue_states",),
)

# Pauses a queue until it is resumed. This replaces a timed pause.
PAUSE = Statement(
    sql="""
    INSERT INTO pgbus_queue_states AS state (queue, paused_at, paused_by)
    VALUES (%(queue)s::text, statement_timestamp(), %(by)s::text)
    ON CONFLICT (queue) DO UPDATE
    SET paused_at = coalesce(state.paused_at, excluded.paused_at),
        paused_by = CASE WHEN state.paused_at IS NULL THEN excluded.paused_by ELSE state.paused_by END,
        timed_pause_at = NULL,
        paused_until = NULL
    """,
    locks=("queue_states",),
)

# Pauses a queue until a given time, and returns that time. Returns no row, and changes nothing, if the time has passed,
# or if the queue has a manual pause or a timed one that lasts longer. Nothing is written when the pause ends: every
# reader compares `paused_until` with the clock.
PAUSE_UNTIL = Statement(
    sql="""
    INSERT INTO pgbus_queue_states AS state (queue, timed_pause_at, paused_until, paused_by)
    SELECT %(queue)s::text, statement_timestamp(), asked.until, %(by)s::text
    FROM (
        SELECT coalesce(%(until)s::timestamptz, statement_timestamp() + make_interval(secs => %(seconds)s::float8))
    ) AS asked (until)
    WHERE asked.until > statement_timestamp()
    ON CONFLICT (queue) DO UPDATE
    SET timed_pause_at = CASE
            WHEN state.paused_until > statement_timestamp() THEN state.timed_pause_at
            ELSE excluded.timed_pause_at
        END,
        paused_until = excluded.paused_until,
        paused_by = excluded.paused_by
    WHERE state.paused_at IS NULL
      AND (state.paused_until IS NULL OR state.paused_until < excluded.paused_until)
    RETURNING paused_until
    """,
    locks=("queue_states",),
)

RESUME = Statement(
    sql="""
    UPDATE pgbus_queue_states
    SET paused_at = NULL,
        timed_pause_at = NULL,
        paused_until = NULL,
        paused_by = ''
    WHERE queue = %(queue)s::text
      AND (paused_at IS NOT NULL OR paused_until > statement_timestamp())
    """,
    locks=("queue_states",),
)


# --- Record which queues and priorities have jobs, notify workers, and delete old rows ----------------------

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

# NOTIFY_ONE for the ready job that this session has just committed. See `wake.insert_and_notify()`.
NOTIFY_NEW = Statement(
    sql=f"""
    SELECT set_config('synchronous_commit', 'off', true),
           pg_notify('pgbus', %(note_start)s::text || currval('pgbus_position') || %(note_end)s::text),
           {SERVER_IDENTITY} AS server
    """
)

# Keeps three kinds of jobs:
# - The children of a workflow, until it has stored their results. A redriven child has left its batch, so it is found in
#   the step's list of ids. That list is read at most once, and only for a job that may have been redriven.
# - A workflow that has a child among the dead letters. Its steps tell a bulk redrive to skip that child.
# - The first link of a chain, whose id is the chain's, for as long as another link is kept (see `workflows/links.py`).
PURGE_ARCHIVE = Statement(
    sql="""
    DELETE FROM pgbus_archive
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_archive AS job
        WHERE finished_at < statement_timestamp() - %(age)s::interval
          AND finished_at >= to_timestamp(%(after)s::float8)
          AND NOT EXISTS (SELECT FROM pgbus_compensations WHERE job_id = job.id OFFSET 0) -- `settle()` needs the outcome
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
          AND NOT EXISTS (
              SELECT
              FROM pgbus_steps AS step
              WHERE step.job_id = job.id
                AND CASE WHEN step.batch_id IS NOT NULL AND step.state <> 'done' THEN EXISTS (
                        SELECT FROM pgbus_dead_letters WHERE batch_id BETWEEN step.batch_id AND step.batch_id
                        UNION ALL
                        SELECT
                        FROM pgbus_dead_letters
                        WHERE id = ANY (ARRAY(SELECT json_array_elements_text(step.value::json -> 'children')::bigint))
                    ) END
              OFFSET 0
          )
          AND CASE WHEN strpos(job.payload::text, '"chain":{"ids":[' || job.id || ',') = 0 THEN true ELSE NOT EXISTS (
                  SELECT
                  FROM unnest(string_to_array(
                      substring(job.payload::text FROM '"chain":[{]"ids":[[]([0-9]{1,18}(?:,[0-9]{1,18})+)[]]'), ','
                  )::bigint[]) AS link (id)
                  WHERE coalesce(
                      (SELECT finished_at >= statement_timestamp() - %(age)s::interval
                       FROM pgbus_archive
                       WHERE id = link.id),
                      (SELECT true FROM pgbus_delayed WHERE id = link.id),
                      (SELECT true FROM pgbus_messages WHERE id = link.id),
                      (SELECT true FROM pgbus_blocked_executions WHERE id = link.id),
                      (SELECT true FROM pgbus_dead_letters WHERE id = link.id)
                  )
              ) END
        ORDER BY finished_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF job SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM finished_at)::float8 AS reached
    """,
    locks=("archive",),
)

PURGE_DEAD_LETTERS = Statement(
    sql="""
    DELETE FROM pgbus_dead_letters
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_dead_letters AS letter
        WHERE died_at < statement_timestamp() - %(age)s::interval
          AND died_at >= to_timestamp(%(after)s::float8)
          AND NOT EXISTS (SELECT FROM pgbus_compensations WHERE job_id = letter.id AND NOT is_dead OFFSET 0)
          AND NOT EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = letter.id OFFSET 0) -- halts its key
        ORDER BY died_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF letter SKIP LOCKED
    ))
    RETURNING id, extract(epoch FROM died_at)::float8 AS reached
    """,
    locks=("dead_letters",),
)
