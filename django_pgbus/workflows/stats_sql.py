"""
The read-only statements behind `stats.py`, whose classes describe the columns.

Each reads a bounded number of rows, such as `most` steps of one job. A step's position counts from 1, in the order in
which the job's steps started. `OFFSET 0` keeps the planner from turning a subquery into a join, so that it stays one index
lookup for each row. `IS TRUE` keeps the planner from choosing an index for a condition.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.workflows.mailbox_sql import IS_ASLEEP

# Reads a page of `limit` steps from position `start`, or the last page if there is no such step. It adds the first
# `limit` steps that the job is suspended in.
#
# A value is returned if it has at most `max_bytes`, or if its step is the one at `start`. octet_length() gets the size
# without reading the value, so the other values cost nothing.
#
# A gather's value is never returned: a child's result may contain secrets that only the child's task declares.
PAGE = Statement(
    sql=f"""
    WITH numbered AS MATERIALIZED (
        SELECT name, row_number() OVER (ORDER BY number, name) AS position, count(*) OVER () AS total
        FROM (SELECT name, number FROM pgbus_steps WHERE job_id = %(job)s::bigint LIMIT %(most)s::bigint) AS step
    ), wait AS MATERIALIZED (
        SELECT wait.step, wait.delivery FROM pgbus_workflow_waits AS wait WHERE wait.job_id = %(job)s::bigint AND {IS_ASLEEP}
    ), awaited AS MATERIALIZED (
        -- A job that is suspended in several steps at once has further waits in a second table.
        SELECT step FROM wait
        UNION ALL
        SELECT step
        FROM pgbus_concurrent_waits
        WHERE job_id = %(job)s::bigint AND delivery = (SELECT delivery FROM wait)
    ), chosen AS MATERIALIZED (
        -- A step that the job is suspended in is returned even if it lies outside the requested page.
        SELECT numbered.name, numbered.position, numbered.total,
               numbered.position BETWEEN page.start AND page.start + %(limit)s::int - 1 AS listed,
               numbered.name IN (SELECT step FROM awaited) AS awaited
        FROM numbered
        CROSS JOIN LATERAL (
            SELECT CASE WHEN %(start)s::bigint <= numbered.total THEN %(start)s::bigint
                        ELSE numbered.total - %(limit)s::int + 1 END AS start
        ) AS page
    )
    SELECT chosen.position, chosen.total, chosen.listed, chosen.awaited, step.name, step.kind, step.state, step.atomic,
           step.key, step.batch_id, step.due_at, step.started_at, step.finished_at,
           CASE WHEN step.kind <> 'gather' THEN octet_length(step.value) END AS size,
           CASE WHEN step.kind <> 'gather'
                 AND (octet_length(step.value) <= %(max_bytes)s::int OR chosen.position = %(start)s::bigint)
                THEN step.value END AS value
    FROM chosen
    CROSS JOIN LATERAL (
        SELECT * FROM pgbus_steps WHERE job_id = %(job)s::bigint AND name = chosen.name OFFSET 0
    ) AS step
    WHERE chosen.listed
       OR chosen.position = ANY (ARRAY(SELECT position FROM chosen WHERE awaited ORDER BY position LIMIT %(limit)s::int))
    ORDER BY chosen.position
    """
)

# Summarizes the steps before position `first` and after `last`, in groups of up to `size` consecutive steps. No group
# spans that gap. Each group is represented by its slowest step, and a step that still waits counts as ending at `until`.
GROUPS = Statement(
    sql="""
    SELECT min(position) AS first, max(position) AS last, min(started_at) AS started_at, max(ended_at) AS finished_at,
           count(*) FILTER (WHERE state = 'failed') AS failed,
           (array_agg(position ORDER BY ended_at - started_at DESC, position))[1] AS longest,
           (array_agg(name ORDER BY ended_at - started_at DESC, position))[1] AS name,
           extract(epoch FROM max(ended_at - started_at))::float8 AS seconds
    FROM (
        SELECT name, state, started_at, coalesce(finished_at, %(until)s::timestamptz) AS ended_at,
               row_number() OVER (ORDER BY number, name) AS position
        FROM (SELECT * FROM pgbus_steps WHERE job_id = %(job)s::bigint LIMIT %(most)s::bigint) AS step
    ) AS numbered
    WHERE position NOT BETWEEN %(first)s::bigint AND %(last)s::bigint
    GROUP BY (position - 1) / %(size)s::bigint, position > %(last)s::bigint
    """
)

# Reads the values of the finished steps with these names or prefixes. All are NULL if together they exceed `max_bytes`.
VALUES_BY_NAME = Statement(
    sql="""
    SELECT CASE WHEN sum(octet_length(value)) OVER () <= %(max_bytes)s::int THEN value END AS value
    FROM pgbus_steps
    WHERE job_id = %(job)s::bigint
      AND state = 'done'
      AND value IS NOT NULL
      AND (name = ANY (%(names)s::text[]) OR name ^@ ANY (%(prefixes)s::text[])) IS TRUE
    """
)

_KIND = "(SELECT step.kind FROM pgbus_steps AS step WHERE step.job_id = wait.job_id AND step.name = wait.step)"

# The kind of step, such as 'sleep', in which each of these jobs is suspended. A job that is not suspended has no row.
WAITING_KINDS = Statement(
    sql=f"""
    SELECT wait.job_id, {_KIND} AS kind
    FROM pgbus_workflow_waits AS wait
    WHERE wait.job_id = ANY (%(ids)s::bigint[])
      AND {IS_ASLEEP}
    """
)

PARENT = Statement(sql="SELECT job_id FROM pgbus_steps WHERE batch_id = %(batch)s::bigint LIMIT 1")

# Counts suspended jobs by the kind of their step, and unread messages.
#
# It reads at most `limit` + 1 waits, newest first, and as many messages, soonest expiry first. A wait whose job has already
# woken gets no kind, and so counts only in `waits`. Keys that start with `reserved` are internal: their messages wake the
# parents of gathers. A message `is_expiring` in the last tenth of its lifetime.
COUNTS = Statement(
    sql=f"""
    WITH waits AS MATERIALIZED (
        SELECT CASE WHEN {IS_ASLEEP} THEN {_KIND} END AS kind
        FROM (SELECT * FROM pgbus_workflow_waits ORDER BY job_id DESC LIMIT %(limit)s::int + 1) AS wait
    )
    SELECT waiting.*, messages.*
    FROM (
        SELECT count(*) AS waits,
               count(*) FILTER (WHERE kind = 'sleep') AS sleep,
               count(*) FILTER (WHERE kind = 'receive') AS receive,
               count(*) FILTER (WHERE kind = 'gather') AS gather
        FROM waits
    ) AS waiting, (
        SELECT count(*) AS messages,
               count(*) FILTER (WHERE of_user) AS unread,
               count(*) FILTER (WHERE of_user AND is_expiring) AS expiring
        FROM (
            SELECT NOT starts_with(key, %(reserved)s::text) AS of_user,
                   expires_at - statement_timestamp() < (expires_at - sent_at) / 10 AS is_expiring
            FROM pgbus_workflow_messages
            WHERE expires_at > statement_timestamp()
            ORDER BY expires_at
            LIMIT %(limit)s::int + 1
        ) AS first
    ) AS messages
    """
)

# Counts what cancelling these jobs would cut short (see `stats.AtStake`).
#
# `workflows` counts the jobs that have steps but no compensation, `compensated` those that have a compensation, `members`
# those in a batch, and `links` those that a next link of a chain follows. A dead letter does not count as a member, because
# its batch has already counted it as failed. Only a job's payload shows a next link, so payloads are searched until their
# stored sizes add up to `max_bytes`. `partial` says that some were left unread.
AT_STAKE = Statement(
    sql="""
    WITH job AS MATERIALIZED (
        SELECT *, sum(pg_column_size(payload)) OVER (ORDER BY id) > %(max_bytes)s::bigint AS unread
        FROM (
            SELECT id, batch_id, payload, NULL AS key FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
            UNION ALL
            SELECT id, batch_id, payload, NULL FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
            UNION ALL
            SELECT id, batch_id, payload, key FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
            UNION ALL
            SELECT id, NULL, payload, NULL FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
        ) AS stored
    )
    SELECT count(*) FILTER (WHERE step.found AND undo.found IS NULL) AS workflows,
           count(undo.found) AS compensated,
           count(job.batch_id) AS members,
           -- The pattern matches a payload that begins, after any options, with a chain that has a next link.
           count(*) FILTER (
               WHERE CASE WHEN job.unread THEN false ELSE job.payload::text
                   ~ '^[{](?:"options":[^}]*[}],)?"chain":[{]"ids":[[][0-9,]+[]],"next":[[][{]' END
           ) AS links,
           coalesce(min(job.key) <> max(job.key), false) AS several_keys,
           coalesce(bool_or(job.unread), false) AS partial
    FROM job
    LEFT JOIN LATERAL (SELECT true AS found FROM pgbus_steps WHERE job_id = job.id LIMIT 1) AS step ON true
    LEFT JOIN LATERAL (SELECT true AS found FROM pgbus_compensations WHERE job_id = job.id LIMIT 1) AS undo ON true
    """
)

# Counts the parked descendants of these jobs, which would be cancelled with them. `queue` limits the count to one queue,
# unless it is NULL.
#
# The count is a lower bound if the walk through their gathers reaches `limit` jobs. There is no ORDER BY, because it
# would keep PostgreSQL from stopping there.
PARKED_DESCENDANTS = Statement(
    sql="""
    WITH RECURSIVE family (id, parked_in) AS (
        SELECT unnest(%(ids)s::bigint[]), NULL::text
        UNION ALL
        SELECT child.*
        FROM family AS parent
        CROSS JOIN LATERAL (
            SELECT batch_id FROM pgbus_steps
            WHERE job_id = parent.id AND batch_id IS NOT NULL AND state <> 'done'
            OFFSET 0
        ) AS step
        CROSS JOIN LATERAL (
            SELECT id, queue FROM pgbus_blocked_executions WHERE batch_id BETWEEN step.batch_id AND step.batch_id
            UNION ALL
            SELECT id, NULL FROM pgbus_messages WHERE batch_id BETWEEN step.batch_id AND step.batch_id
            UNION ALL
            SELECT id, NULL FROM pgbus_delayed WHERE batch_id BETWEEN step.batch_id AND step.batch_id
            UNION ALL
            SELECT id, NULL FROM pgbus_dead_letters WHERE batch_id BETWEEN step.batch_id AND step.batch_id
            OFFSET 0
        ) AS child
        WHERE child.id NOT IN (SELECT unnest(%(ids)s::bigint[]))
    )
    SELECT count(*) FILTER (WHERE parked_in = coalesce(%(queue)s::text, parked_in)) AS number,
           count(*) = %(limit)s::int AS more
    FROM (SELECT parked_in FROM family LIMIT %(limit)s::int) AS examined
    """
)
