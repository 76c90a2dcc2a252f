"""
The read-only statements that find which keys of parked jobs are held, and which are stuck.

`waits_for` is the kind of a key: 'semaphore' for a concurrency key, or 'key' for a uniqueness key. A parked job is due if
its `due_at` is NULL, and `due_at, priority DESC, id` is the order in which a key's jobs take their turns.
`OFFSET 0` keeps PostgreSQL from merging a subquery into the query around it, so that each row is looked up by its key.
"""

from django_pgbus.limits.concurrency_stats_sql import keys_with_due_jobs
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    first_jobs_of_share,
    next_has_share,
    share_of,
    share_of_holder,
    share_override,
)

# Returns one row for each of `keys` that is held, and each kind of key.
# A concurrency key's `holders` are counted up to `limit`, and `ordered` says whether one of them is an ordered job.
# `id` is the job that holds a uniqueness key or, with the strategy 'until_finished', the batch.
HELD_KEYS = Statement(
    sql="""
    SELECT 'semaphore' AS waits_for, wanted.key, NULL::bigint AS id, held.holders, held.ordered, false AS is_batch
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT count(*) AS holders, bool_or(slot.ordered) AS ordered
        FROM (
            SELECT ordered
            FROM pgbus_semaphore_slots
            WHERE key = wanted.key
            ORDER BY ordinal
            LIMIT %(limit)s::int
        ) AS slot
    ) AS held
    WHERE held.holders > 0
    UNION ALL
    SELECT 'key', key, message_id, 1, false, strategy = 'until_finished'
    FROM pgbus_uniqueness_keys
    WHERE key = ANY(%(keys)s::text[])
    """
)

# --- The parts of `STUCK_KEYS`, in the order in which they run ----------------------------------------------

# `overdue`: the keys of the `reach` oldest parked jobs, as far as those are due and have waited for `age`.
_OVERDUE = """
    SELECT waits_for, key
    FROM (
        SELECT waits_for, key, due_at, parked_at FROM pgbus_blocked_executions ORDER BY parked_at LIMIT %(reach)s::int
    ) AS oldest
    WHERE due_at IS NULL AND waits_for IN ('semaphore', 'key') AND parked_at < statement_timestamp() - %(age)s::interval
    GROUP BY waits_for, key
    ORDER BY min(parked_at)
    LIMIT %(max_stepped_keys)s::int
"""


def _wanted(waits_for: str) -> str:
    """Return a query for keys of one kind that due jobs wait for: the overdue ones, and the first in the index."""
    return f"""
    SELECT key FROM overdue WHERE waits_for = {waits_for}
    UNION
    SELECT key FROM ({keys_with_due_jobs(waits_for)}) AS due
    """


# `held`: the keys that are held. `since` is when a job last took the key, or one of its slots, and `oldest` is
# when the longest holder did.
#
# To bound the work, this reads only the concurrency keys among the first `reach` slots, each with one `holder`, and the
# uniqueness keys that the first `reach` parked jobs wait for. Both are read in the order of their index. A stuck key may lie
# beyond those, so the keys of `_wanted()` are added. Their slots are read only if the `first_slots` were cut off.
_FIRST_SLOTS = """
    SELECT key, taken_at, message_id FROM pgbus_semaphore_slots ORDER BY key, ordinal LIMIT %(reach)s::int
"""
_HELD = f"""
    SELECT 'semaphore' AS waits_for, key, max(taken_at) AS since, min(taken_at) AS oldest, min(message_id) AS holder
    FROM (
        SELECT key, taken_at, message_id FROM first_slots
        UNION ALL
        SELECT wanted.key, further.taken_at, further.message_id
        FROM ({_wanted("'semaphore'")}) AS wanted
        CROSS JOIN LATERAL (
            SELECT taken_at, message_id FROM pgbus_semaphore_slots
            WHERE key = wanted.key
            ORDER BY ordinal
            LIMIT %(max_inspected)s::int
        ) AS further
        WHERE (SELECT count(*) FROM first_slots) = %(reach)s::int
    ) AS slot
    GROUP BY key
    UNION ALL
    SELECT 'key', awaited.key, taken.created_at, taken.created_at, NULL
    FROM (
        SELECT key
        FROM (
            SELECT key FROM pgbus_blocked_executions WHERE waits_for = 'key'
            ORDER BY key, due_at, priority DESC, id LIMIT %(reach)s::int
        ) AS waiter
        UNION
        {_wanted("'key'")}
    ) AS awaited
    CROSS JOIN LATERAL (SELECT created_at FROM pgbus_uniqueness_keys WHERE key = awaited.key OFFSET 0) AS taken
"""

