"""Enqueue the job for a slot (a scheduled run time), and let that job read the time with `current_slot()`."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.jobs.create import ResultOrError
from django_pgbus.jobs.document import slot_in
from django_pgbus.schedules.definition import Definition
from django_pgbus.tasks import payload
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.execution import scope


def current_slot() -> datetime | None:
    """
    Return the scheduled run time (slot) of the running job, or None if no schedule enqueued it.

    The time has the UTC offset of the schedule's time zone. It stays the same in retries.
    """
    job = scope.running_job()
    return None if job is None else slot_in(job.payload)


def backend_of(task: AnyTask) -> PgbusBackend:
    """Return the task's backend. Raises InvalidSchedule if it could not enqueue in the schedule's transaction."""
    backend = task.get_backend()
    if not isinstance(backend, PgbusBackend):
        raise InvalidSchedule(
            f"{task.module_path} uses {type(backend).__name__}, but only tasks of PgbusBackend can be scheduled. "
            f"Change TASKS[{task.backend!r}] or the task's backend.",
            field="task",
        )
    return backend


def enqueue_slots(task: AnyTask, slots: Sequence[tuple[Definition, datetime]]) -> list[ResultOrError]:
    """
    Enqueue one job per scheduled run time, in the caller's transaction.

    If a uniqueness key or a concurrency limit refuses a job, the exception is returned in place of its result.
    """
    calls = [payload.Payload(one.payload, *payload.decode(one.payload)) for one, _ in slots]
    times = [slot.astimezone(one.timing.zone).isoformat() for one, slot in slots]
    return backend_of(task).enqueue_payloads(task, calls, times)
