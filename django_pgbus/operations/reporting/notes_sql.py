"""The read-only statements that find unusually long jobs, and the errors of jobs that hold slots while they retry."""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.stats_sql import RUNNING_IDS

# Lists the jobs that a live worker has held for longer than `age`, longest first.
#
# `holds_key` says whether the job holds a uniqueness key. The job's own row cannot tell, because an operator may have
# released the key. Keys with the strategy 'until_finished' are ignored: their `message_id` is the id of a batch, which
# may equal a job's id by chance.
LONG_JOBS = Statement(
    sql=f"""
    SELECT job.id, job.task, job.topic, job.constraints::text AS constraints,
           extract(epoch FROM statement_timestamp() - job.claimed_at)::float8 AS seconds,
           (
               SELECT true FROM pgbus_uniqueness_keys WHERE message_id = job.id AND strategy <> 'until_finished'
               ORDER BY key LIMIT 1
           ) IS NOT NULL AS holds_key
    FROM pgbus_messages AS job
    WHERE job.id = ANY (ARRAY({RUNNING_IDS}))
      AND job.started
      AND job.leased_until > statement_timestamp()
      AND job.claimed_at <= statement_timestamp() - %(age)s::interval
    ORDER BY job.claimed_at, job.id
    """
)

# For each concurrency key, finds the most frequent last error among the first `limit` holders that wait for a retry, and
# one job that has it. `queues` are those of all these holders. A job that waits for a retry is in `pgbus_delayed`, and
# `errors` has an element for each failure. `OFFSET 0` makes PostgreSQL look each holder up by its id, instead of joining
# the whole table.
HOLDERS_ERRORS = Statement(
    sql="""
    SELECT wanted.key, commonest.id, commonest.exception, commonest.queues, commonest.has_tasks
    FROM unnest(%(keys)s::text[]) AS wanted (key)
    CROSS JOIN LATERAL (
        WITH holder AS (
            SELECT slot.message_id AS id, job.queue, job.exception, job.event_id
            FROM (
                SELECT message_id FROM pgbus_semaphore_slots WHERE key = wanted.key ORDER BY ordinal LIMIT %(limit)s::int
            ) AS slot
            CROSS JOIN LATERAL (
                SELECT queue, errors -> -1 ->> 'exception' AS exception, event_id
                FROM pgbus_delayed
                WHERE id = slot.message_id
                OFFSET 0
            ) AS job
        )
        SELECT min(id) AS id, exception, ARRAY(SELECT DISTINCT queue::text FROM holder) AS queues,
               bool_or(event_id IS NULL) AS has_tasks
        FROM holder
        GROUP BY exception
        ORDER BY count(*) DESC, 1
        LIMIT 1
    ) AS commonest
    """
)