# `blocking`: the held keys that no job has taken for `age`, although a due job has been parked for them that long. That
# `waiter` is the oldest of the 20 jobs that are next in turn, so that a long backlog is not read. `seconds` is how long
# it has waited since the key was last taken.
_BLOCKING = """
    SELECT held.waits_for, held.key, held.holder, NULL::bigint AS slots_of_share, waiter.id AS waiter, waiter.task,
           extract(epoch FROM statement_timestamp() - greatest(held.since, waiter.parked_at))::float8 AS seconds
    FROM held
    CROSS JOIN LATERAL (
        SELECT id, task, parked_at
        FROM (
            SELECT id, task, parked_at
            FROM pgbus_blocked_executions
            WHERE waits_for = held.waits_for AND key = held.key AND due_at IS NULL
            ORDER BY due_at, priority DESC, id
            LIMIT 20
        ) AS front
        ORDER BY parked_at
        LIMIT 1
    ) AS waiter
    WHERE greatest(held.since, waiter.parked_at) < statement_timestamp() - %(age)s::interval
      AND held.since < statement_timestamp() - %(age)s::interval
"""

# The other rows of `blocking`: the same for each share of a key, because the other shares may keep the key moving.
# `slots_of_share` counts the slots that the share has held for `age`. The array hides the number of keys from the
# planner, whose estimate would otherwise turn on JIT compilation.
_BLOCKING_IN_SHARE = f"""
    SELECT 'semaphore', shared.key, own.holder, own.slots, waiter.id, waiter.task,
           extract(epoch FROM statement_timestamp() - greatest(own.since, waiter.parked_at))::float8
    FROM unnest(ARRAY(
        SELECT key
        FROM held
        WHERE CASE WHEN waits_for = 'semaphore' AND oldest < statement_timestamp() - %(age)s::interval
                   THEN {next_has_share("held.key")} END
    )) AS shared (key)
    CROSS JOIN LATERAL (
        SELECT {share_of_holder("slot.message_id")} AS share, count(*) AS slots, max(taken_at) AS since,
               min(message_id) AS holder
        FROM (
            SELECT message_id, taken_at FROM pgbus_semaphore_slots
            WHERE key = shared.key
            ORDER BY ordinal
            LIMIT %(max_inspected)s::int
        ) AS slot
        WHERE taken_at < statement_timestamp() - %(age)s::interval
        GROUP BY 1
    ) AS own
    CROSS JOIN LATERAL (
        SELECT * FROM {first_jobs_of_share("shared.key", "own.share", 20)} AS front ORDER BY parked_at LIMIT 1
    ) AS waiter
    WHERE waiter.parked_at < statement_timestamp() - %(age)s::interval
"""

# `usual`: each task's average run time, from the rows that hold its totals.
_AVERAGE_RUN_TIMES = """
    SELECT task, sum(run_seconds) / greatest(sum(succeeded + failed + dead + snoozed), 1)::float8 AS seconds
    FROM pgbus_run_counts
    WHERE resolution = 'total'
    GROUP BY task
"""

# `stuck`: the blocking keys whose wait has no ordinary explanation. The three conditions leave a key out if:
#
#   1. the wait is no longer than three average runs of the waiting task,
#   2. its holder is a dead letter, which halts it, or
#   3. an override of 0 has paused it. `IS NOT TRUE` keeps a key that has no override.
#
# The averages are looked up in a JSON map, because the planner expects few keys and would join each one to every task.
_STUCK = """
    SELECT blocking.*
    FROM blocking
    WHERE blocking.seconds
          > 3 * coalesce(((SELECT jsonb_object_agg(task, seconds) FROM usual) -> blocking.task)::float8, 0)
      AND (SELECT true FROM pgbus_dead_letters WHERE id = blocking.holder) IS NULL
      AND (SELECT value = 0 FROM pgbus_limit_overrides WHERE kind = waits_for AND key = blocking.key) IS NOT TRUE
    ORDER BY blocking.seconds DESC, blocking.key
    LIMIT %(limit)s::int
"""

# Returns up to `limit` stuck keys, the longest first, with their masked names. A key that passes from job to job is not
# stuck, however long its backlog. A row with `slots_of_share` counts only if that number has reached the cap, which the
# caller finds from the waiter's `own_cap` or `rules`. A key may have several rows.
STUCK_KEYS = Statement(
    sql=f"""
    WITH overdue AS MATERIALIZED ({_OVERDUE}), first_slots AS MATERIALIZED ({_FIRST_SLOTS}),
         held AS ({_HELD}), blocking AS MATERIALIZED ({_BLOCKING} UNION ALL {_BLOCKING_IN_SHARE}),
         usual AS ({_AVERAGE_RUN_TIMES}), stuck AS ({_STUCK})
    SELECT waits_for, key, seconds, holder, waiter, task, slots_of_share, job.rules, job.enqueued_at, job.own_cap,
           coalesce(CASE waits_for WHEN 'key' THEN (SELECT name FROM pgbus_uniqueness_keys WHERE key = stuck.key)
                                   ELSE (SELECT name FROM pgbus_semaphores WHERE key = stuck.key) END, '') AS name
    FROM stuck
    LEFT JOIN LATERAL (
        SELECT constraints::text AS rules, enqueued_at,
               {share_override("stuck.key", "each", share_of("waiting.constraints"))} AS own_cap
        FROM pgbus_blocked_executions AS waiting
        WHERE id = stuck.waiter AND stuck.waits_for = 'semaphore'
        OFFSET 0
    ) AS job ON true
    ORDER BY seconds DESC, key
    """
)
