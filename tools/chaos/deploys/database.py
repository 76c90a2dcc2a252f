"""The checker's own connection to the project's database. It reads the tables, and moves their timestamps."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final

import psycopg
from psycopg import sql

from tests.compatibility.database import TIMESTAMP_COLUMNS, connect
from tools.chaos.deploys.records import Records, Sent

CREATE: Final = """
    CREATE TABLE deploy_sent (
        subject text, number int, topic text, release text, reference text, began float8, ended float8
    );
    CREATE TABLE deploy_effects (subject text, number bigint)
"""
STORED: Final = """
    SELECT 'subscription', pattern, queue || CASE WHEN idempotent THEN ' idempotent' ELSE '' END, count(*)
    FROM pgbus_subscriptions GROUP BY 2, 3
    UNION ALL
    SELECT 'group', name, handler || CASE WHEN routes THEN ' routed' ELSE '' END, 1 FROM pgbus_stream_groups
    UNION ALL
    SELECT 'schedule', name, task || ' ' || extract(epoch FROM every)::int, 1 FROM pgbus_schedules WHERE removed_at IS NULL
    UNION ALL
    SELECT 'override', key, '', 1 FROM pgbus_limit_overrides
"""
# Schedules keep enqueueing, so their young jobs do not count.
LEFT: Final = """
    SELECT format('%s #%s is %s', task, id, place)
    FROM (SELECT id, task, enqueued_at, 'queued' AS place FROM pgbus_messages
          UNION ALL SELECT id, task, enqueued_at, 'delayed' FROM pgbus_delayed
          UNION ALL SELECT id, task, enqueued_at, 'parked' FROM pgbus_blocked_executions) AS job
    WHERE task NOT LIKE '%.schedule%' OR enqueued_at < now() - interval '1 hour'
"""
HALTING: Final = """
    SELECT task, id::text FROM pgbus_dead_letters WHERE id IN (SELECT message_id FROM pgbus_semaphore_slots WHERE ordered)
"""
SKIP_SHORT_DELAYS: Final = """
    UPDATE pgbus_delayed SET due_at = now()
    WHERE id IN (SELECT id FROM pgbus_delayed
                 WHERE due_at BETWEEN now() + interval '1 second' AND now() + interval '10 minutes' FOR UPDATE SKIP LOCKED)
"""
# These follow the real clock: leases, heartbeats, slots of schedules, and what the checks compare.
UNMOVED_TABLES: Final = ("pgbus_workers", "pgbus_election", "pgbus_schedule", "pgbus_run_counts", "pgbus_breakers")
UNMOVED_COLUMNS: Final = ("leased_until", "until", "claimed_at", "appended_at")


class Database:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.settings = settings
        self.connection = connect(settings)

    def reconnect(self) -> None:
        self.connection.close()
        self.connection = connect(self.settings)

    def rows(self, statement: str, *values: object) -> list[tuple[Any, ...]]:
        cursor = self.connection.execute(statement, values or None)
        return cursor.fetchall() if cursor.description else []

    def open_breakers(self) -> dict[str, float]:
        return dict(
            self.rows("SELECT key, extract(epoch FROM opened_at)::float8 FROM pgbus_breakers WHERE opened_at < now()")
        )

    def read(self, records: Records) -> None:
        records.sent = [Sent(*row) for row in self.rows("SELECT * FROM deploy_sent ORDER BY number")]
        records.left = [line for (line,) in self.rows(LEFT)]
        records.dead = self.rows("SELECT task, coalesce(event_id::text, id::text) FROM pgbus_dead_letters")
        records.dead += records.cancelled
        effects = self.rows("SELECT subject, number, count(*) FROM deploy_effects GROUP BY 1, 2")
        records.effects = {(subject, number): count for subject, number, count in effects}
        records.stored = set(self.rows(STORED))

    def let_pass(self, duration: timedelta) -> None:
        """Move the stored timestamps into the past."""
        columns: dict[str, list[sql.Composed]] = {}
        for table, column in self.rows(TIMESTAMP_COLUMNS):
            if not table.startswith(UNMOVED_TABLES) and column not in UNMOVED_COLUMNS:
                columns.setdefault(table, []).append(
                    sql.SQL("{0} = {0} - {1}").format(sql.Identifier(column), duration)
                )
        updates = [
            sql.SQL("UPDATE {} SET {}").format(sql.Identifier(table), sql.SQL(", ").join(assignments))
            for table, assignments in columns.items()
        ]
        deadlines = sql.SQL("UPDATE pgbus_blocked_executions SET deadline = deadline - {}")  # They are epoch seconds.
        updates.append(deadlines.format(duration.total_seconds()))
        # One transaction, so that no job escapes by changing tables. It gives way before a worker sees a deadlock.
        lock = sql.SQL("LOCK {} IN EXCLUSIVE MODE").format(sql.SQL(", ").join(map(sql.Identifier, columns)))
        while True:
            try:
                with self.connection.transaction():
                    for statement in ("SET LOCAL lock_timeout = '50ms'", lock, *updates):
                        self.connection.execute(statement)
            except psycopg.errors.LockNotAvailable:
                continue
            return
