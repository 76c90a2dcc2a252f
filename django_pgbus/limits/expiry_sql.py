"""The statements that find and archive the expired jobs which would refuse a new one."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import HAS_COMPENSATIONS, HAS_FAILURE_TASK, IS_PARENT, JOB, job

# The start of a payload, which has the job's options. The arguments that follow may be large.
_HEAD = """split_part(payload::text, '"args":', 1) AS head"""

# Reads the unfinished jobs among `ids`, and those that count towards the limits of the keys `semaphores`, oldest first.
#
# `starts_from` is the earliest time at which the job can start, or have started, in seconds since 1970.
FIND_HOLDERS = Statement(
    sql=f"""
    WITH holder (id, semaphore) AS (
        SELECT unnest(%(ids)s::bigint[]), NULL::text
        UNION ALL
        SELECT counted.id, wanted.key
        FROM unnest((SELECT %(semaphores)s::text[]), (SELECT %(limits)s::int[])) AS wanted (key, slots_allowed)
        CROSS JOIN LATERAL (
            (SELECT slot.message_id AS id FROM pgbus_semaphore_slots AS slot WHERE slot.key = wanted.key)
            UNION ALL
            (
                SELECT blocked.id
                FROM pgbus_blocked_executions AS blocked
                WHERE blocked.waits_for = 'semaphore'
                  AND blocked.key = wanted.key
                  AND blocked.due_at IS NULL
                ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
                LIMIT wanted.slots_allowed
            )
        ) AS counted
    )
    SELECT holder.id, holder.semaphore, found.head, found.enqueued_at,
           extract(epoch FROM coalesce(found.claimed_at, statement_timestamp()))::float8 AS starts_from
    FROM holder
    CROSS JOIN LATERAL (
        SELECT {_HEAD}, enqueued_at, CASE WHEN leased_until IS NOT NULL THEN claimed_at END AS claimed_at
        FROM pgbus_messages
        WHERE id = holder.id
        UNION ALL
        SELECT {_HEAD}, enqueued_at, NULL FROM pgbus_delayed WHERE id = holder.id
        UNION ALL
        SELECT {_HEAD}, enqueued_at, NULL FROM pgbus_blocked_executions WHERE id = holder.id
        OFFSET 0
    ) AS found
    ORDER BY holder.id
    """
)


def _archive(table: str, *, is_waiting: str = "true") -> Statement:
    """
    Return a statement that archives the waiting jobs among `ids` as expired, and skips locked rows.

    A job is left out if its enqueue time, and so its deadline, has changed. A debounced call does that.
    """
    return Statement(
        sql=f"""
        WITH mine AS (
            SELECT waiting.id
            FROM pgbus_{table} AS waiting
            WHERE waiting.id = ANY (%(ids)s::bigint[])
              AND waiting.enqueued_at = (%(enqueued_at)s::timestamptz[])[array_position(%(ids)s::bigint[], waiting.id)]
              AND {is_waiting}
            FOR UPDATE OF waiting SKIP LOCKED
        ), gone AS (
            DELETE FROM pgbus_{table} AS waiting
            WHERE waiting.id = ANY (ARRAY(SELECT id FROM mine))
            RETURNING {job("waiting")}
        )
        INSERT INTO pgbus_archive ({JOB}, outcome, note)
        SELECT {JOB}, 'discarded', 'expired'
        FROM gone
        RETURNING id, constraints IS NOT NULL AS constrained, batch_id, event_id, delivery, {HAS_FAILURE_TASK},
                  {IS_PARENT},
                  {HAS_COMPENSATIONS}
        """,
        locks=(table,),
    )


ARCHIVE_READY = _archive("messages", is_waiting="waiting.leased_until IS NULL")
ARCHIVE_DELAYED = _archive("delayed")
ARCHIVE_PARKED = _archive("blocked_executions")
