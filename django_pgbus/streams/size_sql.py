"""
The SQL fragment that limits how many bytes of entries a process loads at once.

Statements select entries by their number, and a few hundred large payloads could exhaust a process's memory. So every
statement that loads several for a consumer group or a browser returns no payload after the position of `last_to_load()`.
"""

from typing import Final

# The usual limit on the total size of the payloads that one statement returns.
MAX_BYTES: Final = 4 * 1024 * 1024
# The limit is higher for very many entries, so that those up to this average size always fill a large `batch_size`.
BYTES_PER_ENTRY: Final = 4 * 1024


def last_to_load(entries: str, *, max_bytes: str | None = None) -> str:
    """
    Return a subquery for the position of the entry that reaches the limit, or NULL if `entries` stay below it.

    That entry is still loaded, so a reader always gets at least one. `entries` names a materialized CTE with the columns
    `position` and `payload`. `max_bytes` is an SQL expression that replaces the usual limit.

    The size of a compressed payload is that of its JSON text, which PostgreSQL finds only by decompressing it. The
    subquery avoids that work where it can:

    - `total` adds up the stored sizes, which is cheap. If no payload is compressed and the sum is below the limit, as with
      the usual small entries, the result is NULL at once.
    - Otherwise `sized` keeps a running total in the order of the positions, and stops at the limit.
    """
    # `count(*)` is evaluated in `total`, where it is the number of rows in `entries`.
    allowed = max_bytes or f"greatest({MAX_BYTES}, {BYTES_PER_ENTRY} * count(*))"
    return f"""(
            SELECT (
                SELECT sized.position
                FROM (
                    SELECT position,
                           sum(
                               CASE WHEN pg_column_compression(payload) IS NULL THEN pg_column_size(payload)
                                    ELSE octet_length(payload::text)
                               END
                           ) OVER (ORDER BY position ROWS UNBOUNDED PRECEDING) AS bytes
                    FROM {entries}
                ) AS sized
                WHERE sized.bytes >= total.allowed
                ORDER BY sized.position
                LIMIT 1
            )
            FROM (
                SELECT {allowed} AS allowed,
                       sum(pg_column_size(payload)) AS stored,
                       count(pg_column_compression(payload)) AS compressed
                FROM {entries}
            ) AS total
            WHERE total.compressed > 0 OR total.stored >= total.allowed
        )"""
