"""The statements that find and claim ready jobs."""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import replace

from psycopg.sql import Literal

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import (
    LEASES_CAN_EXPIRE,
    SERVER_IDENTITY,
    above_floor,
    lease_expired,
    levels_of,
)
from django_pgbus.queues.poll_rows import LEASE_EXPIRED, LEASED, READY

# The start of every claim: it leases the jobs, and increments their delivery numbers and attempt counts.
_LEASE = """UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        delivery = message.delivery + 1,
        attempts = message.attempts + 1,
        started = message.suspect,
        claimed_at = statement_timestamp(),
        worker = %(worker)s::uuid"""
# The columns of a claimed job. Times are in microseconds since 1970, and `waited` is the seconds since it became ready.
_RETURN_CLAIMED = f"""\
    RETURNING position, id, queue, priority, suspect, delivery,
              attempts, task, backend, payload::text, errors::text,
              (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at,
              constraints::text, batch_id, event_id, topic,
              extract(epoch FROM statement_timestamp() - ready_at)::float8 AS waited,
              (SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint) AS claimed_at,
              CASE WHEN event_id IS NOT NULL THEN (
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
        SELECT ready.ctid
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
        ) AS ready
        LIMIT %(limit)s::int
    ))
{_RETURN_CLAIMED}
    """,
    locks=("messages",),
)


def with_task_sets(statement: Statement, task_sets: Mapping[str, Iterable[str]]) -> Statement:
    """
    Return the statement with each parameter in `task_sets` replaced by a literal set of task names.

    A set is written as the keys of a jsonb object, so the SQL tests membership with the `?` operator. PostgreSQL reads
    a literal once, when it prepares the statement, instead of on every claim.
    """
    literals = {name: _set_literal(tasks) for name, tasks in task_sets.items()}

    def bind(placeholder: re.Match[str]) -> str:
        return literals.get(placeholder["name"], placeholder.group())

    return replace(statement, sql=re.sub(r"%\((?P<name>\w+)\)s", bind, statement.sql))


def _set_literal(tasks: Iterable[str]) -> str:
    """Return the SQL literal of a JSON object whose keys are these tasks."""
    text = json.dumps(dict.fromkeys(tasks), ensure_ascii=False, separators=(",", ":"))
    # Use JSON escapes for %, which the driver would take for a placeholder, and for the Unicode line breaks, at which
    # `Statement.sent` would split the text.
    for character in "%\x85\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return Literal(text).as_string()


def _ready_for(pool: str, condition: str = "") -> str:
    """
    Return the query that locks ready jobs for one pool, and passes over the tasks of the other pool.

    `pool` is "threads" or "children". Two parameters list the tasks to skip: one that `with_task_sets()` inlines into the
    SQL text, and one for the rest. The CASE hides both lists from the planner, so that the plan does not depend on which
    tasks were frequent at the last ANALYZE.
    """
    return f"""
        SELECT ready.*
        FROM {levels_of(pool)}
        CROSS JOIN LATERAL (
            SELECT ctid, id, task
            FROM pgbus_messages AS job
            WHERE {above_floor("job")}
              AND leased_until IS NULL
              AND CASE WHEN %({pool}_skipped_inlined)s::jsonb ? task THEN false
                       ELSE task NOT IN (SELECT unnest(%({pool}_skipped_not_inlined)s::text[])) END {condition}
            ORDER BY position
            LIMIT %({pool}_limit)s::int
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS ready
        LIMIT %({pool}_limit)s::int
    """


def _last_ready(pool: str) -> str:
    """Return an array with the position of the last ready job, of any task, in each of the pool's levels."""
    return f"""ARRAY(
        SELECT (
            SELECT position
            FROM pgbus_messages AS job
            WHERE {above_floor("job")} AND leased_until IS NULL
            ORDER BY position DESC
            LIMIT 1
        )
        FROM {levels_of(pool)}
    )"""


