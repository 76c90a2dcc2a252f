"""SQL that finds sequences that are behind their tables. It reads only the last entries of indexes, and a few rows."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.log_statement import LogStatement

# Find the highest number in use for each sequence. Jobs and batches share one sequence. The index of pgbus_messages
# starts with the queue and priority, so finding the highest position takes one lookup per (queue, priority) pair. Each
# stream that this role may read yields a row with `stream` set. `HIGHEST_ENTRY` then reads that stream's highest
# position.
#
# A chain reserves the ids of its later links, which only its payload holds. They are allocated together with the first
# link's id, so only the newest jobs can have reserved an id above those in the tables.
HIGHEST = Statement(
    sql="""
    WITH used (sequence, highest, stream) AS (
        SELECT 'pgbus_task_id',
               greatest(
                   (SELECT max(id) FROM pgbus_messages),
                   (SELECT max(id) FROM pgbus_delayed),
                   (SELECT max(id) FROM pgbus_blocked_executions),
                   (SELECT max(id) FROM pgbus_archive),
                   (SELECT max(id) FROM pgbus_dead_letters),
                   (SELECT max(id) FROM pgbus_batches),
                   (
                       SELECT max(substring(
                           payload::text, '^[{](?:"options":[^}]*[}],)?"chain":[{]"ids":[[](?:[0-9]+,)*([0-9]{1,18})[]]'
                       )::bigint)
                       FROM (
                           (SELECT payload FROM pgbus_messages ORDER BY id DESC LIMIT 10)
                           UNION ALL (SELECT payload FROM pgbus_delayed ORDER BY id DESC LIMIT 10)
                           UNION ALL (SELECT payload FROM pgbus_blocked_executions ORDER BY id DESC LIMIT 10)
                           UNION ALL (SELECT payload FROM pgbus_dead_letters ORDER BY id DESC LIMIT 10)
                       ) AS newest
                   )
               ),
               NULL::bigint
        UNION ALL
        SELECT 'pgbus_position', max(last.position), NULL
        FROM (
            SELECT level.queue, level.priority, level.suspect
            FROM pgbus_levels AS level
            ORDER BY level.queue, level.priority, level.suspect
            LIMIT 2000
        ) AS known
        CROSS JOIN LATERAL (
            SELECT message.position
            FROM pgbus_messages AS message
            WHERE message.queue = known.queue
              AND message.priority = known.priority
              AND message.suspect = known.suspect
            ORDER BY message.position DESC
            LIMIT 1
        ) AS last
        UNION ALL
        SELECT pg_get_serial_sequence(counted.name, 'id')::regclass::text, counted.highest, NULL
        FROM (
            VALUES
                ('pgbus_batch_counts', (SELECT max(id) FROM pgbus_batch_counts)),
                ('pgbus_event_counts', (SELECT max(id) FROM pgbus_event_counts)),
                ('pgbus_run_counts', (SELECT max(id) FROM pgbus_run_counts)),
                ('pgbus_schedules', (SELECT max(id) FROM pgbus_schedules)),
                ('pgbus_stream_exceptions', (SELECT max(id) FROM pgbus_stream_exceptions)),
                ('pgbus_stream_groups', (SELECT max(id) FROM pgbus_stream_groups)),
                ('pgbus_stream_keys', (SELECT max(id) FROM pgbus_stream_keys)),
                ('pgbus_stream_leases', (SELECT max(id) FROM pgbus_stream_leases)),
                ('pgbus_streams', (SELECT max(id) FROM pgbus_streams)),
                ('pgbus_subscriptions', (SELECT max(id) FROM pgbus_subscriptions)),
                ('pgbus_workflow_messages', (SELECT max(id) FROM pgbus_workflow_messages))
        ) AS counted (name, highest)
        UNION ALL
        SELECT 'pgbus_stream_' || log.id || '_position', NULL, log.id
        FROM pgbus_streams AS log
        WHERE has_table_privilege(to_regclass('pgbus_stream_' || log.id), 'SELECT')
    )
    SELECT used.sequence, coalesce(used.highest, 0) AS highest, used.stream,
           CASE
               WHEN has_sequence_privilege(to_regclass(used.sequence), 'USAGE, SELECT')
               THEN coalesce(pg_sequence_last_value(to_regclass(used.sequence)), 0)
           END AS last
    FROM used
    WHERE used.sequence IS NOT NULL
    ORDER BY used.stream NULLS FIRST, used.sequence
    LIMIT 10000
    """
)
HIGHEST_ENTRY = LogStatement(
    sql="""
    SELECT 'pgbus_stream_0_position' AS sequence, coalesce(max(position), 0) AS highest,
           CASE
               WHEN has_sequence_privilege(to_regclass('pgbus_stream_0_position'), 'USAGE, SELECT')
               THEN coalesce(pg_sequence_last_value(to_regclass('pgbus_stream_0_position')), 0)
           END AS last
    FROM pgbus_stream_0
    """
)
