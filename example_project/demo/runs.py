"""
Measure how many concurrency-limited jobs ran at the same time.

Each job records its start and end time by the database's clock, inside its transaction if it has one. A run that was
killed, or whose job was given to another worker, is not recorded, because the time at which it lost its concurrency
slot is unknown.

`install()` wraps the functions that do the jobs' work, so that the shop has no code for measuring. A middleware cannot do
this: it ends after a transactional job has committed, when the next job may already have the slot.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import wraps
from typing import Any

from django.db import connection
from shop import payments, warehouse
from shop.models import Run


def install() -> None:
    """Record the runs of `charge_customer`, `call_gateway` and `pack_order` in this process."""
    _measure(payments, "charge", "charge_customer", lambda order: f"customer-{order.customer_id}")
    _measure(payments, "request_charge", "call_gateway", lambda order: "gateway", payments.GatewayError)
    _measure(warehouse, "save_parcel", "pack_order", lambda order_id, customer_id, quantity: f"customer-{customer_id}")


def _measure(module: Any, name: str, task: str, key: Callable[..., str], *failing: type[Exception]) -> None:
    function = getattr(module, name)

    @wraps(function)
    def measured(*args: Any) -> Any:
        with record_run(task, key(*args), *failing):
            return function(*args)

    setattr(module, name, measured)


def clock() -> datetime:
    """Return the database's current time, which is the same for all workers."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT clock_timestamp()")
        timestamp: datetime = cursor.fetchone()[0]
    return timestamp


@contextmanager
def record_run(task: str, key: str, *failing: type[Exception]) -> Iterator[None]:
    """Record the block's start and end time. If the block raises, record it only for the exceptions in `failing`."""
    began = clock()
    try:
        yield
    except failing:
        Run.objects.create(task=task, key=key, began=began, ended=clock())
        raise
    Run.objects.create(task=task, key=key, began=began, ended=clock())


def peak_concurrency(task: str, *, using: str = "default") -> int:
    """Return the highest number of overlapping runs of this task that shared a key."""
    events: list[tuple[datetime, int, str]] = []
    for key, began, ended in Run.objects.using(using).filter(task=task).values_list("key", "began", "ended"):
        events += [(began, 1, key), (ended, -1, key)]
    running: Counter[str] = Counter()
    most = 0
    for _timestamp, change, key in sorted(events):  # At equal timestamps, ends sort before starts.
        running[key] += change
        most = max(most, running[key])
    return most
