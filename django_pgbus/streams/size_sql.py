"""The SQL fragment that limits how many bytes of entries a process loads at once."""

from typing import Final

MAX_BYTES: Final = 4 << 20
# A larger `batch_size` raises the limit, so that entries up to this average size always fill a batch.
BYTES_PER_ENTRY: Final = 4 << 10


def last_to_load(entries: str, *, max_bytes: str | None = None) -> str:
    """
    Return a subquery for the position of the entry that reaches the limit, or NULL if `entries` stay below it.

    That entry is still loaded, so a reader always gets at least one. `entries` names a materialized CTE with the columns
    `position` and `payload`. `max_bytes` is an SQL expression that replaces the usual limit.

    The size is that of the JSON text. PostgreSQL must decompress a payload to find it, so the subquery stops at the limit.
    It computes no running total for the usual small entries, which are not compressed.
    """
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
