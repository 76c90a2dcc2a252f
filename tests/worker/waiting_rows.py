"""SQL that creates `{rows}` rows of each kind that waits or has expired, and a count of what this session reads."""

from __future__ import annotations

from django.db import connection

JOB, A_JOB = "id, queue, task, payload", "n, 'default', 't', '{{}}'"
LATER = "now() + interval '1 day'"


def rows(table, columns, values):
    return f"INSERT INTO pgbus_{table} ({columns}) SELECT {values} FROM generate_series(1, {{rows}}) AS n"


def parked(waits_for, *, semaphore="NULL", due_at="NULL", sign="-"):
    values = f"{sign}{A_JOB}, '{waits_for}', 'k' || n, {semaphore}, {due_at}"
    return rows("blocked_executions", f"{JOB}, waits_for, key, semaphore, due_at", values)


DELAYED = rows("delayed", f"{JOB}, due_at", f"{A_JOB}, {LATER}")
KEYS = rows("uniqueness_keys", "key, message_id, strategy, queue", "'k' || n, n, 'until_executed', 'default'")
GROUP = [
    "INSERT INTO pgbus_streams (id, name, partition_size) VALUES (0, 'waiting', 1000)",
    "INSERT INTO pgbus_stream_groups (id, name, handler, stream_id) VALUES (0, 'g', 'h', 0)",
]
WAITING = {
    "delayed jobs": [DELAYED],
    "uniqueness keys": [DELAYED, KEYS],
    "parked jobs": [
        DELAYED,
        rows("semaphores", "key, capacity", "'k' || n, 1"),
        rows("semaphore_slots", "key, ordinal, message_id, duration", "'k' || n, 1, n, 60"),
        parked("semaphore", semaphore="'k' || n"),
    ],
    "breakers": [
        rows("breakers", "key, opened_at, next_at, timer_id", f"'k' || n, now(), {LATER}, n"),
        parked("breaker", due_at=LATER, sign="+"),
        parked("breaker"),
    ],
    "batches": [
        rows("batches", "id, properties, callbacks", "n, '{{}}', '{{}}'"),
        rows("batch_counts", "batch_id, added", "n, 1"),
        rows("delayed", f"{JOB}, due_at, batch_id", f"{A_JOB}, {LATER}, n"),
    ],
    "workflows": [
        DELAYED,
        rows("workflow_waits", "job_id, delivery, step, key, checked", "n, 0, 's', 'k' || n, true"),
        rows(
            "steps",
            "job_id, name, kind, number, state, atomic, delivery, started_at",
            "n, 's', 'step', 1, 'done', false, 0, now()",
        ),
        rows("compensations", "job_id, queue, task, payload, name, priority, backend", f"{A_JOB}, 's', 0, 'default'"),
    ],
    "failed entries": [
        *GROUP,
        rows(
            "stream_exceptions",
            "group_id, position, status, due_at, failed_at, payload",
            f"0, n, (ARRAY['ready', 'dead'])[mod(n, 2) + 1], {LATER}, now(), '1'",
        ),
    ],
}
OLD = "now() - interval '400 days' + n * interval '10 ms'"
EXPIRED = {  # by the name of the sweep
    "purge archive": [rows("archive", f"{JOB}, outcome, finished_at", f"{A_JOB}, 'succeeded', {OLD}")],
    "purge dead letters": [rows("dead_letters", f"{JOB}, reason, died_at", f"{A_JOB}, 'exhausted', {OLD}")],
    "purge batches": [rows("batches", "properties, callbacks, finished_at", f"'1', '1', {OLD}")],
    "purge inbox message ids": [rows("inbox_messages", "inbox, message_id, received_at", f"'i', n, {OLD}")],
    "purge event claims": [
        rows(
            "processed_events",
            "event_id, handler, message_id, delivery, processed_at, completed_at",
            f"gen_random_uuid(), 'h', n, 1, {OLD}, {OLD}",
        )
    ],
    "purge job progress": [
        rows(
            "progress", "job_id, delivery, done, total, message, updated_at, check_at", f"n, 1, 1, 1, '', now(), {OLD}"
        )
    ],
    "purge job logs": [
        rows(
            "job_logs",
            "job_id, delivery, attempt, head, cut, tail, updated_at, check_at",
            f"n, 1, 1, '', 0, '', now(), {OLD}",
        )
    ],
    "purge failed entries": [
        *GROUP,
        rows("stream_exceptions", "group_id, position, status, payload, failed_at", f"0, n, 'dead', '1', {OLD}"),
    ],
    "delete idle breakers": [rows("breakers", "key, next_at", f"n, {OLD}")],
    "purge workflow messages": [rows("workflow_messages", "key, value, sent_at, expires_at", f"n, '1', now(), {OLD}")],
    "purge workflow message ids": [rows("workflow_message_ids", "key, message_id, expires_at", f"n, n, {OLD}")],
    "purge hourly run counts": [
        rows("run_counts", "resolution, queue, task, run, wait, bucket", f"'hour', 'q', 't', ARRAY[0], ARRAY[0], {OLD}")
    ],
    "purge Celery ids": [rows("celery_ids", "task_id, job_id, check_at", f"n, n, {OLD}")],
}
# Entries of one ordering key, whose first is retried tomorrow.
BEHIND_A_RETRY = [
    *GROUP,
    rows(
        "stream_exceptions",
        "group_id, position, key, payload, appended_at, due_at",
        f"0, n, 'k', '1', now(), CASE n WHEN 1 THEN {LATER} ELSE now() END",
    ),
]
SCHEDULES = rows(
    "schedules",
    "name, task, payload, every, timezone, next_slot, due_at",
    f"n, 't', '{{{{}}}}', '9 days', 'UTC', {LATER} + n * interval '1 s', {LATER} + n * interval '1 s'",
)


def fill(statements, count):
    with connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement.format(rows=count))


def entries_read():
    """Return a counter of the rows and index entries that this session has read. It holds only within one transaction."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relname ^@ 'pgbus_'")
        return int(cursor.fetchone()[0])
