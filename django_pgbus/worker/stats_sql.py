"""The SQL for `stats.py`."""

from django_pgbus.postgres import Statement

# List the worker processes. The time since each one's last heartbeat is computed with the database's clock, which also
# set `beat_at`.
WORKERS = Statement(
    sql="""
    SELECT worker.id, worker.supervisor, worker.name, worker.host, worker.pid, worker.version, worker.queues,
           worker.streams, worker.capacity, worker.running, worker.superseded, worker.state, worker.listening,
           string_to_array(worker.features, ',') AS features,
           extract(epoch FROM worker.lease)::float8 AS lease,
           worker.started_at,
           worker.beat_at,
           extract(epoch FROM statement_timestamp() - worker.beat_at)::float8 AS silent_for,
           coalesce(worker.id = (
               SELECT election.worker
               FROM pgbus_election AS election
               WHERE election.office = 'dispatcher'
                 AND election.until > statement_timestamp()
           ), false) AS dispatcher
    FROM pgbus_workers AS worker
    ORDER BY worker.name, worker.host, worker.pid, worker.id
    LIMIT %(most)s::int
    """
)
