"""Sample uniqueness keys and concurrency slots for the browser tests, with three keys in each state."""

from __future__ import annotations

import uuid
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django_pgbus.models import BlockedExecution, UniquenessKey
from django_pgbus.storage.postgres.keys import stored
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    DelayedFactory,
    LeasedSlotFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.support.rows import now

CHARGE = "tests.admin.tasks.charge"
LONG = "catalogue/" + "/".join(f"region-{number}" for number in range(30))
ODD = '<b>label & "printer"</b>\nof the second floor'


@dataclass(frozen=True)
class LockedShop:
    parked: BlockedExecution
    unique: UniquenessKey
    running: str  # keys
    waiting: str
    nobody: str


def a_locked_shop() -> LockedShop:
    worker = WorkerFactory(running=6)
    QueueStateFactory(queue="reports", paused_at=now() - timedelta(hours=3), paused_by="anna")
    for number in range(1, 4):
        held_key(f"customer-{4700 + number}", number, running=number, worker=worker.id, parked=12 * number)
        held_key(f"gateway-{number}", 4, waiting=4 - number, parked=0)
        held_key(f"printer-{number}", 2, silent=number % 2 + 1, parked=number)
        SemaphoreFactory(key=f"closing-{number}", capacity=1)
        _parked(f"closing-{number}", 2, queue="reports")
        _unique(
            f"import-2026-11-{number:02}",
            RunningMessageFactory(worker=worker.id),
            minutes=7 * number,
            name="while_executing",
        )
        _unique(f"order-{1040 + number}", DelayedFactory(queue="imports"), minutes=95 * number)
        _unique(
            f"nightly-{number}", BlockedExecutionFactory(key=f"closing-{number}", queue="reports"), minutes=300 * number
        )
    SemaphoreFactory(key=stored(LONG), capacity=25, name=LONG)
    for ordinal in range(1, 26):
        SlotFactory(message_id=MessageFactory(queue="imports").pk, key=stored(LONG), ordinal=ordinal)
    _parked(stored(LONG), 3)
    held_key(ODD, 1, running=1, worker=worker.id, parked=1)
    _unique(ODD, MessageFactory(), minutes=1)
    for _ in range(3):
        BlockedExecutionFactory(key="import-2026-11-01", waits_for="key", semaphore=None)
    first = BlockedExecution.objects.filter(key="customer-4703").order_by("id")[0]
    lock = UniquenessKey.objects.get(key="order-1041")
    return LockedShop(first, lock, "customer-4703", "gateway-1", "closing-1")


def held_key(
    key: str, capacity: int, *, parked: int, running: int = 0, waiting: int = 0, silent: int = 0, worker: Any = None
) -> None:
    SemaphoreFactory(key=key, capacity=capacity)
    holders = [RunningMessageFactory(worker=worker or uuid.uuid4(), task=CHARGE).pk for _ in range(running)]
    for ordinal, holder in enumerate(holders, 1):
        LeasedSlotFactory(message_id=holder, key=key, ordinal=ordinal)
    for ordinal in range(running + 1, running + waiting + 1):
        SlotFactory(message_id=DelayedFactory(reason="retry", attempts=1).pk, key=key, ordinal=ordinal)
    for ordinal in range(running + waiting + 1, running + waiting + silent + 1):
        lapsed = RunningMessageFactory(worker=worker or uuid.uuid4(), leased_until=now() - timedelta(minutes=4))
        LeasedSlotFactory(message_id=lapsed.pk, key=key, ordinal=ordinal)
    _parked(key, parked, to=capacity)


def _parked(key: str, number: int, *, to: int = 1, **fields: Any) -> None:
    bound = rows.constraints(limit=key, to=to)
    for nth in range(number):
        since = now() - timedelta(minutes=3 * (number - nth), seconds=nth)
        BlockedExecutionFactory(key=key, task=CHARGE, constraints=bound, parked_at=since, enqueued_at=since, **fields)
    if number:
        due = now() + timedelta(minutes=40)
        BlockedExecutionFactory(key=key, task=CHARGE, constraints=bound, due_at=due, **fields)


def _unique(key: str, job: Any, *, minutes: int, name: str = "until_executed") -> None:
    UniquenessKeyFactory(
        message_id=job.pk, key=key, strategy=name, queue=job.queue, created_at=now() - timedelta(minutes=minutes)
    )
