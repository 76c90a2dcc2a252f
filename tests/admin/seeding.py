"""Fill every table that the admin reads with many rows."""

from __future__ import annotations

from django.db import connection

from django_pgbus.models import StreamLog
from tests.support.factories import ConsumerGroupFactory
from tests.support.stream_rows import a_stream

WORK = "'tests.admin.tasks.import_order', 'default', '{\"args\": [1], \"kwargs\": {}}'::json"
# Slots and keys belong to jobs that exist, because a page makes more queries to explain a holder that it finds.
HOLDERS = """(SELECT id, row_number() OVER (ORDER BY id) AS n
              FROM (SELECT id FROM pgbus_messages ORDER BY id DESC LIMIT %s) AS newest) AS holder"""
SEED = [
    f"""INSERT INTO pgbus_messages (queue, priority, task, backend, payload)
        SELECT 'q' || n %% 5, 0, {WORK} FROM generate_series(1, %s) AS n""",
    f"""INSERT INTO pgbus_delayed (queue, priority, task, backend, payload, due_at, reason)
        SELECT 'q' || n %% 5, 0, {WORK}, statement_timestamp() + n * interval '1 s',
               CASE WHEN n %% 10 = 0 THEN 'retry' ELSE 'scheduled' END FROM generate_series(1, %s) AS n""",
    f"""INSERT INTO pgbus_archive (queue, priority, task, backend, payload, outcome, result, started_at, finished_at)
        SELECT 'q' || n %% 5, 0, {WORK}, CASE WHEN n %% 10 = 0 THEN 'discarded' ELSE 'succeeded' END, '1',
               statement_timestamp() - n * interval '1 s', statement_timestamp() - n * interval '1 s'
        FROM generate_series(1, %s) AS n""",
    f"""INSERT INTO pgbus_dead_letters (queue, priority, task, backend, payload, reason, errors, died_at)
        SELECT 'q' || n %% 5, 0, {WORK}, CASE WHEN n %% 10 = 0 THEN 'gave_up' ELSE 'exhausted' END,
               '[{{"exception": "E", "traceback": "E: x"}}]', statement_timestamp() - n * interval '1 s'
        FROM generate_series(1, %s) AS n""",
    f"""INSERT INTO pgbus_blocked_executions (queue, priority, task, backend, payload, waits_for, key, semaphore, parked_at)
        SELECT 'q' || n %% 5, n %% 3, {WORK}, CASE WHEN n %% 10 = 0 THEN 'key' ELSE 'semaphore' END, 'k' || n %% 150,
               'k' || n %% 150, statement_timestamp() - n * interval '1 s' FROM generate_series(1, %s) AS n""",
    """INSERT INTO pgbus_semaphores (key, capacity)
       SELECT 'k' || n, 1 FROM generate_series(1, %s) AS n ON CONFLICT DO NOTHING""",
    f"""INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration)
        SELECT id, 'k' || n, (SELECT count(*) FROM pgbus_semaphore_slots) + n, 900 FROM {HOLDERS}""",
    f"""INSERT INTO pgbus_uniqueness_keys (key, message_id, strategy, queue)
        SELECT 'u' || n, id, 'until_executed', 'q1' FROM {HOLDERS} ON CONFLICT DO NOTHING""",
    """INSERT INTO pgbus_batches (properties, callbacks, total, finished_at)
       SELECT '{}', '{}', 3, CASE WHEN n %% 10 = 0 THEN statement_timestamp() END FROM generate_series(1, %s) AS n""",
    """INSERT INTO pgbus_batch_counts (batch_id, added)
       SELECT (SELECT min(id) FROM pgbus_batches), 1 FROM generate_series(1, %s) AS n""",
    *(
        f"UPDATE {table} SET batch_id = (SELECT min(id) FROM pgbus_batches) WHERE %s > 0"
        for table in (
            "pgbus_messages",
            "pgbus_delayed",
            "pgbus_archive",
            "pgbus_dead_letters",
            "pgbus_blocked_executions",
        )
    ),
]
OF_A_STREAM = [
    """INSERT INTO pgbus_stream_{id} (payload) SELECT '1' FROM generate_series(1, %s)""",
    """INSERT INTO pgbus_stream_exceptions (group_id, position, status, payload, failed_at)
       SELECT {group}, (SELECT coalesce(max(position), 0) FROM pgbus_stream_exceptions) + n,
              (ARRAY['ready', 'running', 'dead'])[1 + n %% 3],
              CASE WHEN n %% 3 = 2 THEN '1'::json END, statement_timestamp()
       FROM generate_series(1, %s) AS n""",
    """INSERT INTO pgbus_stream_leases (token, group_id, low, high, worker, until)
       SELECT gen_random_uuid(), {group}, n, n + 1, gen_random_uuid(), statement_timestamp()
       FROM generate_series(1, %s) AS n""",
]


def seed(number: int) -> None:
    with connection.cursor() as cursor:
        for statement in SEED:
            cursor.execute(statement, [number])
        stream = StreamLog.objects.filter(name="ledger").first() or a_stream()
        group = stream.groups.first() or ConsumerGroupFactory(stream=stream, cursor__claimed=5)
        for statement in OF_A_STREAM:
            cursor.execute(statement.format(id=stream.pk, group=group.pk), [number])
        cursor.execute(
            "UPDATE pgbus_messages SET leased_until = statement_timestamp() + interval '1 h', "
            "claimed_at = statement_timestamp() WHERE id IN (SELECT id FROM pgbus_messages "
            "ORDER BY position LIMIT 3)"
        )
        cursor.execute(
            "ANALYZE pgbus_stream_exceptions, pgbus_stream_leases,"
            " pgbus_messages, pgbus_delayed, pgbus_archive, pgbus_dead_letters, pgbus_blocked_executions,"
            " pgbus_semaphores, pgbus_semaphore_slots, pgbus_uniqueness_keys, pgbus_batches, pgbus_batch_counts"
        )
