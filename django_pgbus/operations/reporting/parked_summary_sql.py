"""The read-only statement that counts parked jobs by task."""

from django_pgbus.storage.postgres import Statement

# Returns `limit` of these parked jobs: the first job of each task, the most frequent task first, then the second of each,
# and so on. A few rows thus cover as many tasks as possible.
#
# `number` counts the jobs of the row's task, and `total` all the jobs. `oldest` is their longest wait in seconds. It leaves
# out the jobs with a `due_at`, which may not run yet and so are not waiting for their key.
PARKED_BY_TASK = Statement(
    sql="""
    SELECT id, task,
           row_number() OVER (PARTITION BY task ORDER BY id) AS nth,
           count(*) OVER (PARTITION BY task) AS number,
           count(*) OVER () AS total,
           extract(epoch FROM statement_timestamp() - min(parked_at) FILTER (WHERE due_at IS NULL) OVER ())::float8 AS oldest
    FROM pgbus_blocked_executions
    WHERE id = ANY (%(ids)s::bigint[])
    ORDER BY nth, number DESC, task
    LIMIT %(limit)s::int
    """
)
