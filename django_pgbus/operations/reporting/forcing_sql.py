"""The read-only statement behind `forcing.py`."""

from django_pgbus.storage.postgres import Statement

# Lists the tasks of the running jobs that hold these keys. Only the first `limit` slots of a concurrency key are read.
# A uniqueness key with the strategy 'until_finished' is left out, because a batch holds it and not a job.
# `OFFSET 0` makes PostgreSQL look each holder up by its id, instead of joining the whole table.
RUNNING_HOLDERS = Statement(
    sql="""
    SELECT DISTINCT held.waits_for, wanted.key, job.task, job.topic
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        (
            SELECT 'semaphore' AS waits_for, message_id
            FROM pgbus_semaphore_slots WHERE key = wanted.key ORDER BY ordinal LIMIT %(limit)s::int
        )
        UNION ALL
        SELECT 'key', message_id FROM pgbus_uniqueness_keys WHERE key = wanted.key AND strategy <> 'until_finished'
    ) AS held
    CROSS JOIN LATERAL (
        SELECT task, topic FROM pgbus_messages WHERE id = held.message_id AND leased_until IS NOT NULL OFFSET 0
    ) AS job
    """
)
