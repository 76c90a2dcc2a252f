"""
The jobs of schedules: enqueue one for each slot (a scheduled run time), and track those that must not overlap.

The jobs of a schedule with overlap="skip" are listed in `pgbus_schedule_jobs`. A row stays while one of its jobs is
unfinished, or is a dead letter and could be redriven. The callers have locked the schedules.

The slot is stored in the job's payload, so that other jobs need no column for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from django_pgbus.compat import AnyTask
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.runtime.execution import scope
from django_pgbus.schedules import sql, tenants
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.storage.formats import payload
from django_pgbus.storage.formats.document import Document, slot_in
from django_pgbus.storage.postgres import values
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.create import ResultOrError

MAX_FAILED: Final = 1000  # The most dead letters of one schedule that stay tracked, in case they are retried.
MAX_ROWS: Final = 2 * MAX_FAILED  # The rows of one schedule that one check reads.
MAX_SEARCHED: Final = 1000  # The jobs per table that are searched for untracked jobs of one schedule.


def current_slot() -> datetime | None:
    """
    Return the scheduled run time (slot) of the running job, or None if no schedule enqueued it.

    The time has the UTC offset of the schedule's time zone. It stays the same in retries.
    """
    job = scope.running_job()
    return None if job is None else slot_in(job.payload)


def checked_backend(task: AnyTask) -> PgbusBackend:
    """Return the task's backend. Raises InvalidSchedule if it could not enqueue in the schedule's transaction."""
    backend = task.get_backend()
    if not isinstance(backend, PgbusBackend):
        raise InvalidSchedule(
            f"{task.module_path} uses {type(backend).__name__}, but only tasks of PgbusBackend can be scheduled. "
            f"Change TASKS[{task.backend!r}] or the task's backend.",
            field="task",
        )
    return backend


def enqueue_slots(task: AnyTask, slots: Sequence[tuple[StoredSchedule, datetime]]) -> list[ResultOrError | None]:
    """
    Enqueue one job per scheduled run time, in the caller's transaction.

    If a uniqueness key or a concurrency limit refuses a job, the exception is returned in place of its result. None means
    that the schedule has ended with its tenant, or that a Celery beat entry got no job, as after Celery's deadline.
    """
    slots = [(stored, slot.astimezone(stored.definition.timing.zone)) for stored, slot in slots]
    first_schedule, _ = slots[0]  # All these schedules have the same target.
    if send := first_schedule.definition.target.sender():
        return [send(stored.definition, slot) for stored, slot in slots]

    contexts = tenants.contexts_of_remaining([stored for stored, _ in slots])
    calls, documents = [], []
    for stored, slot in slots:
        if stored.id in contexts:
            calls.append(payload.Payload(stored.definition.payload, *payload.decode(stored.definition.payload)))
            documents.append(Document(slot=slot.isoformat(), context=contexts[stored.id]))
    outcomes = iter(checked_backend(task).enqueue_payloads(task, calls, documents) if calls else ())
    return [next(outcomes) if stored.id in contexts else None for stored, _ in slots]


def refresh_tracking(schedules: Sequence[StoredSchedule]) -> dict[int, int]:
    """
    For schedules with overlap="skip", add the rows of jobs that have none, and delete those that are no longer needed.

    Return {schedule id: job id} for the schedules that have an unfinished job. Locks: schedule_jobs.
    """
    ids = [schedule.id for schedule in schedules if schedule.definition.overlap == "skip" and schedule.last_job_id]
    if not ids:
        return {}
    # A job has no row if the schedule allowed overlaps when it was enqueued.
    sql.ADOPT_JOBS.execute(ids=ids, limit=MAX_SEARCHED)
    return dict(sql.UNFINISHED_JOBS.tuples(ids=ids, limit=MAX_ROWS, max_failed=MAX_FAILED))


def track(jobs: Sequence[tuple[StoredSchedule, int]]) -> None:
    """Track the new jobs of schedules with overlap="skip". Call `refresh_tracking()` first, for their earlier jobs."""
    if id_pairs := [(stored.id, job_id) for stored, job_id in jobs if stored.definition.overlap == "skip"]:
        schedule_ids, job_ids = zip(*id_pairs, strict=True)
        sql.TRACK_JOBS.execute(schedule_ids=values.numbers(schedule_ids), job_ids=values.numbers(job_ids))
