"""Create, change and control schedules at run time. Each function works in the caller's transaction."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta, tzinfo
from typing import Any

from asgiref.sync import sync_to_async
from django.db import transaction

from django_pgbus import signals
from django_pgbus.compat import AnyTask, AnyTaskResult
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidSchedule, ScheduleDoesNotExist
from django_pgbus.schedules import jobs, sql, store, tenants
from django_pgbus.schedules.declarations import SCHEDULES, stored_name
from django_pgbus.schedules.definition import (
    DEFAULT_MAX_MISSED,
    Definition,
    Overlap,
    Target,
    check_actor,
    check_name,
    check_policies,
    check_task,
    encode_arguments,
)
from django_pgbus.schedules.history import Run
from django_pgbus.schedules.missed import Missed
from django_pgbus.schedules.registry import registry
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.schedules.timing import parse_timing
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.releases import first_names
from django_pgbus.tasks.middleware import identified_tenant, tenant_params, warn_if_unselected


@dataclass(frozen=True, slots=True, kw_only=True)
class Scheduled:
    """
    The result of schedule().

    name: the schedule's name.
    created: whether this call created the schedule.
    paused: whether the schedule is paused.
    next_slot: the next run time, in UTC. It has no effect while the schedule is paused.
    """

    name: str
    created: bool
    paused: bool
    next_slot: datetime


def schedule(
    name: str,
    task: AnyTask,
    cron: str | None = None,
    *,
    every: timedelta | float | None = None,
    timezone: str | tzinfo | None = None,
    args: Sequence[Any] = (),
    kwargs: Mapping[str, Any] | None = None,
    missed: Missed = "latest",
    max_missed: int = DEFAULT_MAX_MISSED,
    overlap: Overlap = "allow",
) -> Scheduled:
    """
    Create the schedule with this name, or replace its definition.

    A paused schedule stays paused. If the timing changes, the next run time (slot) is computed from now. With
    django-tenants, a schedule runs in the tenant that has created it.

    cron, every: a five-field cron expression, or an interval as a timedelta or in seconds. Give exactly one.
    timezone: the time zone of the cron expression, as a name or a tzinfo. It defaults to TIME_ZONE.
    args, kwargs: the arguments for the task.
    missed: what happens to slots that passed while no worker ran. "latest" enqueues the most recent one, "skip" none that
        is more than a minute late, and "all" the most recent `max_missed`.
    overlap: with "skip", a slot is skipped while any job of the schedule is unfinished. "allow" enqueues a job anyway.

    Raises InvalidSchedule, InvalidTask or InvalidPayload before any SQL, and InvalidSchedule if @recurring declares the
    name. Locks: schedules, unless nothing changes.
    """
    check_name(name)
    # Check the code as well as the table: a @recurring schedule has no row until a worker has started.
    if name in registry.declarations:
        raise _declared_in_code(name)
    check_task(task)
    check_policies(missed, max_missed, overlap)
    definition = Definition(
        name=name,
        target=Target.of(task),
        payload=encode_arguments(task, args, kwargs),
        timing=parse_timing(cron, every, timezone),
        missed=missed,
        max_missed=max_missed,
        overlap=overlap,
    )
    warn_if_unselected("schedule()")
    stored = store.find([name]).get(name)
    created = False
    # Workers skip a locked row, so a call that changes nothing must not lock it for the rest of the caller's transaction.
    # A row with `declared_by` comes from code, so even an equal definition must be refused or take the row over.
    if (
        stored is None
        or stored.definition != definition
        or stored.declared_by is not None
        or not tenants.may_change(stored)
    ):
        with transaction.atomic(using=database()), idle_timeout():
            if stored and stored.runs_in_tenant:
                tenants.lock(name)  # This frees the name if its tenant is gone.
            created = _write(definition)
            stored = store.find([name])[name]
    tenants.warn_if_public(stored)
    return Scheduled(name=name, created=created, paused=stored.paused, next_slot=stored.next_slot)


def _write(definition: Definition) -> bool:
    """Store a definition, and return whether its schedule is new."""
    # `declared_by=None` marks a schedule as created at run time, so that every worker fires it.
    stored = store.lock_or_insert(definition, declared_by=None)
    was_in_code = stored is not None and stored.declared_by is not None
    if stored:
        _refuse_if_in_code(stored)
        tenants.require_permission(stored)
        # A schedule that was removed from the code must not make up for the slots since then.
        store.update(stored, definition, declared_by=None, restart=stored.removed_at is not None)
    tenant = identified_tenant()
    if was_in_code or (stored is None and tenant):
        sql.SET_TENANT.execute(name=definition.name, **tenant_params(tenant))
    return stored is None


def unschedule(name: str) -> bool:
    """
    Delete a schedule and return whether it existed. Jobs that it has already enqueued still run.

    Raises InvalidSchedule if @recurring declares it. Locks: schedules.
    """
    check_name(name)
    with transaction.atomic(using=database()), idle_timeout():
        if (stored := tenants.lock(name)) is None:
            return False
        _refuse_if_in_code(stored)
        tenants.require_permission(stored)
        sql.DELETE.execute(ids=[stored.id])
    return True


def pause_schedule(name: str, *, by: str = "") -> bool:
    """Pause a schedule. Return False if it was already paused. Raises ScheduleDoesNotExist. Locks: schedules."""
    check_name(name)
    check_actor(by)
    with transaction.atomic(using=database()), idle_timeout():
        stored = _lock_existing(name)
        if stored.paused:
            return False
        sql.PAUSE.execute(id=stored.id, by=by)
    signals.schedule_paused.send_robust(sender=None, name=name, paused=True, by=by)
    return True


def resume_schedule(name: str, *, by: str = "") -> bool:
    """
    Resume a schedule at its next run time after now. Return False if it was not paused.

    Raises ScheduleDoesNotExist. Locks: schedules.
    """
    check_name(name)
    check_actor(by)
    with transaction.atomic(using=database()), idle_timeout():
        stored = _lock_existing(name)
        if not stored.paused:
            return False
        sql.RESUME.execute(id=stored.id, next_slot=stored.definition.timing.next_slot(store.database_now()))
        store.notify_workers()
    signals.schedule_paused.send_robust(sender=None, name=name, paused=False, by=by)
    return True


def run_schedule(name: str) -> AnyTaskResult:
    """
    Enqueue one extra job of a schedule now, even if it is paused or its previous job is unfinished.

    In the job, `current_slot()` returns the time of this call.

    Raises ScheduleDoesNotExist, ImportError if the task is missing, and JobNotUnique or
    ConcurrencyLimitExceeded if the task's constraints refuse the job. Locks: schedules, then those of an enqueue.
    """
    check_name(name)
    with transaction.atomic(using=database()), idle_timeout():
        stored = _lock_existing(name)
        now = store.database_now()
        # With overlap="skip", later slots must also wait for the previous job. Track it before the new job replaces
        # `last_job_id`, which may be the only record of it.
        jobs.refresh_tracking([stored])
        (outcome,) = jobs.enqueue_slots(stored.definition.target.load(), [(stored, now)])
        if isinstance(outcome, Exception):
            raise outcome
        if outcome is None:  # The schedule is a Celery beat entry, and sending it through Celery stored no job.
            raise InvalidSchedule(
                f"Expected the task of {name!r} to store a job at once, but it stored none. Send the task yourself.",
                field="task",
            )
        job_id = int(outcome.id)
        history = stored.history.encode(Run(job_id, now, manual=True))
        sql.RECORD_MANUAL_RUN.execute(id=stored.id, slot=now, job_id=job_id, history=history)
        jobs.track([(stored, job_id)])
    return outcome


async def aschedule(name: str, task: AnyTask, cron: str | None = None, **options: Any) -> Scheduled:
    """See schedule()."""
    return await sync_to_async(schedule)(name, task, cron, **options)


async def aunschedule(name: str) -> bool:
    """See unschedule()."""
    return await sync_to_async(unschedule)(name)


async def apause_schedule(name: str, *, by: str = "") -> bool:
    """See pause_schedule()."""
    return await sync_to_async(pause_schedule)(name, by=by)


async def aresume_schedule(name: str, *, by: str = "") -> bool:
    """See resume_schedule()."""
    return await sync_to_async(resume_schedule)(name, by=by)


async def arun_schedule(name: str) -> AnyTaskResult:
    """See run_schedule()."""
    return await sync_to_async(run_schedule)(name)


def _lock_existing(name: str) -> StoredSchedule:
    stored = tenants.lock(stored_name(name))
    if stored is None:
        # The schedule of a renamed task stays stored under its first name. `stored_name()` knows that name only if this
        # process has imported the task, so also look among the names that deployed code has recorded in the database.
        first_name = first_names.view().identity(SCHEDULES.name, name).first_name
        stored = tenants.lock(first_name or name)
    if stored is None:
        raise ScheduleDoesNotExist(
            f"There is no schedule named {name!r}. A schedule in code exists once a worker has started with that code."
        )
    tenants.require_permission(stored)
    return stored


def _refuse_if_in_code(stored: StoredSchedule) -> None:
    if stored.is_in_code:
        raise _declared_in_code(stored.name)


def _declared_in_code(name: str) -> InvalidSchedule:
    return InvalidSchedule(
        f"The schedule {name!r} is declared in code, as with @recurring. Change it there, or pause it.", field="name"
    )