def claim_for_pools(*, more_tables: str = "", is_marked: str = "NULL::boolean") -> str:
    """
    Return the SQL of one claim for a queue group's children and threads, each with its own levels, floors and limit.

    - `offered` locks the candidates for the child processes. It is evaluated lazily, so it locks only the rows read.
    - `no_child` finds the first candidate that must stay in the queue: no child is free for it, and its task is not
      in `prefetch_tasks`.
    - `for_children` has the candidates before that one, or all of them if `no_child` is empty.
    - `for_threads` locks other jobs for the threads.
    - `claimed` leases the jobs of both pools.

    For example, with two free children and five candidates that may not be prefetched, `no_child` finds the third candidate,
    and the children get the first two.

    A row has the columns of CLAIM, and:

    - `ran_out_of_children`: whether `no_child` has found a job.
    - `for_child`: whether the job was claimed for the children.
    - `is_marked`: for a Celery task, true if this claim has recorded its start, and false if the claim has only checked
      that it may start. Otherwise NULL.
    - `threads_last_ready`, `children_last_ready`: the position of the last ready job in each of that pool's levels.
      The caller always needs these to advance its floors, so an empty claim returns one row, whose job columns are NULL.

    The arguments let the Celery integration record job starts in the same statement. Both may read the CTEs above.

    more_tables: further CTEs, beginning with a comma.
    is_marked: the SQL expression for the column of that name.
    """
    return f"""
    WITH offered AS MATERIALIZED ({_ready_for("children")}),
    -- The first job for which no child is free. If there is none, the LIMIT of `for_children` is NULL, which means no limit.
    no_child AS (
        SELECT nth - 1 AS jobs_before
        FROM (SELECT task, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS nth FROM offered) AS job
        WHERE nth > %(children_free)s::int AND task <> ALL (%(prefetch_tasks)s::text[])
        LIMIT 1
    ),
    for_children AS (SELECT * FROM offered LIMIT (SELECT jobs_before FROM no_child)),
    for_threads AS MATERIALIZED ({_ready_for("threads", "AND id NOT IN (SELECT id FROM for_children)")}),
    claimed AS (
        {_LEASE}
        WHERE ctid = ANY (ARRAY(SELECT ctid FROM for_children UNION ALL SELECT ctid FROM for_threads))
        {_RETURN_CLAIMED}
    ) {more_tables}
    SELECT claimed.*, id IN (SELECT id FROM for_children) AS for_child, {is_marked} AS is_marked,
           ends.*, EXISTS (SELECT FROM no_child) AS ran_out_of_children
    FROM (SELECT {_last_ready("threads")} AS threads_last_ready,
                 {_last_ready("children")} AS children_last_ready OFFSET 0) AS ends
    LEFT JOIN claimed ON true
    """


# Leases ready jobs for the threads and the child processes of one queue group. Keep this SQL short: psycopg caches
# only statements of up to 4,096 characters. This one nearly reaches that when settings are prepended for a pooler.
CLAIM_FOR_POOLS = Statement(sql=claim_for_pools(), locks=("messages",))


def _job_state(table: str) -> str:
    """Return the expression for the state of a job in `table`."""
    return f"""CASE WHEN {table}.leased_until IS NULL THEN {READY}
                    WHEN {lease_expired(table)} THEN {LEASE_EXPIRED}
                    ELSE {LEASED} END"""


