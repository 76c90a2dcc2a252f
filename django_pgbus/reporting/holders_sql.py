"""The read-only statement that finds which keys of parked jobs are held."""

from django_pgbus.postgres import Statement

# One row for each key that is held. A concurrency key's holders are counted up to `limit`. `id` is the job or batch that
# holds a uniqueness key.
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
