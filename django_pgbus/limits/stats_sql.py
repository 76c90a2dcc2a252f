"""
The read-only statements behind `stats.py` and `held_slots.py`. Each reads a bounded number of rows.

The parameter `keys` is either an array of keys, or NULL for all keys up to a limit. Each case has its own branch of a
UNION ALL, of which only one returns rows, so that each can use an index in its own way.

An override's `kind` is 'semaphore' for a concurrency limit, and 'rate' for a rate limit. Its `value` 0 pauses the key.
A key is halted while a dead letter holds its slot, and stopped if it is either halted or paused.
A paused share does not stop its key. `fragments.share_override()` has the form of its override.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import (
    AWAITS_TURN,
    SHARE,
    first_parked,
    levels_with_jobs,
    override,
    share_override,
)

# Find the halted keys, each with the id of the dead letter that holds its slot. Only an ordered job keeps its slot as a dead
# letter, so only their slots are examined: those of `keys`, or else the first `max_examined_slots`.
_HALTED = """
    SELECT slot.key, slot.message_id
    FROM (
        (SELECT key, message_id FROM pgbus_semaphore_slots WHERE ordered AND key = ANY (%(keys)s::text[]))
        UNION ALL
        (
            SELECT key, message_id FROM pgbus_semaphore_slots
            WHERE ordered AND %(keys)s::text[] IS NULL
            ORDER BY key, ordinal
            LIMIT %(max_examined_slots)s::int
        )
    ) AS slot
    JOIN pgbus_dead_letters AS letter ON letter.id = slot.message_id
    ORDER BY slot.message_id
    LIMIT %(limit)s::int
"""


def _overrides(condition: str) -> str:
    """
    Return a query for the overrides that meet the SQL `condition`: those of `keys`, or else the first `limit`.

    `name` is the key as it is displayed. The name in the semaphore or rate row is preferred, because an enqueue has masked
    any secret in it.

    `in_use` is true if a job is parked for the key, or if a job has filled in the key's semaphore or rate row. A rate row
    counts only if it has `starts`, because setting an override also creates the row, but without that value.
    """
    return f"""
    SELECT override.kind, override.key, override.value, override.period,
           coalesce(nullif(semaphore.name, ''), nullif(rate.name, ''), override.name) AS name,
           semaphore.key IS NOT NULL OR rate.starts IS NOT NULL
               OR {first_parked("override.kind", "override.key", only_due=False)} IS NOT NULL AS in_use
    FROM (
        (
            SELECT * FROM pgbus_limit_overrides
            WHERE {condition} AND kind IN ('semaphore', 'rate') AND key = ANY (%(keys)s::text[])
        )
        UNION ALL
        (
            SELECT * FROM pgbus_limit_overrides
            WHERE {condition} AND kind IN ('semaphore', 'rate') AND %(keys)s::text[] IS NULL
            ORDER BY kind, key
            LIMIT %(limit)s::int
        )
    ) AS override
    LEFT JOIN pgbus_semaphores AS semaphore ON semaphore.key = override.key
    LEFT JOIN pgbus_rate_limits AS rate ON rate.key = override.key
    """


# List the overrides of either concurrency limits or rate limits.
OVERRIDES = Statement(sql=f"{_overrides('kind = %(kind)s::text')} ORDER BY override.key")

# List the halted keys, each with its dead letter as `job`. The paused keys follow, because their `job` is NULL.
# `in_use` says that a job has used the key, which is always so for a halted key.
STOPPED = Statement(
    sql=f"""
    SELECT 'semaphore' AS kind, halted.key, coalesce(semaphore.name, '') AS name, true AS in_use, halted.message_id AS job
    FROM ({_HALTED}) AS halted
    LEFT JOIN pgbus_semaphores AS semaphore ON semaphore.key = halted.key
    UNION ALL
    SELECT kind, key, name, in_use, NULL FROM ({_overrides("value = 0")}) AS paused
    ORDER BY job, key, kind
    """
)

# List the tasks of the dead letters that halt keys.
HALTING_TASKS = Statement(
    sql=f"""
    SELECT letter.task, min(letter.died_at) AS since
    FROM ({_HALTED}) AS halted
    CROSS JOIN LATERAL (SELECT task, died_at FROM pgbus_dead_letters WHERE id = halted.message_id OFFSET 0) AS letter
    GROUP BY letter.task
    ORDER BY letter.task
    """
)

# The paused shares of `keys`, or else of all keys, up to `limit`. `kind > 'semaphore'` skips the paused keys in the index.
_PAUSED_SHARES = """
    SELECT substr(kind, length('shares:') + 1) AS key, substr(key, length('each:') + 1) AS share
    FROM (
        (
            SELECT kind, key FROM pgbus_limit_overrides
            WHERE value = 0 AND kind = ANY (ARRAY(SELECT 'shares:' || unnest(%(keys)s::text[])))
            ORDER BY kind, key LIMIT %(limit)s::int
        )
        UNION ALL
        (
            SELECT kind, key FROM pgbus_limit_overrides
            WHERE value = 0 AND kind > 'semaphore' AND %(keys)s::text[] IS NULL
            ORDER BY kind, key LIMIT %(limit)s::int
        )
    ) AS paused
