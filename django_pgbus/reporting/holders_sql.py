"""The read-only statement that finds who holds the keys of parked jobs."""

from django_pgbus.postgres import Statement

# One holder of each key that is held. Of a concurrency key's first `limit` slots, it is the one that was taken first.
HOLDERS = Statement(
    sql="""
    SELECT 'semaphore' AS waits_for, wanted.key, oldest.message_id AS id, oldest.holders, oldest.ordered,
           false AS is_batch
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT slot.message_id, count(*) OVER () AS holders, bool_or(slot.ordered) OVER () AS ordered
        FROM (
            SELECT message_id, ordinal, ordered, taken_at
            FROM pgbus_semaphore_slots
            WHERE key = wanted.key
            ORDER BY ordinal
            LIMIT %(limit)s::int
        ) AS slot
        ORDER BY slot.taken_at, slot.ordinal
        LIMIT 1
    ) AS oldest
    UNION ALL
    SELECT 'key', key, message_id, 1, false, strategy = 'until_finished'
    FROM pgbus_uniqueness_keys
    WHERE key = ANY(%(keys)s::text[])
    """
)
