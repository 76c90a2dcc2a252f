"""Helpers that enqueue, claim and settle jobs by calling the functions of `storage/jobs/` directly, without a worker."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from django_pgbus.storage.jobs import claim as job_claim
from django_pgbus.storage.jobs import end, operations, recover
from django_pgbus.storage.jobs.outcomes import DeadLettered, NewJob, Rescheduled, Success
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Delivery, Level
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks import create
from tests.support.mutations import sql_modules
from tests.support.sessions import execute

LEASE = 30.0
DEFAULT = Level("default", 0)
SUSPECTS = Level("default", 0, True)
ERROR = '{"exception": "builtins.ValueError", "traceback": "no", "worker": "w", "attempt": 1}'

# For tests that commit. Flushing only the pgbus tables takes a tenth of the time of flushing all apps.
COMMITTED = pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])
UP_SINCE = "pg_postmaster_start_time() +"  # Includes "+" to skip uses that identify the server, which must not change.
# The SQL conditions that distinguish a delivery from a later delivery of the same job.
SAME_OUTCOME = "(message.delivery, message.claimed_at) = (outcome.delivery, to_timestamp(outcome.claimed_at / 1e6))"
SAME_HELD = "(message.delivery, message.claimed_at) = (held.delivery, to_timestamp(held.claimed_at / 1e6))"


@pytest.fixture
def long_server_uptime(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make PostgreSQL appear to have been up for a day, and reset this process's record of sent notifications."""
    monkeypatch.setattr(wake, "_sent", wake._RecentlySent())
    server_started(monkeypatch, "1 day")


def server_started(monkeypatch: pytest.MonkeyPatch, ago: str) -> None:
    """Patch the SQL statements so that PostgreSQL appears to have started `ago` (an interval) in the past."""
    since = f"(statement_timestamp() - interval '{ago}') +"
    changed = []
    for module in sql_modules():
        # The tests of schedules and of statistics choose the server's start time themselves.
        if not module.__name__.endswith("stats_sql") and "schedules" not in module.__name__:
            for name, statement in list(vars(module).items()):
                if isinstance(statement, Statement) and UP_SINCE in statement.sql:
                    monkeypatch.setattr(module, name, replace(statement, sql=statement.sql.replace(UP_SINCE, since)))
                    changed.append(name)
    if not changed:
        raise LookupError(f"No statement contains {UP_SINCE!r}.")


def new_job(queue: str = "default", priority: int = 0, **more: Any) -> NewJob:
    return NewJob(
        task="tests.storage.jobs.noop", payload='{"args": [], "kwargs": {}}', queue=queue, priority=priority, **more
    )


def insert_many(job: NewJob, payloads: Iterable[str]) -> list[Any]:
    """Create one copy of `job` per payload, without any signal."""
    return create.create([replace(job, payload=payload) for payload in payloads], create.PLACEHOLDER)


def insert(job: NewJob) -> Any:
    return insert_many(job, [job.payload])[0]


def put(number: int = 1, **more: Any) -> list[int]:
    """Enqueue `number` jobs and return their ids."""
    job = new_job(**more)
    return [one.id for one in insert_many(job, [job.payload] * number)]


def claim(
    claimer: Claimer | None = None, limit: int = 100, levels: Iterable[Level] = (DEFAULT, SUSPECTS), worker: Any = None
) -> list[Delivery]:
    return job_claim.claim(claimer or Claimer(), list(levels), limit, worker or uuid.uuid4(), LEASE)


def claim_one(**more: Any) -> Delivery:
    (delivery,) = claim(**more)
    return delivery


def complete(*deliveries: Delivery, result: str = "null") -> set[int]:
    now = time.monotonic()
    return set(end.complete([Success(delivery=d, result=result, ran_for=0.1, ended=now) for d in deliveries], now))


def complete_transactional(delivery: Delivery, result: str = "null") -> bool:
    return end.complete_transactional(Success(delivery=delivery, result=result, ran_for=0.1, ended=time.monotonic()))


def fail(*deliveries: Delivery, delay: float = 0.0, reason: str = "retry") -> dict[int, bool]:
    now = time.monotonic()
    error = None if reason == "snoozed" else ERROR
    cause = "snooze" if reason == "snoozed" else "failure"
    return (end.snooze if reason == "snoozed" else end.retry)(
        [Rescheduled(delivery=d, delay=delay, cause=cause, error=error, ran_for=0.1, ended=now) for d in deliveries],
        now,
    )


def snooze(*deliveries: Delivery, delay: float = 60.0) -> dict[int, bool]:
    return fail(*deliveries, delay=delay, reason="snoozed")


def await_code(*deliveries: Delivery) -> dict[int, bool]:
    common = {"delay": 60.0, "cause": "snooze", "error": None, "ran_for": 0.0, "ended": 0.0}
    return end.await_code([Rescheduled(delivery=d, need=Need("task", d.task), **common) for d in deliveries], 0.0)


def dead_letter(*deliveries: Delivery, reason: str = "exhausted") -> dict[int, bool]:
    now = time.monotonic()
    return end.dead_letter(
        [DeadLettered(delivery=d, reason=reason, error=ERROR, ran_for=0.1, ended=now) for d in deliveries], now
    )


def requeue(*deliveries: Delivery) -> list[int]:
    return recover.requeue([(d.id, d.delivery) for d in deliveries])


def holding(*deliveries: Delivery) -> HeldDeliveries:
    held = HeldDeliveries()
    held.add(deliveries)
    return held


def expire_leases(*ids: int) -> None:
    """Make the leases of these jobs expire one second ago."""
    execute(
        "UPDATE pgbus_messages SET leased_until = statement_timestamp() - interval '1 second' WHERE id = ANY (%s)",
        [list(ids)],
    )


def requeue_expired(*ids: int) -> list[int]:
    return recover.requeue_expired(ids, LEASE)


def make_due(*ids: int) -> None:
    """Make these delayed jobs due."""
    execute(
        "UPDATE pgbus_delayed SET due_at = statement_timestamp() - interval '1 second' WHERE id = ANY (%s)", [list(ids)]
    )


def state(id: int) -> str | None:
    found = operations.find(id)
    return found and found.state


def leased_for(id: int) -> float | None:
    """Return the seconds left on a job's lease by the database's clock, or None if it has no lease."""
    ((seconds,),) = execute(
        "SELECT extract(epoch FROM leased_until - clock_timestamp()) FROM pgbus_messages WHERE id = %s", [id]
    )
    return None if seconds is None else float(seconds)
