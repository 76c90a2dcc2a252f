"""The statements of `released.py`."""

from django_pgbus.storage.jobs.parked_sql import RELEASED_RECHECK, earlier_job_of_share_waits
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    AWAITS_TURN,
    SHARE,
    override,
    queue_paused,
    share_of_holder,
    share_override,
)

_KEY = "%(key)s::text"

# A key's released jobs whose next check is near, except those that wait for an earlier job of their own share.
FIRST_OF_THEIR_SHARES = Statement(
    sql=f"""
    SELECT candidate.id, candidate.parked_at
    FROM (
        SELECT id, key, parked_at, due_at, released, {SHARE} AS share
        FROM pgbus_blocked_executions
        WHERE waits_for = 'semaphore' AND key = {_KEY}
        ORDER BY due_at, priority DESC, id
        LIMIT %(limit)s::int
    ) AS candidate
    WHERE CASE WHEN candidate.released AND candidate.due_at <= statement_timestamp() + {RELEASED_RECHECK}
               THEN NOT {earlier_job_of_share_waits("candidate.share")} END
    """
)


def _first_line(condition: str) -> str:
    """Return a query for the first job that waits for the key and meets `condition`, in the order of the index of shares."""
    return f"""
        SELECT queue, priority, {SHARE} AS share, task, constraints::text AS rules, enqueued_at
        FROM pgbus_blocked_executions
        WHERE key = {_KEY} AND {AWAITS_TURN} AND {condition}
        ORDER BY queue, priority, {SHARE}, id + 0
        LIMIT 1
    """


# Up to `limit` of a key's lines. A line has the due jobs of one share, queue and priority. Each row has its first job's task
# and rules, `since` when any of its first jobs has waited, and how many slots its share holds.
#
# The last WHERE leaves out the lines that may not start at all.
LINES = Statement(
    sql=f"""
    WITH RECURSIVE lines AS (
        ({_first_line("true")})
        UNION ALL
        SELECT following.*
        FROM lines
        CROSS JOIN LATERAL (
            {_first_line(f"(queue, priority, {SHARE}) > (lines.queue, lines.priority, lines.share)")}
        ) AS following
    ), held AS MATERIALIZED (
        SELECT {share_of_holder("slot.message_id")} AS share, count(*) AS slots
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = {_KEY}
        GROUP BY 1
    )
    SELECT line.share, line.task, line.rules, line.enqueued_at, front.since, {override("semaphore", _KEY)} AS override,
           own.cap AS own_cap,
           coalesce(((SELECT jsonb_object_agg(share, slots) FROM held) ->> line.share)::int, 0) AS slots_held
    FROM (SELECT * FROM lines LIMIT %(limit)s::int) AS line
    CROSS JOIN LATERAL (
        SELECT min(parked_at) AS since
        FROM (
            SELECT parked_at
            FROM pgbus_blocked_executions
            WHERE key = {_KEY} AND queue = line.queue AND priority = line.priority AND {SHARE} = line.share
              AND {AWAITS_TURN}
            ORDER BY id + 0
            LIMIT 20
        ) AS job
    ) AS front
    CROSS JOIN LATERAL (SELECT {share_override(_KEY, "each", "line.share")} AS cap) AS own
    WHERE NOT {queue_paused("line.queue")} AND own.cap IS DISTINCT FROM 0
    """
)

# Make released jobs ordinary parked jobs, which become due at their `due_at`. A locked job is left for the next check.
STOP_WAITING = Statement(
    sql="""
    WITH locked_jobs AS (
        SELECT waiting.id
        FROM pgbus_blocked_executions AS waiting
        WHERE waiting.id = ANY (%(ids)s::bigint[])
        ORDER BY waiting.id
        FOR UPDATE SKIP LOCKED
    )
    UPDATE pgbus_blocked_executions AS blocked
    SET released = NULL
    WHERE blocked.id = ANY (ARRAY(SELECT id FROM locked_jobs))
    """,
    locks=("blocked_executions",),
)
