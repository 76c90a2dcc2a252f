"""The read-only statements that help to interpret what an operator has typed."""

from django_pgbus.storage.postgres import Statement

NOW = Statement(sql="SELECT extract(epoch FROM statement_timestamp())::float8 AS epoch")

# The tasks, queues and last exception classes of the newest `limit` jobs of each table. They supply the correct
# spellings for a filter that has found nothing. `errors` is a JSON array of failed attempts, so -1 selects the last.
RECENT_NAMES = Statement(
    sql="""
    SELECT DISTINCT task, queue, exception
    FROM (
        (SELECT task, queue, NULL AS exception FROM pgbus_messages ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, errors -> -1 ->> 'exception' FROM pgbus_delayed ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, NULL FROM pgbus_blocked_executions ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, NULL FROM pgbus_archive ORDER BY id DESC LIMIT %(limit)s::int)
        UNION ALL
        (SELECT task, queue, errors -> -1 ->> 'exception' FROM pgbus_dead_letters ORDER BY id DESC LIMIT %(limit)s::int)
    ) AS job
    """
)
