"""The read-only statement with which `pgbus_doctor` inspects the running workers."""

from django_pgbus.storage.postgres import Statement

# List the worker processes whose last heartbeat is newer than their lease. `capacity` is how many jobs one runs at once.
LIVE_WORKERS = Statement(
    sql="""
    SELECT name, version, queues, streams, capacity, listening
    FROM pgbus_workers
    WHERE beat_at > statement_timestamp() - lease
    ORDER BY name
    LIMIT 1000
    """
)
