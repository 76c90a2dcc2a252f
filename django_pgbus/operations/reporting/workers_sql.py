"""The read-only statement that lists the jobs that each worker is running."""

from django_pgbus.storage.postgres import Statement

# Of the running jobs in `ids`, returns the `most` that each worker has held longest, with their run time in `seconds`.
# `number` and `queues` cover all of the worker's jobs in `ids`. Ordering by `rank` lists every worker's oldest job first, so
# that `limit` cuts all workers' lists evenly.
BY_WORKER = Statement(
    sql="""
    WITH held AS (
        SELECT id, worker, task, queue, claimed_at, leased_until, discard_requested,
               row_number() OVER (PARTITION BY worker ORDER BY claimed_at, id) AS rank
        FROM pgbus_messages
        WHERE id = ANY (%(ids)s::bigint[])
          AND leased_until IS NOT NULL
          AND worker IS NOT NULL
    ), totals AS (
        SELECT worker, sum(number)::bigint AS number, array_agg(queue::text ORDER BY queue) AS queues
        FROM (SELECT worker, queue, count(*) AS number FROM held GROUP BY worker, queue) AS per_queue
        GROUP BY worker
    )
    SELECT held.id, held.worker, held.task, held.queue, held.claimed_at, held.leased_until, held.discard_requested,
           coalesce(extract(epoch FROM statement_timestamp() - held.claimed_at)::float8, 0) AS seconds,
           totals.number, totals.queues
    FROM held
    JOIN totals ON totals.worker = held.worker
    WHERE held.rank <= %(most)s::int
    ORDER BY held.rank, held.worker
    LIMIT %(limit)s::int
    """
)
