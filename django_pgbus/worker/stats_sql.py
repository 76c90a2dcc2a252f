"""
The read-only statement that tells whether an unresponsive worker has left work to recover.

A range is a set of stream entries that a worker has leased. A retry entry is a stream entry that is handled separately, as
after a failure.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.stats_sql import RUNNING_IDS

# For each of these unresponsive workers, tells whether it still holds a job, a range of stream entries or a retry entry.
# A retry entry does not name its worker, so one whose lease has expired counts for every worker that ran its group.
#
# `worker.streams` lists those groups as text, such as "ledger/totals, orders/mail". The search puts the separator around
# both the list and the name, so that only a whole name matches. `ORDER BY due_at` does not affect the result. It leads
# the planner to the index on (group, status, due_at).
HOLDS_WORK = Statement(
    sql=f"""
    WITH holders AS MATERIALIZED (
        SELECT worker FROM pgbus_messages WHERE id = ANY (ARRAY({RUNNING_IDS}))
        UNION
        SELECT worker FROM pgbus_stream_leases
    ), abandoned_groups AS MATERIALIZED (
        SELECT stream.name || '/' || groups.name AS name
        FROM pgbus_stream_groups AS groups
        JOIN pgbus_streams AS stream ON stream.id = groups.stream_id
        CROSS JOIN LATERAL (
            SELECT FROM pgbus_stream_exceptions
            WHERE group_id = groups.id AND status = 'running' AND until < statement_timestamp()
            ORDER BY due_at
            LIMIT 1
        ) AS entry
    )
    SELECT worker.id,
           EXISTS (SELECT FROM holders WHERE holders.worker = worker.id)
           OR EXISTS (
               SELECT FROM abandoned_groups
               WHERE strpos(', ' || worker.streams || ', ', ', ' || abandoned_groups.name || ', ') > 0
           ) AS holds_work
    FROM pgbus_workers AS worker
    WHERE worker.id = ANY (%(workers)s::uuid[])
    """
)