"""

COUNT_PAUSED_SHARES = Statement(sql=f"SELECT count(*) AS number FROM ({_PAUSED_SHARES}) AS shares")


def _shares(pairs: str) -> str:
    """
    Return a query that describes the shares which the query `pairs` gives as `key` and `share`.

    `name` and `in_use` are those of the key, as in `_overrides()`. `parked` counts the share's due jobs up to `max_parked`
    + 1, and `sample` is one of them. `levels` steps through the key's queues and priorities, which precede the share in
    the index.
    """
    waits = f"key = wanted.key AND {AWAITS_TURN}"
    return f"""
    SELECT wanted.key, wanted.share, own.value AS override, coalesce(own.name, '') AS share_name,
           {share_override("wanted.key", "weight", "wanted.share")} IS NOT NULL AS has_weight,
           coalesce(nullif(semaphore.name, ''), {override("semaphore", "wanted.key", "name")}, '') AS name,
           semaphore.name IS NOT NULL OR waiting.sample IS NOT NULL AS in_use,
           waiting.parked, waiting.sample
    FROM ({pairs}) AS wanted
    LEFT JOIN LATERAL (
        SELECT value, name FROM pgbus_limit_overrides
        WHERE kind = 'shares:' || wanted.key AND key = 'each:' || wanted.share
        OFFSET 0
    ) AS own ON true
    LEFT JOIN LATERAL (SELECT name FROM pgbus_semaphores WHERE key = wanted.key OFFSET 0) AS semaphore ON true
    CROSS JOIN LATERAL (
        {levels_with_jobs("wanted.key")}
        SELECT count(*) AS parked, min(id) AS sample
        FROM (
            SELECT job.id
            FROM levels AS level
            CROSS JOIN LATERAL (
                SELECT id FROM pgbus_blocked_executions
                WHERE {waits} AND queue = level.queue AND priority = level.priority AND {SHARE} = wanted.share
                ORDER BY id + 0 LIMIT (SELECT %(max_parked)s::int + 1)
            ) AS job
            LIMIT (SELECT %(max_parked)s::int + 1)
        ) AS counted
    ) AS waiting
    ORDER BY wanted.key, share_name, wanted.share
    """


PAUSED_SHARES = Statement(sql=_shares(_PAUSED_SHARES))
ONE_SHARE = Statement(sql=_shares("SELECT %(key)s::text AS key, %(share)s::text AS share"))

# Count the keys that a dead letter has halted, and the keys and shares that are paused, each up to `limit`.
COUNT_STOPPED = Statement(
    sql=f"""
    SELECT (SELECT count(*) FROM ({_HALTED}) AS halted) AS halted,
           (
               SELECT count(*)
               FROM (
                   SELECT FROM pgbus_limit_overrides
                   WHERE value = 0 AND kind IN ('semaphore', 'rate')
                   ORDER BY kind, key LIMIT %(limit)s::int
               ) AS paused
           ) AS paused,
           ({COUNT_PAUSED_SHARES.sql}) AS paused_shares
    """
)

# Finds those of these queues whose jobs hold concurrency slots, and whether all or some of those jobs are ordered. A slot
# does not name its queue, so the jobs of at most `reach` slots are looked up.
SLOTS_BY_QUEUE = Statement(
    sql="""
    WITH held AS MATERIALIZED (
        SELECT slot.ordered,
               coalesce(
                   (SELECT queue FROM pgbus_messages WHERE id = slot.message_id),
                   (SELECT queue FROM pgbus_delayed WHERE id = slot.message_id),
                   (SELECT queue FROM pgbus_blocked_executions WHERE id = slot.message_id)
               ) AS queue
        FROM (SELECT message_id, ordered FROM pgbus_semaphore_slots ORDER BY message_id LIMIT %(reach)s::int) AS slot
    )
    SELECT queue, bool_or(ordered) AS has_ordered, bool_or(NOT ordered) AS has_releasable
    FROM held
    WHERE queue = ANY (%(queues)s::text[])
    GROUP BY queue
    """
)
