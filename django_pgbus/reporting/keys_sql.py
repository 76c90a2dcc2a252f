"""The read-only statement that finds keys by a part of their name."""

from django_pgbus.postgres import Statement

# The tables that give keys their names, each with the order of its index.
_KEY_TABLES = {
    "pgbus_uniqueness_keys": "key",
    "pgbus_semaphores": "key",
    "pgbus_rate_limits": "key",
    "pgbus_breakers": "key",
    "pgbus_limit_overrides": "kind, key",
}


def _lowered(text: str) -> str:
    """In the C locale, lower() changes only ASCII letters, so the caller lists the others that it searches for."""
    translated = f"translate({text}, %(capitals)s::text, %(small)s::text)"
    return f"lower(CASE WHEN %(capitals)s::text = '' THEN {text} ELSE {translated} END)"


def _named_keys(table: str, order: str) -> str:
    """Select the keys whose name matches `pattern`. It also matches names that lack `part`, so those come last."""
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


def _busy_keys(rows: str, table: str, rank: str = "-count(*)") -> str:
    """Select the keys of `rows` that contain `part`, lowest `rank` first, unless their name in `table` masks the part."""
    part = _lowered("%(part)s::text")
    name = f"(SELECT nullif(name, '') FROM {table} WHERE key = busy.key)"
    return f"""(
        SELECT key
        FROM (SELECT key, {rank} AS rank FROM ({rows}) AS used GROUP BY key ORDER BY rank, key OFFSET 0) AS busy
        WHERE strpos({_lowered("key")}, {part}) > 0 AND coalesce(strpos({_lowered(name)}, {part}) > 0, true)
        ORDER BY rank, key
        LIMIT %(most)s::int
    )"""


def _awaited_keys(waits_for: str, table: str) -> list[str]:
    """Select the matching keys with the most parked jobs, both at the start of the index and in the sample."""
    first = f"""
        SELECT key FROM pgbus_blocked_executions WHERE waits_for = '{waits_for}'
        ORDER BY key, due_at, priority DESC, id LIMIT %(reach)s::int
    """
    sampled = f"SELECT key FROM sampled WHERE waits_for = '{waits_for}'"
    return [_busy_keys(first, table), _busy_keys(sampled, table)]


# About 500 pages of parked jobs. They reveal a large backlog that lies beyond the first `reach` jobs of the index.
_SAMPLED_WAITERS = """
    SELECT waits_for, key
    FROM pgbus_blocked_executions TABLESAMPLE SYSTEM (
        least(100, 100.0 * 500 * 8192 / greatest(pg_relation_size('pgbus_blocked_executions'), 1))
    ) REPEATABLE (0)
"""
_OLDEST_WAITERS = """
    SELECT key, parked_at
    FROM (
        SELECT waits_for, key, due_at, parked_at FROM pgbus_blocked_executions ORDER BY parked_at LIMIT %(reach)s::int
    ) AS oldest
    WHERE %(by_wait)s::bool AND waits_for = 'semaphore' AND due_at IS NULL
"""

# Find keys by a part of their name in any case, among the first `reach` keys of each kind. Slots and parked jobs are read
# too, so that a mass of idle keys does not hide those that hold up work.
_KEY_SOURCES = [
    *(_named_keys(table, order) for table, order in _KEY_TABLES.items()),
    _busy_keys("SELECT key FROM pgbus_semaphore_slots ORDER BY key, ordinal LIMIT %(reach)s::int", "pgbus_semaphores"),
    _busy_keys(_OLDEST_WAITERS, "pgbus_semaphores", rank="min(parked_at)"),
    *_awaited_keys("semaphore", "pgbus_semaphores"),
    *_awaited_keys("key", "pgbus_uniqueness_keys"),
    *_awaited_keys("rate", "pgbus_rate_limits"),
]
_UNREAD_KEYS = " OR ".join(
    f"EXISTS (SELECT FROM {table} ORDER BY {order} LIMIT 1 OFFSET %(reach)s::int)"
    for table, order in _KEY_TABLES.items()
)
SIMILAR_KEYS = Statement(
    sql=f"""
    WITH sampled AS MATERIALIZED ({_SAMPLED_WAITERS})
    SELECT ARRAY({" UNION ".join(_KEY_SOURCES)}) AS keys, {_UNREAD_KEYS} AS cut_short
    """
)
