"""The statements of chains."""

from django_pgbus.postgres import Statement

# Archives next links as discarded if the link before them succeeded despite a cancel request. SUCCEED, which ran earlier
# in this transaction, writes a note only in that case.
STOP_CANCELLED = Statement(
    sql="""
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, batch_id, outcome)
    SELECT link.id, link.queue, link.priority, link.task, link.backend, link.payload::json, link.batch_id, 'discarded'
    FROM unnest(%(previous)s::bigint[], %(ids)s::bigint[], %(queues)s::text[], %(priorities)s::smallint[],
                %(tasks)s::text[], %(backends)s::text[], %(payloads)s::text[], %(batches)s::bigint[])
         AS link (previous, id, queue, priority, task, backend, payload, batch_id)
    WHERE (SELECT archived.note FROM pgbus_archive AS archived WHERE archived.id = link.previous) <> ''
    RETURNING id
    """
)

# Lists the stored jobs of a chain. One statement uses one snapshot, so a link that has succeeded is always found together
# with the next one.
STORED_LINKS = Statement(
    sql="""
    SELECT id, task, CASE WHEN leased_until IS NULL THEN 'ready' ELSE 'running' END AS state
    FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'delayed' FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'parked' FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, outcome FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, 'dead' FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
    """
)
