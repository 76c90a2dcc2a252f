"""The checks of `pgbus_doctor` for the PostgreSQL server: version, clock, connection limits and notifications."""

from __future__ import annotations

import time
import uuid
from contextlib import closing
from typing import Any, Final

from django.db import connections

from django_pgbus.conf import database, get_settings
from django_pgbus.diagnostics.doctor import catalog_sql as sql
from django_pgbus.diagnostics.doctor import sql as doctor_sql
from django_pgbus.diagnostics.doctor.findings import Finding, Findings, Grade
from django_pgbus.postgres.listen import CHANNEL, SELF_TEST_SECONDS, Listener
from django_pgbus.schedules import stats as schedule_stats
from django_pgbus.schedules.registry import registry

# The newest PostgreSQL version that pgbus is tested with. A system check enforces the oldest.
NEWEST_POSTGRES: Final = 18
MAX_CLOCK_SKEW_SECONDS: Final = 2.0
# Connections that a worker process needs in addition to one per job thread: heartbeat, claiming, writing results,
# moving delayed jobs to their queue, periodic maintenance and LISTEN.
EXTRA_CONNECTIONS_PER_WORKER: Final = 6
NEARLY_FULL: Final = 0.9  # A connection limit counts as nearly reached at this fraction.


def server() -> Findings:
    """Check the server's version and clock, and that it is not a standby."""
    before = time.time()
    row = sql.SERVER.row()
    after = time.time()
    alias = database()
    if row.standby:
        yield Finding(
            Grade.FAIL,
            "database",
            f"alias {alias!r} is a read-only standby",
            "Point DATABASES at the primary, or wait until the standby is promoted.",
            alias,
        )
    elif row.number // 10_000 > NEWEST_POSTGRES:
        yield Finding(
            Grade.WARN,
            "database",
            f"PostgreSQL {row.version} on alias {alias!r} is newer than the versions that this pgbus release "
            "was tested with",
            f"Use PostgreSQL {NEWEST_POSTGRES}, or upgrade pgbus.",
            alias,
        )
    else:
        yield Finding(Grade.OK, "database", f"PostgreSQL {row.version} on alias {alias!r}", "", alias)
    offset = row.clock - (before + after) / 2
    if abs(offset) > MAX_CLOCK_SKEW_SECONDS + (after - before):
        yield Finding(
            Grade.WARN,
            "clock",
            f"the database clock is {abs(offset):.1f} s {'ahead of' if offset > 0 else 'behind'} this host's",
            "Check NTP. Leases and due times use the database clock, but the caller computes run_after with "
            "its own clock.",
        )
    else:
        yield Finding(Grade.OK, "clock", f"database and host differ by {abs(offset):.3f} s")


# --- connections --------------------------------------------------------------------------------------


def connection_limits() -> Findings:
    """Check that the connection limits suffice when every thread of every running worker is busy."""
    row = sql.CONNECTION_LIMITS.row()
    every = [
        ("max_connections", row.server_limit, row.server_used),
        ("the limit of the role", row.role_limit, row.role_used),
        ("the limit of the database", row.database_limit, row.database_used),
    ]
    limits = [limit for limit in every if limit[1] >= 0]
    cause, lowest_limit, _ = min(limits, key=lambda limit: limit[1])
    fullest, allowed, used = max(limits, key=lambda limit: limit[2] / max(limit[1], 1))
    workers = doctor_sql.LIVE_WORKERS.rows()
    scheduler = 1 if registry.declarations or schedule_stats.any_exists() else 0
    inbox = 1 if get_settings().INBOXES else 0
    needed = sum(worker.capacity + EXTRA_CONNECTIONS_PER_WORKER + scheduler + inbox for worker in workers)
    short = needed > lowest_limit
    full = used > allowed * NEARLY_FULL
    if short:
        yield Finding(
            Grade.WARN,
            "connections",
            f"{len(workers)} running worker(s) need up to {needed} connections when all threads are busy, but "
            f"{cause} allows {lowest_limit}",
            "Reduce --threads or --processes, raise the limit, or use a pooler and set "
            "PGBUS['LISTEN_DATABASE'] to a direct connection.",
            cause,
        )
    if full:
        yield Finding(
            Grade.WARN,
            "connections",
            f"{used} of {allowed} are in use ({fullest}): workers and requests may soon fail to connect",
            "Find the sessions in pg_stat_activity. Raise the limit, or use a connection pooler.",
            fullest,
        )
    if not short and not full:
        yield Finding(Grade.OK, "connections", f"{used} of {allowed} in use; running workers need up to {needed}")


def notifications() -> Findings:
    """Check that a notification sent on the connection that enqueues jobs reaches the one that workers listen on."""
    alias, listen = database(), get_settings().LISTEN_DATABASE or database()
    with closing(Listener()) as listener:
        listener.open()
        can_listen, _ = listener.self_test()
        arrives, pooled = _arrives(listener) if can_listen else (False, False)
    pooler = ", through a pooler" if pooled else ""
    if arrives:
        yield Finding(Grade.OK, "notifications", f"arrive on alias {listen!r}{pooler}", "", listen)
    elif can_listen:
        yield Finding(
            Grade.FAIL,
            "notifications",
            f"sent on alias {alias!r} do not arrive on {listen!r}, which is another database",
            f"Point {listen!r} directly at the host and database of {alias!r}, bypassing the pooler.",
            listen,
        )
    else:
        yield Finding(
            Grade.WARN,
            "notifications",
            f"do not arrive on alias {listen!r}: workers only poll, every {get_settings().POLL_INTERVAL:g} s",
            "A transaction pooler is the likely cause. Set PGBUS['LISTEN_DATABASE'] to the alias of a direct "
            "connection.",
            listen,
        )


def _arrives(listener: Listener) -> tuple[bool, bool]:
    """Send a test notification on the pgbus alias. Return whether it arrived, and whether the sender uses a pooler."""
    sender: Any = connections.create_connection(database())
    test = ["test", uuid.uuid4().hex]
    try:
        with sender.cursor() as cursor:
            cursor.execute(sql.NOTIFY.sql, {"channel": CHANNEL, "kind": test[0], "token": test[1]})
            (backend, *_), *_ = cursor.fetchall()
        # A connection pooler such as PgBouncer reports a made-up process id to the client, which differs from the server's
        # pg_backend_pid().
        pooled = sender.connection.info.backend_pid != backend
    finally:
        sender.close()
    deadline = time.monotonic() + SELF_TEST_SECONDS
    while (left := deadline - time.monotonic()) > 0:
        if test in listener.wait(left):
            return True, pooled
    return False, pooled
