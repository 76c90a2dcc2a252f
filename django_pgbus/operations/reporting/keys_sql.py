"""
The read-only statement that finds keys by a part of their name, in any case. It only preselects keys for `keys.Search`.

A key's `name` is the form that operators see, with sensitive values masked. It is empty if the key itself is shown.
`part` is the text to find, and `pattern` a looser LIKE pattern for it. `json_part` is `part` as JSON spells it.
No index covers names, so each source of keys reads only its first `reach` rows, and yields at most `most` keys.
"""

from django_pgbus.storage.postgres import Statement

# The tables that give keys their names, each with the order of its index.
_KEY_TABLES = {
    "pgbus_uniqueness_keys": "key",
    "pgbus_semaphores": "key",
    "pgbus_rate_limits": "key",
    "pgbus_breakers": "key",
    "pgbus_limit_overrides": "kind, key",
}


def _lowered(text: str) -> str:
    """
    Convert text to lower case.

    In the C locale, lower() changes only ASCII letters. The caller therefore passes the other letters that it searches for
    as `capitals` and `small`, such as "ÄÖ" and "äö".
    """
    translated = f"translate({text}, %(capitals)s::text, %(small)s::text)"
    return f"lower(CASE WHEN %(capitals)s::text = '' THEN {text} ELSE {translated} END)"


def _named_keys(table: str, order: str) -> str:
    """Select the keys whose name matches `pattern`: first those that contain `part` itself, and the shortest first."""
    return f"""(
        SELECT key
        FROM (
            SELECT key, {_lowered("coalesce(nullif(name, ''), key)")} AS label
            FROM {table} ORDER BY {order} LIMIT %(reach)s::int
        ) AS named
        WHERE label LIKE {_lowered("%(pattern)s::text")}
        ORDER BY strpos(label, {_lowered("%(part)s::text")}) = 0, length(label), key
        LIMIT %(most)s::int
    )"""


def _busy_keys(rows: str, waits_for: str, names_table: str, rank: str = "-count(*)") -> str:
    """
    Select the keys that contain `part` from `rows`, a query for slots or parked jobs. `rank` is the aggregate to sort by.

    If a key has a name in `names_table`, that must contain `part` too. Otherwise a search would find a masked value.
    A hashed key has no name there until a job has taken it, so the rules of one of its parked jobs are searched instead.
    `OFFSET 0` makes PostgreSQL group the rows first, so that it compares each key only once.
    """
    part = _lowered("%(part)s::text")
    name = f"(SELECT nullif(name, '') FROM {names_table} WHERE key = busy.key)"
    rules = f"""(
        SELECT constraints::text FROM pgbus_blocked_executions WHERE waits_for = '{waits_for}' AND key = busy.key
        ORDER BY due_at, priority DESC, id LIMIT 1
    )"""
    return f"""(
        SELECT key
        FROM (SELECT key, {rank} AS rank FROM ({rows}) AS used GROUP BY key ORDER BY rank, key OFFSET 0) AS busy
        WHERE strpos({_lowered("key")}, {part}) > 0 AND coalesce(strpos({_lowered(name)}, {part}) > 0, true)
           OR starts_with(key, 'sha256:') AND strpos(lower({rules}), lower(%(json_part)s::text)) > 0
        ORDER BY rank, key
        LIMIT %(most)s::int
    )"""


def _awaited_keys(waits_for: str, names_table: str) -> list[str]:
    """Select the matching keys with the most parked jobs, among the first `reach` jobs and in `_SAMPLED_WAITERS`."""
    first_waiters = f"""
        SELECT key FROM pgbus_blocked_executions WHERE waits_for = '{waits_for}'
        ORDER BY key, due_at, priority DESC, id LIMIT %(reach)s::int
    """
    sampled_waiters = f"SELECT key FROM sampled WHERE waits_for = '{waits_for}'"
    return [_busy_keys(first_waiters, waits_for, names_table), _busy_keys(sampled_waiters, waits_for, names_table)]


# A sample of the parked jobs. It reveals a key with a large backlog that lies beyond the first `reach` jobs of the index.
# TABLESAMPLE takes a percentage, which is computed to cover about 500 pages of 8192 bytes. With REPEATABLE, repeating a
# search reads the same sample.
_SAMPLED_WAITERS = """
    SELECT waits_for, key
    FROM pgbus_blocked_executions TABLESAMPLE SYSTEM (
        least(100, 100.0 * 500 * 8192 / greatest(pg_relation_size('pgbus_blocked_executions'), 1))
    ) REPEATABLE (0)
"""
# The due jobs that have waited longest for a slot. They are read only if the list is sorted by the longest wait.
_OLDEST_WAITERS = """
    SELECT key, parked_at
    FROM (
        SELECT waits_for, key, due_at, parked_at FROM pgbus_blocked_executions ORDER BY parked_at LIMIT %(reach)s::int
    ) AS oldest
    WHERE %(by_wait)s::bool AND waits_for = 'semaphore' AND due_at IS NULL
"""

# The first `reach` rows of a table of keys may all be idle keys. So also search the slots and the parked jobs, which name
# the keys that hold up work.
_KEY_SOURCES = [
    *(_named_keys(table, order) for table, order in _KEY_TABLES.items()),
    _busy_keys(
        "SELECT key FROM pgbus_semaphore_slots ORDER BY key, ordinal LIMIT %(reach)s::int",
        "semaphore",
        "pgbus_semaphores",
    ),
    _busy_keys(_OLDEST_WAITERS, "semaphore", "pgbus_semaphores", rank="min(parked_at)"),
    *_awaited_keys("semaphore", "pgbus_semaphores"),
    *_awaited_keys("key", "pgbus_uniqueness_keys"),
    *_awaited_keys("rate", "pgbus_rate_limits"),
]
_HAS_UNREAD_KEYS = " OR ".join(
    f"EXISTS (SELECT FROM {table} ORDER BY {order} LIMIT 1 OFFSET %(reach)s::int)"
    for table, order in _KEY_TABLES.items()
)

# Returns one row: the stored `keys` from all sources, and whether a table has more than `reach` keys (`cut_short`).
SIMILAR_KEYS = Statement(
    sql=f"""
    WITH sampled AS MATERIALIZED ({_SAMPLED_WAITERS})
    SELECT ARRAY({" UNION ".join(_KEY_SOURCES)}) AS keys, {_HAS_UNREAD_KEYS} AS cut_short
    """
)
