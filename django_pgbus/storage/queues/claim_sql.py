"""
The statements with which a worker claims ready jobs, and polls for what it must know between claims.

About once a second, a poll is a rescan: it also searches the queues for missed jobs and expired leases.

A level is a combination of queue, priority and suspect flag. To skip the index entries of deleted jobs, a worker passes two
queue positions for each level (see `claimer.py`). Claims scan above the floor. Rescans start lower, at the base, at or below
which no new job can appear.

A process may have two pools that run jobs: its threads and its child processes.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import replace

from psycopg.sql import Literal

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    LEASES_CAN_EXPIRE,
    SERVER_IDENTITY,
    above_floor,
    lease_expired,
    levels_of,
)
from django_pgbus.storage.queues.poll_rows import LEASE_EXPIRED, LEASED, READY

# A heartbeat usually sets `started`, which makes a crash count as an attempt. For a suspect, the claim sets it, so that the
# attempt counts even if the job crashes the process before the first heartbeat.
UPDATE_TO_LEASE = """UPDATE pgbus_messages AS message
    SET leased_until = statement_timestamp() + %(lease)s::interval,
        delivery = message.delivery + 1,
        attempts = message.attempts + 1,
        started = message.suspect,
        claimed_at = statement_timestamp(),
        worker = %(worker)s::uuid"""

# The columns of a claimed job. Times are in microseconds since 1970, and `waited` is the seconds since it became ready.
# `server` identifies the database server, and is returned only for an event's job. A failover can lose the record that an
# event was handled, so the worker trusts its cache of handled events only for jobs from the same server.
# `claimed_at` and `server` are subqueries so that they are computed once, and not for each row.
RETURN_CLAIMED = f"""\
    RETURNING position, id, queue, priority, suspect, delivery,
              attempts, task, backend, payload::text, errors::text,
              (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at,
              constraints::text, batch_id, event_id, topic,
              extract(epoch FROM statement_timestamp() - ready_at)::float8 AS waited,
              (SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint) AS claimed_at,
              CASE WHEN event_id IS NOT NULL THEN (
                  SELECT {SERVER_IDENTITY}
              ) END AS server"""

# Leases up to `limit` ready jobs to a worker. The four arrays have one element for each level, in claim order.
#
# For each `level`, the subquery `ready` locks the first jobs above the floor that have no lease, and skips those that
# another worker is claiming. The UPDATE finds the locked rows by their physical address (`ctid`), which needs no index.
#
# The statement locks only the rows that it returns: there is no sort above the inner LIMIT, and the outer LIMIT stops the
# inner scans early.
CLAIM = Statement(
    sql=f"""
    {UPDATE_TO_LEASE}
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
{RETURN_CLAIMED}
    """,
    locks=("messages",),
)


def inline_task_sets(statement: Statement, task_sets: Mapping[str, Iterable[str]]) -> Statement:
    """
    Return the statement with each parameter in `task_sets` replaced by a literal set of task names.

    PostgreSQL then reads the names once, when it prepares the statement, instead of on every claim. A set is written as
    the keys of a jsonb object, so `%(skipped)s::jsonb ? task` becomes `'{"shop.charge":null}'::jsonb ? task`.
    """
    literals = {name: _set_literal(tasks) for name, tasks in task_sets.items()}

    def literal_for(placeholder: re.Match[str]) -> str:
        # The placeholders of all other parameters stay as they are.
        return literals.get(placeholder["name"], placeholder.group())

    any_placeholder = r"%\((?P<name>\w+)\)s"  # matches %(name)s
    return replace(statement, sql=re.sub(any_placeholder, literal_for, statement.sql))


def _set_literal(tasks: Iterable[str]) -> str:
    """Return the SQL literal of a JSON object whose keys are these tasks, such as '{"shop.charge":null}'."""
    text = json.dumps(dict.fromkeys(tasks), ensure_ascii=False, separators=(",", ":"))

    # The driver would take % for a placeholder. The others are Unicode line breaks, which would not survive when
    # `Statement.sent` splits the SQL into lines. JSON can escape them all.
    for character in "%\x85\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return Literal(text).as_string()


def _lock_ready_jobs(pool: str, extra_condition: str = "") -> str:
    """
    Return the query that locks ready jobs for one pool, level by level, and passes over the tasks of the other pool.

    The tasks to skip come in two parameters: `*_skipped_inlined`, which `inline_task_sets()` writes into the SQL, and
    `*_skipped_not_inlined` for those that the worker has learned of since it started. The CASE hides both from the planner,
    so that the plan does not depend on which tasks were frequent at the last ANALYZE.

    pool: "threads" or "children".
    extra_condition: a further condition on the jobs, beginning with AND.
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
                       ELSE task NOT IN (SELECT unnest(%({pool}_skipped_not_inlined)s::text[])) END {extra_condition}
            ORDER BY position
            LIMIT %({pool}_limit)s::int
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS ready
        LIMIT %({pool}_limit)s::int
    """


def _last_ready_positions(pool: str) -> str:
    """
    Return an array with the position of the last ready job, of any task, in each of the pool's levels.

    The element is NULL for a level that has no ready job above its floor. The worker lets the pool's floors rise to these
    positions, so that its later claims do not reread the jobs of the other pool.
    """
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
      in `prefetch_tasks`. It returns the number of candidates before that one.
    - `for_children` has those candidates. If `no_child` is empty, the LIMIT is NULL, which means all of them.
    - `for_threads` locks jobs for the threads. It leaves out those in `for_children`, because both pools may claim a task
      until the process knows where it runs.
    - `claimed` leases the jobs of both pools.
    - `ends` is a single row about the whole claim, to which the claimed jobs are joined.

    For example, with two free children and five candidates that may not be prefetched, `no_child` finds the third candidate,
    and the children get the first two.

    A row has the columns of CLAIM, and:

    - `ran_out_of_children`: whether `no_child` has found a job.
    - `for_child`: whether the job was claimed for the children.
    - `is_marked`: true if this claim has recorded the job's start, false if it has only checked that the job may start,
      and otherwise NULL (see `start_marks.py`).
    - `threads_last_ready`, `children_last_ready`: the position of the last ready job in each of that pool's levels.
      The caller always needs these to advance its floors, so an empty claim returns one row, whose job columns are NULL.

    The arguments let a feature record job starts in the same statement. Both may read the CTEs above.

    more_tables: further CTEs, beginning with a comma.
    is_marked: the SQL expression for the column of that name.
    """
    return f"""
    WITH offered AS MATERIALIZED ({_lock_ready_jobs("children")}),
    no_child AS (
        SELECT nth - 1 AS jobs_before
        FROM (SELECT task, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS nth FROM offered) AS job
        WHERE nth > %(children_free)s::int AND task <> ALL (%(prefetch_tasks)s::text[])
        LIMIT 1
    ),
    for_children AS (SELECT * FROM offered LIMIT (SELECT jobs_before FROM no_child)),
    for_threads AS MATERIALIZED ({_lock_ready_jobs("threads", "AND id NOT IN (SELECT id FROM for_children)")}),
    claimed AS (
        {UPDATE_TO_LEASE}
        WHERE ctid = ANY (ARRAY(SELECT ctid FROM for_children UNION ALL SELECT ctid FROM for_threads))
        {RETURN_CLAIMED}
    ) {more_tables}
    SELECT claimed.*, id IN (SELECT id FROM for_children) AS for_child, {is_marked} AS is_marked,
           ends.*, EXISTS (SELECT FROM no_child) AS ran_out_of_children
    FROM (SELECT {_last_ready_positions("threads")} AS threads_last_ready,
                 {_last_ready_positions("children")} AS children_last_ready OFFSET 0) AS ends
    LEFT JOIN claimed ON true
    """


# Leases ready jobs for the threads and the child processes of one queue group. Keep this SQL short: psycopg caches the
# parsed form only of statements of up to 4,096 characters. This one nearly reaches that behind a connection pooler, where
# the session's settings are sent in front of each statement.
CLAIM_FOR_POOLS = Statement(sql=claim_for_pools(), locks=("messages",))


# --- The poll -------------------------------------------------------------------------------------------------
# The poll is a UNION of the queries below. Each returns one kind of row, and all share the columns of the first:
#
#     kind, queue_or_server, priority, suspect, id_or_xmin, position_or_xid, number
#
# `poll_rows.py` turns the rows into named values.

# One row about the database server:
#
# - `queue_or_server` is its identity, which changes with a restart, a failover or crash recovery. It includes the OID of
#   the sequence of queue positions, which changes when a dump is restored.
# - `id_or_xmin` is the snapshot's xmin. All transactions with lower ids have ended.
# - `position_or_xid` is a transaction id taken after the snapshot, if `take_xid` asks for one. Once a later xmin reaches
#   it, the worker can raise its bases to the floors of this poll.
# - `number` is the last queue position issued. An unused sequence reports a `last_value` of 1, although it has not issued
#   1 yet, hence the subtraction.
_SNAPSHOT_ROW = """\
    SELECT 'snapshot' AS kind,
           concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
                     extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()),
                     'pgbus_position'::regclass::oid) AS queue_or_server,
           NULL::smallint AS priority,
           NULL::boolean AS suspect,
           pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS id_or_xmin,
           CASE WHEN %(take_xid)s::boolean THEN pg_current_xact_id()::text::bigint END AS position_or_xid,
           (SELECT last_value - CASE WHEN is_called THEN 0 ELSE 1 END FROM pgbus_position)::float8 AS number"""

# A row for each level that is in use. The last column is 1 if the level's queue is paused. A queue that was never paused
# has no `state`, hence the LEFT JOIN.
_LEVEL_ROWS = """\
    SELECT 'level', level.queue, level.priority, level.suspect, NULL, NULL,
           CASE WHEN paused_at IS NOT NULL OR paused_until > statement_timestamp() THEN 1 ELSE 0 END
    FROM (
        SELECT queue, priority, suspect
        FROM pgbus_levels
        ORDER BY queue, priority DESC, suspect
        LIMIT 10000
    ) AS level
    LEFT JOIN pgbus_queue_states AS state ON state.queue = level.queue"""

# A row for each paused queue. The rows for the levels are not enough, because a queue that never held a job has no level.
_PAUSED_ROWS = """\
    SELECT 'paused', queue, NULL, NULL, NULL, NULL, NULL
    FROM (
        SELECT queue
        FROM pgbus_queue_states
        WHERE paused_at IS NOT NULL OR paused_until > statement_timestamp()
        ORDER BY queue
        LIMIT 10000
    ) AS paused"""

# Up to two rows for each of the worker's `queues`: one for its next delayed job, and one for its next parked job that has
# a due time. The last column is the seconds until that job is due.
_DUE_ROWS = """\
    SELECT 'due', mine.queue, NULL, NULL, NULL, NULL,
           extract(epoch FROM due_at - statement_timestamp())::float8
    FROM unnest(%(queues)s::text[]) AS mine (queue)
    CROSS JOIN LATERAL (
        (SELECT due_at FROM pgbus_delayed WHERE queue = mine.queue ORDER BY due_at LIMIT 1)
        UNION ALL
        (SELECT due_at FROM pgbus_blocked_executions WHERE queue = mine.queue AND due_at IS NOT NULL ORDER BY due_at LIMIT 1)
    ) AS soonest"""


def _row_if_any_parked(waits_for: str) -> str:
    """Return a query for one row of the kind `waits_for` if any parked job waits for that, and for no row otherwise."""
    # The key is not needed. Sorting by it makes the planner use the index.
    return f"""\
    SELECT '{waits_for}', NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT key FROM pgbus_blocked_executions WHERE waits_for = '{waits_for}' ORDER BY key LIMIT 1) AS parked"""


def _job_state(table: str) -> str:
    """Return the expression for the state of a job in `table`: READY, LEASED or LEASE_EXPIRED."""
    return f"""CASE WHEN {table}.leased_until IS NULL THEN {READY}
                    WHEN {lease_expired(table)} THEN {LEASE_EXPIRED}
                    ELSE {LEASED} END"""


def _and_in_pool(table: str, *, for_pool: bool) -> str:
    """Return the condition that leaves out the other pool's tasks (`skipped`), or "" if the process has only one pool."""
    if not for_pool:
        return ""
    return f" AND {table}.task NOT IN (SELECT unnest(%(skipped)s::text[]))"


# The FROM item `level`, with one row for each level to rescan. It has no rows in a poll that is not a rescan.
_RESCANNED_LEVELS = """\
unnest(%(level_queues)s::text[], %(priorities)s::smallint[], %(suspects)s::boolean[],
                %(bases)s::bigint[], %(floors)s::bigint[])
         AS level (queue, priority, suspect, base, floor)"""


def _below_floor_rows(*, for_pool: bool) -> str:
    """
    Return a query for the jobs between each level's base and floor, where claims do not look.

    A ready job there was missed by the claims, and a leased one must be watched in case its lease expires. The LIMIT must
    match `claimer.MAX_RESCAN_ROWS`, by which the worker tells that the scan stopped early.
    """
    return f"""\
    SELECT 'below_floor', level.queue, level.priority, level.suspect, job.id, job.position,
           {_job_state("job")}
    FROM {_RESCANNED_LEVELS}
    CROSS JOIN LATERAL (
        SELECT message.id, message.position, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect{_and_in_pool("message", for_pool=for_pool)}
          AND message.position > level.base
          AND message.position <= level.floor
        ORDER BY message.position
        LIMIT 5000
    ) AS job"""


def _above_floor_rows(*, for_pool: bool) -> str:
    """
    Return a query for the jobs that matter among the first 1,000 above each level's floor.

    - The first ready job shows that the level has work. (`nth_of_kind` numbers ready and leased jobs separately.)
    - Each job whose lease has expired must be requeued.
    - The 1,000th job shows that ready jobs may follow unread.
    """
    return f"""\
    SELECT 'above_floor', level.queue, level.priority, level.suspect, job.id, job.position,
           CASE WHEN job.leased_until IS NULL THEN {READY} WHEN job.expired THEN {LEASE_EXPIRED} ELSE {LEASED} END
    FROM {_RESCANNED_LEVELS}
    CROSS JOIN LATERAL (
        SELECT id, position, leased_until, expired
        FROM (
            SELECT id, position, leased_until, nth,
                   leased_until < statement_timestamp()
                       AND {LEASES_CAN_EXPIRE} AS expired,
                   row_number() OVER (PARTITION BY leased_until IS NULL ORDER BY position) AS nth_of_kind
            FROM (
                SELECT job.id, job.position, job.leased_until,
                       row_number() OVER (ORDER BY job.position) AS nth
                FROM pgbus_messages AS job
                WHERE job.queue = level.queue
                  AND job.priority = level.priority
                  AND job.suspect = level.suspect{_and_in_pool("job", for_pool=for_pool)}
                  AND job.position > level.floor
                ORDER BY job.position
                LIMIT 1000
            ) AS message
        ) AS scanned
        WHERE (scanned.leased_until IS NULL AND scanned.nth_of_kind = 1)
           OR scanned.expired
           OR scanned.nth = 1000
    ) AS job"""


# The jobs that were still leased when the base moved past them. No scan reaches them, so the worker passes their ids in
# every poll, to see whether they are ready again or their leases have expired.
_BELOW_BASE_ROWS = f"""\
    SELECT 'below_base', queue, priority, suspect, id, position,
           {_job_state("job")}
    FROM pgbus_messages AS job
    WHERE id = ANY (%(below_base)s::bigint[])"""


def _poll(*, for_pool: bool) -> str:
    queries = [
        _SNAPSHOT_ROW,
        _LEVEL_ROWS,
        _PAUSED_ROWS,
        _DUE_ROWS,
        _row_if_any_parked("rate"),
        _row_if_any_parked("feature"),  # whether any job waits for a worker with newer code
        _below_floor_rows(for_pool=for_pool),
        _above_floor_rows(for_pool=for_pool),
        _BELOW_BASE_ROWS,
    ]
    union = "\n    UNION ALL\n".join(queries)
    return f"""
{union}
    """


# Everything that a worker process polls for. It is close to the 4,096 characters up to which psycopg caches a statement.
POLL = Statement(sql=_poll(for_pool=False))

# POLL for one pool (threads or children) of a process that has both. Its search for jobs skips those of the other pool.
POLL_FOR_POOL = Statement(sql=_poll(for_pool=True))
