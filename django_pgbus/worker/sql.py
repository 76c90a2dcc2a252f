"""SQL for worker heartbeats, the election of the dispatcher (the maintenance leader), and the dispatcher's checks."""

from django_pgbus.concurrency.sql.parking import FIRST_PARKED_JOBS
from django_pgbus.postgres import Statement

# Record a heartbeat, and recreate the worker's row if it was deleted. If the worker is the dispatcher (the elected
# leader that runs maintenance), also renew its lease on that role. If that lease has expired and another worker is
# taking over, the statement waits for that worker and then renews nothing.
HEARTBEAT = Statement(
    sql="""
    WITH beaten AS (
        INSERT INTO pgbus_workers AS worker (id, supervisor, name, host, pid, version, queues, streams, capacity,
                                             running, superseded, state, listening, lease, features)
        VALUES (%(id)s::uuid, %(supervisor)s::uuid, %(name)s::text, %(host)s::text, %(pid)s::int, %(version)s::text,
                %(queues)s::text, %(streams)s::text, %(capacity)s::int, %(running)s::int, %(superseded)s::int,
                %(state)s::text, %(listening)s::boolean, %(lease)s::interval, %(features)s::text)
        ON CONFLICT (id) DO UPDATE
        SET running = excluded.running,
            superseded = excluded.superseded,
            state = excluded.state,
            listening = excluded.listening,
            beat_at = statement_timestamp()
        RETURNING worker.id
    ), renewed AS (
        UPDATE pgbus_election AS election
        SET until = statement_timestamp() + %(lease)s::interval
        WHERE election.office = 'dispatcher'
          AND election.worker = (SELECT id FROM beaten)
        RETURNING election.worker
    )
    SELECT EXISTS (SELECT FROM renewed) AS is_dispatcher,
           NOT EXISTS (
               SELECT FROM pgbus_election AS election
               WHERE election.office = 'dispatcher'
                 AND election.until > statement_timestamp()
           ) AS is_vacant,
           (SELECT min(id) FROM pgbus_schedules) IS NOT NULL AS has_schedules
    """,
    locks=("workers", "election"),
)

# Leader election: take a role if it is free or its lease has expired, or renew the caller's lease on it. Workers run
# this only when no process leads the maintenance sweeps, which saves a write at every heartbeat. The AppSignal metrics
# probe sends no heartbeats, so it renews its lease by running this statement again.
ACQUIRE_LEADERSHIP = Statement(
    sql="""
    INSERT INTO pgbus_election AS election (office, worker, until)
    VALUES (%(office)s::text, %(worker)s::uuid, statement_timestamp() + %(term)s::interval)
    ON CONFLICT (office) DO UPDATE
    SET worker = excluded.worker,
        until = excluded.until
    WHERE election.worker = excluded.worker
       OR election.until <= statement_timestamp()
    RETURNING election.worker
    """,
    locks=("election",),
)

RELEASE_LEADERSHIP = Statement(
    sql="""
    DELETE FROM pgbus_election
    WHERE worker = %(worker)s::uuid
    """,
    locks=("election",),
)

DELETE_WORKER = Statement(
    sql="""
    DELETE FROM pgbus_workers
    WHERE id = %(worker)s::uuid
    """,
    locks=("workers",),
)

# Delete the rows of workers that have sent no heartbeat for an hour. Until then they are shown as unresponsive.
DELETE_UNRESPONSIVE = Statement(
    sql="""
    DELETE FROM pgbus_workers
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_workers
        WHERE beat_at < statement_timestamp() - interval '1 hour'
        ORDER BY beat_at
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("workers",),
)

# Find out in one statement which features have rows, so that maintenance can skip the unused features. Tables whose old
# rows are purged regularly are not checked, because finding their first live row can mean reading many dead rows.
IN_USE = Statement(
    sql=f"""
    WITH RECURSIVE soonest AS ( -- the first delayed job of each queue, by a loose index scan
        (SELECT queue, due_at FROM pgbus_delayed ORDER BY queue, due_at LIMIT 1)
        UNION ALL
        SELECT following.queue, following.due_at
        FROM soonest
        CROSS JOIN LATERAL (
            SELECT delayed.queue, delayed.due_at
            FROM pgbus_delayed AS delayed
            WHERE delayed.queue > soonest.queue
            ORDER BY delayed.queue, delayed.due_at
            LIMIT 1
        ) AS following
    ), {FIRST_PARKED_JOBS}
    SELECT EXISTS (SELECT FROM soonest WHERE due_at <= statement_timestamp())
               OR EXISTS (SELECT FROM scheduled WHERE due_at <= statement_timestamp())
               OR EXISTS (SELECT FROM awaited)
               OR EXISTS (SELECT FROM pgbus_semaphore_slots) AS waiting,
           EXISTS (SELECT FROM pgbus_semaphore_slots) AS slots,
           EXISTS (SELECT FROM pgbus_uniqueness_keys) AS keys,
           (SELECT min(id) FROM pgbus_batches WHERE finished_at IS NULL) IS NOT NULL AS batches,
           (SELECT min(id) FROM pgbus_workflow_messages WHERE NOT checked) IS NOT NULL
               OR (SELECT min(job_id) FROM pgbus_workflow_waits WHERE NOT checked) IS NOT NULL AS unchecked_waits,
           ((SELECT min(expires_at) FROM pgbus_workflow_messages) <= statement_timestamp()) IS TRUE AS expired_messages,
           EXISTS (SELECT FROM pgbus_streams) AS streams,
           (SELECT min(received_at) FROM pgbus_inbox_messages) IS NOT NULL AS inbox_messages,
           EXISTS (SELECT FROM pgbus_schedule_versions) AS schedules_in_code
    """  # noqa: S608
)

# The latest time at which any process stored its event subscriptions. If this time goes backwards, as it can after a
# failover, the database has lost subscriptions.
LAST_DECLARED = Statement(
    sql="""
    SELECT coalesce(extract(epoch FROM max(declared_at)), 0)::float8 AS seconds
    FROM pgbus_subscriptions
    """
)