def _poll(*, for_pool: bool) -> str:
    """
    Return the SQL of POLL or POLL_FOR_POOL.

    Each branch of the UNION returns one kind of row, and all share the columns of the first branch. `poll_rows.py` turns
    the rows into named values.

    Each level has two positions: claims scan above its *floor*, and no new job can appear at or below its *base*. A
    *rescan* is a poll that also searches above the base for jobs. The comment lines are not sent to the server.
    """

    def in_pool(table: str) -> str:
        """Return the condition that leaves out the other pool's tasks, or nothing if there is only one pool."""
        return f" AND {table}.task NOT IN (SELECT unnest(%(skipped)s::text[]))" if for_pool else ""

    return f"""
    -- One row with the server's identity, the snapshot's xmin, a transaction id taken after the snapshot, and the last
    -- queue position issued. The identity includes the sequence's OID, which changes when a dump is restored.
    SELECT 'snapshot' AS kind,
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()),
                     'pgbus_position'::regclass::oid) AS queue_or_server,
           NULL::smallint AS priority,
           NULL::boolean AS suspect,
           pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS id_or_xmin,
           CASE WHEN %(take_xid)s::boolean THEN pg_current_xact_id()::text::bigint END AS position_or_xid,
           -- An unused sequence reports last_value 1, although it has not issued 1 yet.
           (SELECT last_value - CASE WHEN is_called THEN 0 ELSE 1 END FROM pgbus_position)::float8 AS number
    UNION ALL
    -- Each level that is in use, with 1 if its queue is paused.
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
    -- Each paused queue.
    SELECT 'paused', queue, NULL, NULL, NULL, NULL, NULL
    FROM (
        SELECT queue
        FROM pgbus_queue_states
        WHERE paused_at IS NOT NULL OR paused_until > statement_timestamp()
        ORDER BY queue
        LIMIT 10000
    ) AS paused
    UNION ALL
    -- The seconds until each queue's next delayed job, and its next parked job, is due.
    SELECT 'due', mine.queue, NULL, NULL, NULL, NULL,
           extract(epoch FROM due_at - statement_timestamp())::float8
    FROM unnest(%(queues)s::text[]) AS mine (queue)
    CROSS JOIN LATERAL (
        (SELECT due_at FROM pgbus_delayed WHERE queue = mine.queue ORDER BY due_at LIMIT 1)
        UNION ALL
        (SELECT due_at FROM pgbus_blocked_executions WHERE queue = mine.queue AND due_at IS NOT NULL ORDER BY due_at LIMIT 1)
    ) AS soonest
    UNION ALL
    -- One row if any job waits for a rate limit.
    SELECT 'rate', NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'rate' ORDER BY key LIMIT 1) AS parked
    UNION ALL
    -- One row if any job requires a feature that a worker lacked.
    SELECT 'feature', NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'feature' ORDER BY key LIMIT 1) AS parked
    UNION ALL
    -- In a rescan, the jobs between each level's base and floor, with their state.
    SELECT 'below_floor', level.queue, level.priority, level.suspect, job.id, job.position,
           {_job_state("job")}
    FROM unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)
    CROSS JOIN LATERAL (
        SELECT message.id, message.position, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect{in_pool("message")}
          AND message.position > level.base
          AND message.position <= level.floor
        ORDER BY message.position
        LIMIT 5000
    ) AS job
    UNION ALL
    -- In a rescan, some of the first jobs above each level's floor, with their state.
    SELECT 'above_floor', level.queue, level.priority, level.suspect, job.id, job.position,
           CASE WHEN job.leased_until IS NULL THEN {READY} WHEN job.expired THEN {LEASE_EXPIRED} ELSE {LEASED} END
    FROM unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)
    CROSS JOIN LATERAL (
        SELECT id, position, leased_until, expired
        FROM (
            SELECT id, position, leased_until, nth,
                   leased_until < statement_timestamp()
                       AND {LEASES_CAN_EXPIRE} AS expired,
                   -- The ready jobs and the leased jobs are numbered separately.
                   row_number() OVER (PARTITION BY leased_until IS NULL ORDER BY position) AS nth_of_kind
            FROM (
                SELECT job.id, job.position, job.leased_until,
                       row_number() OVER (ORDER BY job.position) AS nth
                FROM pgbus_messages AS job
                WHERE job.queue = level.queue
                  AND job.priority = level.priority
                  AND job.suspect = level.suspect{in_pool("job")}
                  AND job.position > level.floor
                ORDER BY job.position
                LIMIT 1000
            ) AS message
        ) AS scanned
        -- Return the first ready job, expired leases, and the row at the scan limit (more jobs may follow it).
        WHERE (scanned.leased_until IS NULL AND scanned.nth_of_kind = 1)
           OR scanned.expired
           OR scanned.nth = 1000
    ) AS job
    UNION ALL
    -- The jobs that were still leased when the base moved past them. No scan reaches them, so they are read by id.
    SELECT 'below_base', queue, priority, suspect, id, position,
           {_job_state("job")}
    FROM pgbus_messages AS job
    WHERE id = ANY (%(below_base)s::bigint[])
    """


# Everything that a worker process polls for. It is close to the 4,096 characters up to which psycopg caches a statement.
POLL = Statement(sql=_poll(for_pool=False))

# POLL for one pool (threads or children) of a process that has both. Its search for jobs skips those of the other pool.
POLL_FOR_POOL = Statement(sql=_poll(for_pool=True))
