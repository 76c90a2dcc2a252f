"""
The statements of circuit breakers.

A row of `pgbus_breakers` counts a key's consecutive failures, and is deleted by a success. While the breaker is open, the
key's jobs are parked until `next_at`. One of them (`timer_id`) is due then and wakes a worker, which moves a job to its
queue as the probe. From the probe's claim, `next_at` is its start, and no other probe starts for `at_most` seconds.

`waits_for || ''` hides the column from its indexes, so that the planner looks a job up by its id. `OFFSET 0` and
`LIMIT (SELECT ...)` also only steer the planner. A job with a breaker stores its `constraints` as
`[[required features], {option: rule}]`.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    AWAITS_TURN,
    NEWEST_WINS,
    SHARE,
    breaker_key,
    is_ordered,
    queue_paused,
    share_is_paused,
)

# If the probe's task also has a rate limit, the probe may be parked until that limit lets it start. This is then the rate
# limit's key, and otherwise NULL. Meanwhile no other job with that key may become a probe, because an older job would be
# served first. So that a stuck probe does not hold up the others, the value is also NULL if the probe's queue is paused, or
# if the limit has allowed a start for 15 seconds in vain, as when no worker serves that queue.
_PACED_BY = f"""(
    SELECT probe.key FROM pgbus_blocked_executions AS probe
    WHERE probe.id = breaker.probe_id AND probe.waits_for || '' = 'rate' AND NOT {queue_paused("probe.queue")}
      AND (SELECT next_at FROM pgbus_rate_limits WHERE key = probe.key) > statement_timestamp() - interval '15 seconds'
)"""
# The longest wait between probes. If the row does not store it, the current wait is used, but at least one second.
_AT_MOST = "coalesce(breaker.at_most, greatest(breaker.wait, 1))"
_NEXT_IN = "extract(epoch FROM breaker.next_at - statement_timestamp())::float8"
# The seconds for which the probe holds up other probes, provided that it still has its lease or waits for a rate limit.
# The value is not positive if there is no probe, or if its time is up.
#
# `_NEXT_IN` is normally minus the seconds since the probe's start. It is positive if another job's TryLater has moved
# `next_at` into the future, and `least()` leaves that out.
_PROBE_LEFT = f"""CASE WHEN EXISTS (
    SELECT FROM pgbus_messages AS message
    WHERE message.id = breaker.probe_id AND message.delivery = breaker.probe_delivery AND message.leased_until IS NOT NULL
    OFFSET 0
) OR {_PACED_BY} IS NOT NULL THEN {_AT_MOST} + least({_NEXT_IN}, 0) ELSE 0 END"""
_OPENED_AT = "(extract(epoch FROM breaker.opened_at) * 1000000)::bigint"  # comparable with `Delivery.claimed_at`
_SECONDS_OPEN = "extract(epoch FROM statement_timestamp() - breaker.opened_at)::float8"

# The columns are the fields of `state.State`. `timer_is_due` is NULL if the timer is not parked for this breaker.
READ = Statement(
    sql=f"""
    SELECT breaker.key, breaker.name, breaker.failures, breaker.opened_at IS NOT NULL AS is_open, breaker.wait,
           {_NEXT_IN} AS next_in, breaker.is_offered,
           breaker.timer_id, breaker.probe_id, breaker.probe_delivery, breaker.failed_id, {_PROBE_LEFT} AS probe_left,
           {_PACED_BY} AS paced_by,
           {_AT_MOST} AS at_most, {_OPENED_AT} AS opened_at, breaker.cause::text AS cause,
           (
               -- A worker clears `due_at` when that time has come.
               SELECT timer.due_at IS NULL
               FROM pgbus_blocked_executions AS timer
               WHERE timer.id = breaker.timer_id AND timer.waits_for || '' = 'breaker' -- The planner must use the id.
           ) AS timer_is_due
    FROM pgbus_breakers AS breaker
    WHERE breaker.key = ANY (%(keys)s::text[])
    """
)

LOCK = Statement(
    sql="SELECT key FROM pgbus_breakers WHERE key = ANY (%(keys)s::text[]) ORDER BY key FOR UPDATE",
    locks=("breakers",),
)

# The update changes nothing, and serves only to lock a row that exists.
LOCK_OR_CREATE = Statement(
    sql="""
    INSERT INTO pgbus_breakers AS breaker (key, name)
    VALUES (%(key)s::text, %(name)s::text)
    ON CONFLICT (key) DO UPDATE SET name = breaker.name
    """,
    locks=("breakers",),
)

# The parameters are the fields of `state.State`. `declared` is the `at_most` in the task's code. It is passed only when a
# failure is counted, and NULL keeps the stored value.
SAVE = Statement(
    sql="""
    UPDATE pgbus_breakers
    SET failures = %(failures)s::int,
        opened_at = CASE WHEN %(is_open)s::boolean THEN coalesce(opened_at, statement_timestamp()) END,
        wait = %(wait)s::float8,
        next_at = statement_timestamp() + make_interval(secs => %(next_in)s::float8),
        is_offered = %(is_offered)s::boolean,
        timer_id = %(timer_id)s::bigint,
        probe_id = %(probe_id)s::bigint,
        probe_delivery = %(probe_delivery)s::int,
        failed_id = %(failed_id)s::bigint,
        at_most = coalesce(%(declared)s::float8, at_most),
        cause = %(cause)s::text::jsonb
    WHERE key = %(key)s::text
    """,
    locks=("breakers",),
    again=("breakers",),
)

# The NOT IN excludes no further row. It repeats the condition of the partial index `pgbus_blocked_turns`, to select it.
_PARKED_FOR_KEY = """blocked.waits_for = 'breaker' AND blocked.key = %(key)s::text
              AND blocked.waits_for NOT IN ('semaphore', 'key', 'rate', 'feature')"""
# The job with the fewest failures is the best probe. Jobs that always fail tend to be enqueued together, so the caller
# alternates how ties are broken. Without `newest`, the timer wins, and then the longest wait. With `newest`, these win:
# - the lowest delivery number, because a TryLater stores no error but raises that number
# - a job without a concurrency limit, because one with a limit may find no slot to run in
# - the highest id
_BEST_FIRST = """failures, CASE WHEN %(newest)s::boolean THEN ARRAY[delivery, num_nonnulls(semaphore), -id] END,
                 id IS DISTINCT FROM %(timer)s::bigint, parked_at, id"""


def _at_both_ends(queue: str) -> str:
    """Return an array with the ids of the first and the last `reach` jobs of a queue that are parked for the breaker."""
    jobs = f"SELECT blocked.id FROM pgbus_blocked_executions AS blocked WHERE {_PARKED_FOR_KEY} AND blocked.queue = {queue}"
    return f"""ARRAY({jobs} ORDER BY blocked.parked_at, blocked.id LIMIT %(reach)s::int)
            || ARRAY({jobs} ORDER BY blocked.parked_at DESC, blocked.id DESC LIMIT %(reach)s::int)"""


# Lock the parked job of each unpaused queue that has failed least, the best first. Only the first and the last `reach` jobs
# of a queue are compared. A job that fails goes to the end, so the others reach the front. Jobs of the rate limit
# `paced_by` are left out, because they could take the token for which the current probe waits. So are expired jobs, which
# would end without calling the service.
LEAST_FAILED = Statement(
    sql=f"""
    -- List the queues of the key's parked jobs, with one index lookup for each.
    WITH RECURSIVE line AS (
        SELECT ''::text AS queue
        UNION ALL
        SELECT following.queue
        FROM line
        CROSS JOIN LATERAL (
            SELECT blocked.queue::text
            FROM pgbus_blocked_executions AS blocked
            WHERE {_PARKED_FOR_KEY} AND blocked.queue > line.queue
            ORDER BY blocked.queue
            LIMIT 1
        ) AS following
    )
    SELECT head.id, head.task, head.constraints::text AS constraints, head.enqueued_at, line.queue,
           {share_is_paused("head")} AS is_share_paused
    FROM line
    CROSS JOIN LATERAL (
        SELECT job.id, job.task, job.constraints, job.parked_at, job.enqueued_at, job.delivery, job.semaphore,
               -- The job's last stored error has the number of its failures that the breaker has counted.
               coalesce(job.errors #> '{{-1,breaker,failures}}', '0') AS failures
        FROM pgbus_blocked_executions AS job
        WHERE job.waits_for || '' = 'breaker' AND job.id = ANY ({_at_both_ends("line.queue")})
          AND (%(paced_by)s::text IS NULL OR job.constraints #>> '{{1,rate,key}}' IS DISTINCT FROM %(paced_by)s::text)
          AND (job.deadline <= extract(epoch FROM statement_timestamp())::float8) IS NOT TRUE
        ORDER BY {_BEST_FIRST}
        LIMIT 1
        FOR UPDATE OF job SKIP LOCKED
    ) AS head
    WHERE NOT {queue_paused("line.queue")}
    ORDER BY {_BEST_FIRST}
    LIMIT 1000
    """,
    locks=("blocked_executions",),
)

_FORGIVEN = """attempts = greatest(attempts - (%(attempts)s::int[])[array_position(%(ids)s::bigint[], id)], 0),
        errors = (
            SELECT jsonb_agg(entry - 'breaker' ORDER BY n) FROM jsonb_array_elements(errors) WITH ORDINALITY AS e (entry, n)
        )
    WHERE id = ANY (%(ids)s::bigint[])"""

# Give jobs that have reached the service again the `attempts` that the outage cost them, and remove the breaker's counts
# from their stored errors. These jobs have just snoozed or suspended, so each is either delayed or parked. The lock order
# does not apply, because this transaction has inserted the rows.
FORGIVE = Statement(
    sql=f"""
    WITH delayed AS (UPDATE pgbus_delayed SET {_FORGIVEN})
    UPDATE pgbus_blocked_executions SET {_FORGIVEN}
    """,
    locks=("delayed", "blocked_executions"),
)

# Lock the jobs that are parked for the rate limit `key`. The caller moves those that belong to its open breaker back to
# their queues, so that a worker parks them for the breaker, where they can be chosen as the probe.
LOCK_PACED = Statement(
    sql="""
    SELECT blocked.id, blocked.constraints::text AS constraints
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.waits_for = 'rate' AND blocked.key = %(key)s::text
    ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# The first jobs that wait for a slot of the key `line.semaphore`, whatever their shares.
_FIRST_OF_KEY = """
    SELECT id FROM pgbus_blocked_executions
    WHERE waits_for = 'semaphore' AND key = line.semaphore AND due_at IS NULL
    ORDER BY due_at, priority DESC, id
    LIMIT %(limit)s::int
"""
# The first of one share, queue and priority. These may get slots although other jobs are far ahead of them.
_FIRST_OF_SHARE = f"""
    SELECT id FROM pgbus_blocked_executions
    WHERE key = line.semaphore AND queue = line.queue AND priority = line.priority
      AND {SHARE} = line.share AND {AWAITS_TURN}
    ORDER BY id + 0
    LIMIT %(limit)s::int
"""
# A job's constraints, which end with `}]`, with `Constraints.parked_in_outage` set.
_PARKED_IN_OUTAGE = """CASE WHEN strpos(constraints::text, '"parked_in_outage": true') > 0 THEN constraints
    ELSE (left(constraints::text, -2) || ', "parked_in_outage": true}]')::json END"""

# Among the next jobs of each `state.Line`, let those with its task and breaker wait for that breaker instead of a slot.
# An ordered job must keep its place. Under `debounce` or `keep_last`, a claim must first merge the job with its older
# calls, or it could not be the probe. Nor could the job of a paused share.
#
# `IS TRUE` hides the conditions from the indexes, so that the jobs are read by id.
AWAIT_BREAKER = Statement(
    sql=f"""
    UPDATE pgbus_blocked_executions
    SET waits_for = 'breaker', key = {breaker_key("constraints")}, semaphore = key, released = NULL,
        parked_at = statement_timestamp(), constraints = {_PARKED_IN_OUTAGE}
    WHERE id = ANY (ARRAY(
        SELECT follower.id
        FROM unnest(%(breakers)s::text[], %(tasks)s::text[], %(semaphores)s::text[], %(shares)s::text[],
                    %(queues)s::text[], %(priorities)s::smallint[])
             AS line (breaker, task, semaphore, share, queue, priority)
        CROSS JOIN LATERAL (
            SELECT id FROM pgbus_blocked_executions AS waiting
            WHERE id = ANY (ARRAY({_FIRST_OF_KEY}) || ARRAY({_FIRST_OF_SHARE}))
              AND (waits_for = 'semaphore' AND due_at IS NULL AND key = line.semaphore AND task = line.task) IS TRUE
              AND {breaker_key("constraints")} = line.breaker AND NOT {is_ordered("constraints")} AND NOT {NEWEST_WINS}
              AND NOT {share_is_paused("waiting")}
            FOR UPDATE SKIP LOCKED
        ) AS follower
    ))
    """,
    locks=("blocked_executions",),
)

_JOBS_OF_BREAKER = """pgbus_blocked_executions WHERE waits_for = 'breaker' AND key = %(key)s::text
            ORDER BY due_at, priority DESC, id"""

# Lock the first jobs of each share, `limit` in all, among the first `reach` that wait for a breaker. No index has them by
# share. So this reads further only if a job with a share is next after the first `limit`.
LOCK_FIRST_OF_SHARES = Statement(
    sql=f"""
    SELECT id FROM pgbus_blocked_executions
    WHERE waits_for || '' = 'breaker' AND id = ANY (ARRAY(
        SELECT id
        FROM (SELECT id, priority, {SHARE} AS share FROM {_JOBS_OF_BREAKER} LIMIT (SELECT %(reach)s::int)) AS job
        WHERE (SELECT {SHARE} <> '' FROM {_JOBS_OF_BREAKER} OFFSET %(limit)s::int LIMIT 1)
        ORDER BY priority DESC, row_number() OVER (PARTITION BY share, priority ORDER BY id), id
        LIMIT %(limit)s::int
    ))
    FOR UPDATE SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# Lock the jobs of paused shares among the first and the last `reach` that wait for a breaker in one queue.
LOCK_OF_PAUSED_SHARES = Statement(
    sql=f"""
    SELECT id FROM pgbus_blocked_executions AS job
    WHERE job.waits_for || '' = 'breaker' AND job.id = ANY ({_at_both_ends("%(queue)s::text")})
      AND {share_is_paused("job")}
    FOR UPDATE OF job SKIP LOCKED
    """,
    locks=("blocked_executions",),
)

# Of these locked jobs, let those that need a slot wait for one. An ordered job has kept its slot.
AWAIT_SLOTS = Statement(
    sql="""
    UPDATE pgbus_blocked_executions AS blocked
    SET waits_for = 'semaphore', key = semaphore, due_at = NULL, parked_at = statement_timestamp()
    WHERE id = ANY (%(ids)s::bigint[]) AND num_nonnulls(semaphore) = 1
      AND NOT EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = blocked.id OFFSET 0)
    RETURNING id, key, delivery
    """,
    locks=("blocked_executions",),
    again=("blocked_executions",),
)

# Deletes the rows that the query `mine` has locked. `seconds` is NULL for a breaker that was not open.
_DELETE = f"""
    DELETE FROM pgbus_breakers AS breaker
    WHERE breaker.key = ANY (ARRAY(SELECT key FROM mine))
    RETURNING breaker.key, breaker.name, {_SECONDS_OPEN} AS seconds
"""

# The jobs `ids` have succeeded. `keys` has their keys, and `claimed_at` the time of the latest claim for each key.
# - A closed breaker's row only counts failures. It is deleted if its key is in `reset`.
# - An open breaker's row is deleted if a probe has succeeded: the current one (`probe_id`), or an earlier one, which is any
#   job that was claimed after the breaker opened. A job that was claimed before that says nothing about the service now.
SUCCEEDED = Statement(
    sql=f"""
    WITH mine AS (
        SELECT breaker.key
        FROM pgbus_breakers AS breaker
        WHERE breaker.key = ANY (%(keys)s::text[])
          AND CASE WHEN breaker.opened_at IS NULL THEN breaker.key = ANY (%(reset)s::text[])
                   ELSE breaker.probe_id = ANY (%(ids)s::bigint[])
                        OR {_OPENED_AT} < (%(claimed_at)s::bigint[])[array_position(%(keys)s::text[], breaker.key)] END
        ORDER BY breaker.key
        FOR UPDATE
    ) {_DELETE}
    """,
    locks=("breakers",),
)

CLOSE = Statement(
    sql=f"""
    WITH mine AS (SELECT key FROM pgbus_breakers WHERE key = %(key)s::text AND opened_at IS NOT NULL ORDER BY key FOR UPDATE)
    {_DELETE}
    """,
    locks=("breakers",),
    again=("breakers",),
)

# Delete the rows that have no probe and no parked job, and whose `next_at` passed `seconds` ago. The sweep passes the last
# `reached` as `after`, so that it does not read the index entries of deleted rows again.
DELETE_IDLE = Statement(
    sql=f"""
    WITH mine AS (
        SELECT breaker.key
        FROM pgbus_breakers AS breaker
        WHERE breaker.next_at < statement_timestamp() - make_interval(secs => %(seconds)s::float8)
          AND breaker.next_at >= to_timestamp(%(after)s::float8)
          AND {_PROBE_LEFT} <= 0
          AND {_PACED_BY} IS NULL
          AND NOT EXISTS (
              SELECT FROM pgbus_blocked_executions AS blocked
              WHERE blocked.waits_for = 'breaker' AND blocked.key = breaker.key
              OFFSET 0
          )
        ORDER BY breaker.next_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE OF breaker SKIP LOCKED
    ) {_DELETE}, extract(epoch FROM next_at)::float8 AS reached
    """,
    locks=("breakers",),
)

# The open breakers among `keys`, or all if that is NULL. `probe_at` is when the next probe may start. That is now if a job
# has already been moved to its queue to become the probe (`is_offered`).
OPEN = Statement(
    sql=f"""
    SELECT key, name, CASE WHEN is_offered THEN statement_timestamp() ELSE next_at END AS probe_at,
           opened_at, {_SECONDS_OPEN} AS seconds, at_most, cause::text AS cause
    FROM pgbus_breakers AS breaker
    WHERE opened_at IS NOT NULL
      AND (%(keys)s::text[] IS NULL OR key = ANY (%(keys)s::text[]))
    ORDER BY key
    LIMIT %(limit)s::int
    """
)

# The open breakers that show an outage. A wait that the service has asked for is none, until the breaker has been open for
# `at_most`. The probe after such a wait counts as part of it, so that the status does not change between two waits.
OUTAGES = Statement(
    sql=f"""
    SELECT key, name, opened_at, {_SECONDS_OPEN} AS seconds, at_most, cause::text AS cause
    FROM pgbus_breakers AS breaker
    WHERE opened_at IS NOT NULL
      AND (cause -> 'is_wait_requested' = 'true' AND {_SECONDS_OPEN} < at_most) IS NOT TRUE
    ORDER BY key
    LIMIT %(limit)s::int
    """
)

# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
IN_USE = {"breakers": "EXISTS (SELECT FROM pgbus_breakers)"}
