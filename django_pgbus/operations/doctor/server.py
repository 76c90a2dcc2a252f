"""The checks of `pgbus_doctor` for the PostgreSQL server: its version, its clock and notifications."""

from __future__ import annotations

import time
import uuid
from contextlib import closing
from typing import Any, Final, NamedTuple

from django.db import connections

from django_pgbus.conf import database, get_settings
from django_pgbus.operations.doctor import server_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.storage.postgres.listen import CHANNEL, SELF_TEST_SECONDS, Listener

NEWEST_TESTED_POSTGRES: Final = 18  # A system check enforces the oldest version.
MAX_CLOCK_SKEW_SECONDS: Final = 2.0


def server() -> Findings:
    """Check the server's version and clock, and that it is not a standby."""
    asked_at = time.time()
    row = server_sql.SERVER.row()
    answered_at = time.time()
    yield _server_finding(row)
    yield _clock_finding(row.clock, asked_at, answered_at)


def _server_finding(row: Any) -> Finding:
    alias = database()
    if row.standby:
        return Finding(
            Grade.FAIL,
            "database",
            f"alias {alias!r} is a read-only standby",
            "Point DATABASES at the primary, or wait until the standby is promoted.",
            where=alias,
        )

    major_version = row.number // 10_000  # 180001 stands for 18.1.
    if major_version > NEWEST_TESTED_POSTGRES:
        return Finding(
            Grade.WARN,
            "database",
            f"PostgreSQL {row.version} on alias {alias!r} is newer than the versions that this pgbus release "
            "was tested with",
            f"Use PostgreSQL {NEWEST_TESTED_POSTGRES}, or upgrade pgbus.",
            where=alias,
        )
    return Finding(Grade.OK, "database", f"PostgreSQL {row.version} on alias {alias!r}", where=alias)


def _clock_finding(database_time: float, asked_at: float, answered_at: float) -> Finding:
    # The database has read its clock at some point of the round trip. Assume the middle, and tolerate the error.
    offset = database_time - (asked_at + answered_at) / 2
    round_trip = answered_at - asked_at
    if abs(offset) <= MAX_CLOCK_SKEW_SECONDS + round_trip:
        return Finding(Grade.OK, "clock", f"database and host differ by {abs(offset):.3f} s")

    direction = "ahead of" if offset > 0 else "behind"
    return Finding(
        Grade.WARN,
        "clock",
        f"the database clock is {abs(offset):.1f} s {direction} this host's",
        "Check NTP. Leases and due times use the database clock, but the caller computes run_after with its own clock.",
    )


class NotificationTest(NamedTuple):
    """The result of sending a notification from the connection that enqueues jobs."""

    has_arrived: bool
    is_sender_pooled: bool


def notifications() -> Findings:
    """Check that a notification sent on the connection that enqueues jobs reaches the one that workers listen on."""
    alias = database()
    listen_alias = get_settings().LISTEN_DATABASE or alias
    with closing(Listener()) as listener:
        listener.open()
        # First the listener sends a notification to itself. If that does not arrive, listening is impossible, as behind a
        # transaction pooler. If it does but the one from the pgbus alias does not, the aliases are different databases.
        can_listen, _other_notifications = listener.self_test()
        test = _test_notification(listener) if can_listen else None

    if test is None:
        yield Finding(
            Grade.WARN,
            "notifications",
            f"do not arrive on alias {listen_alias!r}: workers only poll, every {get_settings().POLL_INTERVAL:g} s",
            "A transaction pooler is the likely cause. Set PGBUS['LISTEN_DATABASE'] to the alias of a direct "
            "connection.",
            where=listen_alias,
        )
    elif test.has_arrived:
        pooler = ", through a pooler" if test.is_sender_pooled else ""
        yield Finding(Grade.OK, "notifications", f"arrive on alias {listen_alias!r}{pooler}", where=listen_alias)
    else:  # Listening works, and PostgreSQL delivers notifications only within one database.
        yield Finding(
            Grade.FAIL,
            "notifications",
            f"sent on alias {alias!r} do not arrive on {listen_alias!r}, which is another database",
            f"Point {listen_alias!r} directly at the host and database of {alias!r}, bypassing the pooler.",
            where=listen_alias,
        )


def _test_notification(listener: Listener) -> NotificationTest:
    """Send a notification on the pgbus alias, and wait for the listener to receive it."""
    # The doctor's own connection uses LISTEN_DATABASE, so it cannot be the sender.
    sender: Any = connections.create_connection(database())
    token = uuid.uuid4().hex
    try:
        with sender.cursor() as cursor:
            cursor.execute(server_sql.NOTIFY.sql, {"channel": CHANNEL, "kind": "test", "token": token})
            server_pid = cursor.fetchone()[0]
        # A connection pooler such as PgBouncer reports a made-up process id to the client.
        is_pooled = sender.connection.info.backend_pid != server_pid
    finally:
        sender.close()
    return NotificationTest(has_arrived=_wait_for(["test", token], listener), is_sender_pooled=is_pooled)


def _wait_for(payload: list[str], listener: Listener) -> bool:
    """Return whether a notification with this payload arrives in time. Those of real jobs may come first."""
    deadline = time.monotonic() + SELF_TEST_SECONDS
    while (seconds_left := deadline - time.monotonic()) > 0:
        if payload in listener.wait(seconds_left):
            return True
    return False
