"""The checks of `pgbus_doctor` for the PostgreSQL server: version, clock, connection limits and notifications."""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final

from django.db import connections

from django_pgbus.conf import database, get_settings
from django_pgbus.doctor import sql
from django_pgbus.plugins.findings import Finding, Findings, Grade
from django_pgbus.postgres.listen import CHANNEL, SELF_TEST_SECONDS, Listener
from django_pgbus.schedules import stats as schedule_stats
from django_pgbus.schedules.registry import registry
from django_pgbus.tasks.lookup import autodiscover
from django_pgbus.worker.connection_budget import ConnectionBudget

# The newest PostgreSQL version that pgbus is tested with. A system check enforces the oldest.
NEWEST_POSTGRES: Final = 19
MAX_CLOCK_SKEW_SECONDS: Final = 2.0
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
    """Check that the connection limits suffice when every thread and consumer group of every running worker is busy."""
    row = sql.CONNECTION_LIMITS.row()
    every = [
        ("max_connections", row.server_limit, row.server_used),
        ("the limit of the role", row.role_limit, row.role_used),
        ("the limit of the database", row.database_limit, row.database_used),
    ]
    limits = [limit for limit in every if limit[1] >= 0]
    cause, lowest_limit, _ = min(limits, key=lambda limit: limit[1])
    fullest, allowed, used = max(limits, key=lambda limit: limit[2] / max(limit[1], 1))
    workers = _budgets()
    needed = sum(worker.total for worker in workers)
    short = needed > lowest_limit
    full = used > allowed * NEARLY_FULL
    if short:
        yield Finding(
            Grade.WARN,
            "connections",
            f"{len(workers)} running worker(s) need up to {needed} connections when all threads and consumer groups "
            f"are busy, but {cause} allows {lowest_limit}",
            _how_to_fit(workers, lowest_limit),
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


def _budgets() -> list[ConnectionBudget]:
    """Return the budget of each running worker process."""
    autodiscover(send_signal=False)  # Only the code says which groups are routed.
    has_schedules = bool(registry.declarations) or schedule_stats.any_exists()
    has_inboxes = bool(get_settings().INBOXES)
    return [
        ConnectionBudget(
            threads=row.capacity, streams=row.streams, has_schedules=has_schedules, has_inboxes=has_inboxes
        )
        for row in sql.LIVE_WORKERS.rows()
    ]


def _how_to_fit(workers: list[ConnectionBudget], limit: int) -> str:
    """Return the remedy for workers that exceed the limit. Advise dividing their groups if that can be enough."""
    otherwise = "raise the limit, or use a pooler and set PGBUS['LISTEN_DATABASE'] to a direct connection."
    groups = [worker.groups for worker in workers if worker.groups]
    room = limit - sum(worker.total - worker.groups for worker in workers)
    per_process = room // len(groups) if groups else 0
    if not groups or per_process * len(groups) < max(groups):
        return f"Reduce --threads or --processes, {otherwise}"
    return (
        f"Divide the consumer groups among the workers, so that a process runs at most {per_process}, and fewer to "
        "leave connections for web requests: give each worker its own --streams STREAM/GROUP,... "
        f"(with --queues if it also runs jobs). Or reduce --threads or --processes, {otherwise}"
    )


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


# --- settings that can lose committed jobs or cancel pgbus statements ---------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A rule for one PostgreSQL setting. `wrong` tests the setting's value in a new session (times are in ms)."""

    name: str
    wrong: Callable[[str], bool]
    grade: Grade
    text: str
    remedy: str


def _is(value: str) -> Callable[[str], bool]:
    return lambda found: found == value


def _below(limit: float) -> Callable[[str], bool]:
    """Return a test for a timeout that is enabled (not 0) and shorter than `limit` seconds."""
    return lambda found: 0 < float(found) < limit * 1000


SERVER_REMEDY: Final = "Turn it on in postgresql.conf."
ROLE_REMEDY: Final = "Change it with ALTER ROLE ... SET {name}, or in the OPTIONS of the database alias."

RULES: Final = (
    Rule(
        name="fsync",
        wrong=_is("off"),
        grade=Grade.FAIL,
        text="is off: a crash of the host can destroy the database, and every job in it",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="full_page_writes",
        wrong=_is("off"),
        grade=Grade.WARN,
        text="is off: a crash of the host can leave partly written pages, which makes jobs unreadable",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="synchronous_commit",
        wrong=_is("off"),
        grade=Grade.WARN,
        text=(
            "is off: a server crash loses the latest commits, so new jobs can be lost and finished jobs can run again"
        ),
        remedy=f"{ROLE_REMEDY} Use SET LOCAL to turn it off only in transactions that can tolerate the loss.",
    ),
    Rule(
        name="track_counts",
        wrong=_is("off"),
        grade=Grade.FAIL,
        text="is off: autovacuum cannot detect which tables need vacuuming",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="track_activities",
        wrong=_is("off"),
        grade=Grade.WARN,
        text="is off: you cannot see which transaction blocks vacuum or a consumer group",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="default_transaction_read_only",
        wrong=_is("on"),
        grade=Grade.FAIL,
        text="is on: jobs cannot be enqueued or claimed",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="server_encoding",
        wrong=lambda found: found != "UTF8",
        grade=Grade.WARN,
        text="is {value}: arguments, topics and error messages with characters outside this encoding are rejected",
        remedy="Move to a database that was created with ENCODING 'UTF8'.",
    ),
    Rule(
        name="statement_timeout",
        wrong=_below(5),
        grade=Grade.WARN,
        text="is {value} ms: bulk enqueues, maintenance queries and admin pages may take longer and be cancelled",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="lock_timeout",
        wrong=_below(1),
        grade=Grade.WARN,
        text=(
            "is {value} ms: waiting for a uniqueness key or a concurrency slot can time out and fail the caller's "
            "transaction"
        ),
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="idle_in_transaction_session_timeout",
        wrong=_below(10),
        grade=Grade.WARN,
        text="is {value} ms: a transactional task that runs no query for that long loses its connection",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="transaction_timeout",
        wrong=_below(60),
        grade=Grade.WARN,
        text="is {value} ms: transactional tasks and maintenance transactions that take longer are terminated",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="jit_above_cost",
        wrong=lambda found: 0 <= float(found) < 10_000,
        grade=Grade.WARN,
        text="is {value}: PostgreSQL compiles even fast statements, which takes longer than running them",
        remedy=(
            "Restore the default of 100000, or set jit = off. Workers already turn JIT off for their own connections."
        ),
    ),
)


def configuration() -> Findings:
    """Check the PostgreSQL settings against `RULES`."""
    values = {row.name: row.value for row in sql.SETTINGS.rows(names=[*(rule.name for rule in RULES), "jit"])}
    if values.get("jit") == "off":
        values.pop("jit_above_cost", None)
    wrong = [rule for rule in RULES if rule.name in values and rule.wrong(values[rule.name])]
    for rule in wrong:
        yield Finding(
            rule.grade,
            "settings",
            f"{rule.name} {rule.text.format(value=values[rule.name])}",
            rule.remedy.format(name=rule.name),
            rule.name,
        )
    if not wrong:
        unlimited = values.get("idle_in_transaction_session_timeout") == "0"
        yield Finding(
            Grade.OK,
            "settings",
            "commits are durable and no timeout is too short"
            + (
                "; idle transactions are never terminated (idle_in_transaction_session_timeout is 0)"
                if unlimited
                else ""
            ),
        )
