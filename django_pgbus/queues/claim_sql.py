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

_LEASE = """UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        delivery = message.delivery + 1,
        attempts = message.attempts + 1,
        started = message.suspect,
        claimed_at = statement_timestamp(),
        worker = %(worker)s::uuid"""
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


def with_task_sets(statement: Statement, task_sets: Mapping[str, Iterable[str]]) -> Statement:
    """
    Bind the named parameters now, each to a jsonb object whose keys are tasks. The SQL tests them with `?`.

    PostgreSQL then reads the names once, when it prepares the statement, instead of on every claim.
    """
    literals = {name: _set_literal(tasks) for name, tasks in task_sets.items()}
    return replace(statement, sql=re.sub(r"%\((\w+)\)s", lambda found: literals.get(found[1], found[0]), statement.sql))


def _set_literal(tasks: Iterable[str]) -> str:
    text = json.dumps(dict.fromkeys(tasks), ensure_ascii=False, separators=(",", ":"))
    # The driver would take % for a placeholder, and `Statement.sent` would take the others for line breaks.
    return Literal(re.sub("[%\x85\u2028\u2029]", lambda found: f"\\u{ord(found[0]):04x}", text)).as_string()


def _ready_for(pool: str, condition: str = "") -> str:
    """
    Return the query that locks ready jobs for one pool, and passes over the tasks of the other pool.

    `_skipped` are those that the worker knew at its start, and `_learned` the rest. The CASE hides them from the planner,
    whose choice must not depend on which tasks were frequent at the last ANALYZE.
    """
    return f"""
        SELECT free.*
        FROM {levels_of(pool)}
        CROSS JOIN LATERAL (
            SELECT ctid, id, task
            FROM pgbus_messages AS job
            WHERE {above_floor("job")}
              AND job.leased_until IS NULL
              AND CASE WHEN %({pool}_skipped)s::jsonb ? job.task THEN false
                       ELSE job.task NOT IN (SELECT unnest(%({pool}_learned)s::text[])) END {condition}
            ORDER BY job.position
            LIMIT %({pool}_limit)s::int
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS free
        LIMIT %({pool}_limit)s::int
    """


def _last_ready(pool: str) -> str:
    """Return an array with the position of the last ready job, of any task, in each of the pool's levels."""
    return f"""ARRAY(
        SELECT (
            SELECT position
            FROM pgbus_messages AS last
            WHERE {above_floor("last")} AND leased_until IS NULL
            ORDER BY position DESC
            LIMIT 1
        )
        FROM {levels_of(pool)}
    )"""


def claim_for_pools(*, more_tables: str = "", is_marked: str = "NULL::boolean") -> str:
    """
    Return the SQL of one claim for a queue group's children and threads, each with its own levels, floors and limit.

    `for_children` locks jobs first, `for_threads` locks others, and `claimed` leases both. After one job for each of the
    `free_children`, `for_children` ends before the first job that is not of the `ahead_tasks`. PostgreSQL reads `offered`
    on demand, so it does not lock the jobs behind that one. A row has the columns of CLAIM, and:

    - `is_cut`: whether `for_children` has ended before such a job.
    - `for_child`: whether the job was claimed for the children.
    - `is_marked`: true if a feature has recorded the job's start, false if it has only checked the job, or else NULL.
    - `threads_ends`, `children_ends`: the position of the last ready job in each of that pool's levels. The floors need
      them even if nothing was claimed, so there is then one row whose job columns are NULL.

    A feature that records starts (see `hooks.start_marks`) passes `more_tables`, which continues the WITH list and
    begins with a comma, and the expression for `is_marked`. Both may read these tables.
    """
    return f"""
    WITH offered AS MATERIALIZED ({_ready_for("children")}),
    cut AS (
        SELECT place - 1 AS jobs
        FROM (SELECT task, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place FROM offered) AS job
        WHERE place > %(free_children)s::int AND task <> ALL (%(ahead_tasks)s::text[])
        LIMIT 1
    ),
    for_children AS (SELECT * FROM offered LIMIT (SELECT jobs FROM cut)),
    for_threads AS MATERIALIZED ({_ready_for("threads", "AND job.id NOT IN (SELECT id FROM for_children)")}),
    claimed AS (
        {_LEASE}
        WHERE message.ctid = ANY (ARRAY(SELECT ctid FROM for_children UNION ALL SELECT ctid FROM for_threads))
        {_RETURN_CLAIMED}
    ) {more_tables}
    SELECT claimed.*, claimed.id IN (SELECT id FROM for_children) AS for_child, {is_marked} AS is_marked,
           ends.*, EXISTS (SELECT FROM cut) AS is_cut
    FROM (SELECT {_last_ready("threads")} AS threads_ends, {_last_ready("children")} AS children_ends OFFSET 0) AS ends
    LEFT JOIN claimed ON true
    """


CLAIM_FOR_POOLS = Statement(sql=claim_for_pools(), locks=("messages",))


def _poll(*, for_pool: bool) -> str:
    """Return the SQL of POLL or POLL_FOR_POOL, which are described below."""

    def in_pool(table: str) -> str:
        return f" AND {table}.task NOT IN (SELECT unnest(%(skipped)s::text[]))" if for_pool else ""

    return f"""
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
          AND message.suspect = level.suspect{in_pool("message")}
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
                  AND line.suspect = level.suspect{in_pool("line")}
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


# Everything that a worker process polls for, in one statement. The `kind` column gives the meaning of each row:
# 'snapshot': `id` is this snapshot's xmin, and `number` is the last position that the sequence issued. `position` is a
# transaction id taken after the snapshot, but only if `mark` asks for a checkpoint, so an idle worker uses no ids.
# `queue` identifies the server, and includes the sequence's OID because that changes when a dump is restored.
# 'level': a (queue, priority, suspect flag) combination that is in use. `number` is 1 if its queue is paused.
# 'paused': a paused queue.
# 'due': `number` is the seconds until the queue's next delayed or parked job is due.
# 'rate': a job is parked because it waits for a rate limit.
# 'feature': a job is parked because it requires a feature that a worker lacked.
# 'below', 'above': jobs below or above the position at which claims start to scan (the floor). 'below' covers only
# positions above the base, at or below which no new job can appear (see claimer.py). Both kinds are returned only by a
# rescan.
# 'held': the leased jobs below the base that the worker checks by id.
# For the last three kinds, `number` is 0 for a ready job, 1 for a leased job and 2 for an expired lease.
POLL = Statement(sql=_poll(for_pool=False))

# The same for one pool of a process that has two. Its rescan passes over the jobs of the other pool.
POLL_FOR_POOL = Statement(sql=_poll(for_pool=True))
