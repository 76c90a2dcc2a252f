"""`enqueue_many`: enqueue many jobs of one task at once."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from asgiref.sync import sync_to_async

from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.enqueueing.storing import ResultOrError

Outcome = ResultOrError
Rows = Iterable[tuple[Sequence[Any], Mapping[str, Any]]]


def enqueue_many(task: AnyTask, rows: Rows) -> list[Outcome]:
    """
    Enqueue one job for each `(args, kwargs)` pair in `rows`, and return the results in the same order.

    The jobs are stored in the caller's transaction, a thousand per statement, and either all are stored or none. Invalid
    arguments raise InvalidPayload, which names the row and the argument, before any SQL. `task_enqueued` is sent for each
    stored job.

    If the task is unique or has a concurrency limit, each row is accepted or rejected separately. Where `enqueue()` would
    raise JobNotUnique or ConcurrencyLimitExceeded, the list contains that exception instead of a result.

    With another backend, for example in tests, the rows are enqueued one by one.
    """
    backend = task.get_backend()
    if isinstance(backend, PgbusBackend):
        return backend.enqueue_many(task, rows)
    return [backend.enqueue(task, list(args), dict(kwargs)) for args, kwargs in rows]


async def aenqueue_many(task: AnyTask, rows: Rows) -> list[Outcome]:
    """Asynchronous version of `enqueue_many()`."""
    return await sync_to_async(enqueue_many, thread_sensitive=True)(task, rows)
