"""Sample batches for the browser tests, including a running, a successful and a failed one."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import timedelta

from django_pgbus.models import Batch, DeadLetter, Message, UniquenessKey
from tests.support import rows
from tests.support.factories import (
    BatchCountFactory,
    BatchFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    FinishedBatchFactory,
    MessageFactory,
    RunningMessageFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.support.rows import now

CHARGE = "tests.admin.tasks.charge"


@dataclass(frozen=True)
class Batches:
    open: Batch
    failed: Batch
    done: Batch
    member: Message
    letter: DeadLetter
    lock: UniquenessKey


def some_batches() -> Batches:
    """Create batches with member jobs in each state."""
    worker = WorkerFactory(running=2)
    properties = json.dumps({"file": "orders-2026-11-30.csv", "requested_by": "anna", "rows": 240})
    for day in range(20, 29):
        ended = now() - timedelta(days=30 - day)
        FinishedBatchFactory(
            total=180 + day,
            description=f"Orders of {day} November",
            created_at=ended - timedelta(minutes=day),
            finished_at=ended,
        )
    FinishedBatchFactory(total=0)
    failed = FinishedBatchFactory(
        total=230,
        failed=4,
        description="Orders of 29 November",
        properties=properties,
        callbacks=rows.callbacks(CHARGE, "reports"),
    )
    letter = _dead(failed, 2)
    _dead(failed, 1)
    done = FinishedBatchFactory(
        total=1_204_331,
        description="Prices of the whole catalogue, all regions: every offer is computed again from the supplier's list",
        properties=properties,
    )
    open = BatchFactory(
        total=240,
        succeeded=168,
        failed=3,
        description="Orders of 30 November",
        properties=properties,
        callbacks=rows.callbacks("tests.admin.tasks.import_order", "reports", due_in=300),
        key="orders-2026-11-30",
        created_at=now() - timedelta(minutes=7, seconds=12),
    )
    for nth in range(3):
        RunningMessageFactory(worker=worker.id, task=CHARGE, queue="imports", batch_id=open.pk, suspect=nth == 2)
    for _ in range(54):
        member = MessageFactory(queue="imports", batch_id=open.pk)
    for nth in range(7):
        DelayedFactory(
            queue="imports",
            batch_id=open.pk,
            reason="retry",
            attempts=2,
            due_at=now() + timedelta(seconds=20 * nth + 9),
        )
    for _ in range(5):
        BlockedExecutionFactory(key="printer-1", queue="imports", batch_id=open.pk)
    _dead(open, 2)
    BatchFactory(total=12, succeeded=12, description="Receipts")
    BatchCountFactory(batch=BatchFactory(description="Newsletter"), added=48_210)
    lock = UniquenessKeyFactory(
        message_id=open.pk, key="orders-2026-11-30", strategy="until_finished", queue="", created_at=open.created_at
    )
    return Batches(open, failed, done, member, letter, lock)


def _dead(batch: Batch, number: int) -> DeadLetter:
    """Create `number` dead letters in a batch and return the last one."""
    for nth in range(number):
        letter = DeadLetterFactory(queue="imports", batch_id=batch.pk, died_at=now() - timedelta(minutes=nth))
    return letter
