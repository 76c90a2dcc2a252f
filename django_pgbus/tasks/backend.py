"""
`PgbusBackend`, the class to name in `TASKS["..."]["BACKEND"]`.

The backend validates a call and encodes its arguments. `enqueueing/storing.py` then stores the job.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, ParamSpec, TypeVar, cast

from django.conf import settings
from django.utils import timezone

from django_pgbus.exceptions import ConcurrencyLimitExceeded, InvalidPayload, JobNotUnique
from django_pgbus.reprs import short_repr
from django_pgbus.tasks import lifecycle, outcomes, results, tracing
from django_pgbus.tasks.batching.context import Block, joined
from django_pgbus.tasks.checks import check_backend
from django_pgbus.tasks.compat import (
    TASK_MAX_PRIORITY,
    TASK_MIN_PRIORITY,
    AnyTask,
    AnyTaskResult,
    BaseTaskBackend,
    InvalidTask,
    Task,
    TaskResult,
    TaskResultDoesNotExist,
    task_enqueued,
)
from django_pgbus.tasks.constraints import NONE, Constraints, bind, declares_any
from django_pgbus.tasks.enqueueing import refusals
from django_pgbus.tasks.enqueueing.calls import check_arguments
from django_pgbus.tasks.listeners import is_heard
from django_pgbus.tasks.lookup import checked_path
from django_pgbus.tasks.payload import Payload, prepare
from django_pgbus.tasks.policy import checked_queue
from django_pgbus.tasks.task import PgbusTask, changed

P = ParamSpec("P")
R = TypeVar("R")

# Later and earlier times overflow when a reader converts them to its time zone.
EARLIEST_DUE: Final = datetime(1, 1, 3, tzinfo=UTC)
LATEST_DUE: Final = datetime(9999, 12, 30, tzinfo=UTC)
MAX_CACHED_TASKS: Final = 1000  # size of the cache of validated tasks; each using() call creates a new task


class PgbusBackend(BaseTaskBackend):
    """
    A Django task backend that stores jobs in PostgreSQL.

    It imports no models and makes no queries until a job is enqueued or looked up, because `@task` creates the backend
    while modules are still being imported.
    """

    task_class = PgbusTask
    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        # Keyed by id(), because comparing two tasks takes longer than validating one.
        self._valid: dict[int, AnyTask] = {}
        # A subclass's validate_task() may give a different answer each time, so it is never cached.
        self._caches_validation = type(self).validate_task is PgbusBackend.validate_task

    def validate_task(self, task: AnyTask) -> None:
        """Raise InvalidTask if no worker could run this task. `run_after` may be a datetime or a timedelta."""
        checked_queue(task.queue_name)
        _check_priority(task.priority)
        _check_run_after(task.run_after)
        # Django's check accepts only a datetime.
        super().validate_task(changed(task, run_after=None) if isinstance(task.run_after, timedelta) else task)

    def _validate_once(self, task: AnyTask) -> None:
        """Call validate_task() and cache a success. A task with `run_after` is not cached, as it can become invalid."""
        if self._valid.get(id(task)) is task:
            return
        self.validate_task(task)
        if self._caches_validation and task.run_after is None:
            if len(self._valid) >= MAX_CACHED_TASKS:
                self._valid.clear()
            self._valid[id(task)] = task

    def enqueue(self, task: Task[P, R], args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult[P, R]:
        """
        Store a job in the caller's transaction and return its result.

        An invalid task or argument raises InvalidTask or InvalidPayload before any SQL. A unique or limited task raises
        JobNotUnique or ConcurrencyLimitExceeded if its `on_conflict` option requires that; nothing is stored then.
        """
        self._validate_once(task)
        path = checked_path(task)
        arguments = prepare(args, kwargs)
        check_arguments(task, arguments.args, arguments.kwargs)
        if not tracing.hooks:
            return self._enqueue(task, path, arguments)
        trace = tracing.Sending(operation="send", destination=task.queue_name, task=path)
        with tracing.sending(trace):
            result = self._enqueue(task, path, _with_headers(arguments, trace))
            trace.id = result.id
        return result

    def _enqueue(self, task: Task[P, R], path: str, arguments: Payload) -> TaskResult[P, R]:
        block = joined()
        if block is not None or declares_any(task):
            outcome = self._store(task, path, [arguments], block)[0]
            if isinstance(outcome, Exception):
                raise outcome
            return cast("TaskResult[P, R]", outcome)
        enqueued = lifecycle.enqueue(self._work(task, path, arguments.text))
        result = cast("TaskResult[P, R]", results.fresh(task, enqueued, arguments, self.alias))
        if is_heard(task_enqueued, logging.DEBUG):
            task_enqueued.send(type(self), task_result=result)
        return result

    def enqueue_many(
        self, task: AnyTask, rows: Iterable[tuple[Sequence[Any], Mapping[str, Any]]]
    ) -> list[AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded]:
        """Store one job for each (args, kwargs) pair in `rows`. See `django_pgbus.enqueue_many()` for details."""
        self._validate_once(task)
        path = checked_path(task)
        arguments = [_prepare_row(task, index, row) for index, row in enumerate(rows)]
        if not tracing.hooks or not arguments:
            return self._store(task, path, arguments, joined())
        trace = tracing.Sending(operation="send", destination=task.queue_name, task=path, count=len(arguments))
        with tracing.sending(trace):
            return self._store(task, path, [_with_headers(one, trace) for one in arguments], joined())

    def enqueue_payloads(
        self, task: AnyTask, payloads: Sequence[Payload]
    ) -> list[AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded]:
        """
        Store one job per prepared payload, outside any batch. This is internal; schedules use it.

        A job that a uniqueness key or a limit rejects is returned as an exception, regardless of `on_conflict`.
        """
        self.validate_task(task)
        for one in payloads:
            check_arguments(task, one.args, one.kwargs)
        return self._insert(task, checked_path(task), payloads, None, returns_refusals=True)

    def _store(
        self, task: AnyTask, path: str, arguments: Sequence[Payload], block: Block | None
    ) -> list[AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded]:
        if block is not None and block.refused is not None:
            return [results.dropped(task, given, self.alias, block.refused) for given in arguments]
        if block is not None and block.in_hook:
            with block.reopened():
                return self._insert(task, path, arguments, block)
        return self._insert(task, path, arguments, block)

    def _insert(
        self,
        task: AnyTask,
        path: str,
        arguments: Sequence[Payload],
        block: Block | None,
        *,
        returns_refusals: bool = False,
    ) -> list[AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded]:
        batch = None if block is None else block.id
        if not declares_any(task) and not (block is not None and block.buffers and not block.ended):
            work = self._work(task, path, "", batch=batch)
            enqueued = lifecycle.enqueue_many(work, [one.text for one in arguments])
            made = [results.fresh(task, one, given, self.alias) for one, given in zip(enqueued, arguments, strict=True)]
            if is_heard(task_enqueued, logging.DEBUG):
                for result in made:
                    task_enqueued.send(type(self), task_result=result)
            return list(made)
        works = [self._work(task, path, one.text, bind(task, one.args, one.kwargs), batch=batch) for one in arguments]
        if block is not None:
            block.check(works)
            if block.buffers and (kept := block.buffer(task, works, arguments, self.alias, type(self))) is not None:
                return list(kept)
        entered = lifecycle.enter(works)
        return [
            refusals.enqueue_error(work, outcome)
            if returns_refusals and not isinstance(outcome, outcomes.Enqueued)
            else self._entered(task, work, outcome, given)
            for work, outcome, given in zip(works, entered, arguments, strict=True)
        ]

    def _entered(
        self, task: AnyTask, work: outcomes.NewWork, outcome: outcomes.Entered, given: Payload
    ) -> AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded:
        """Return the result of a constrained task, or the error that says why there is none."""
        if isinstance(outcome, outcomes.Enqueued):
            result = results.fresh(task, outcome, given, self.alias)
            task_enqueued.send(type(self), task_result=result)
            return result
        error = refusals.enqueue_error(work, outcome)
        policy = refusals.policy_of(work.constraints, outcome)
        if policy in {"reject", "raise"}:
            return error
        refusals.announce(work.task, outcome, policy)
        if isinstance(error, JobNotUnique) and (found := lifecycle.find(int(error.holder or 0))):
            return results.stored(found, self.alias)
        return results.dropped(task, given, self.alias, error)

    def get_result(self, result_id: str) -> AnyTaskResult:
        """Return the result of a job in any state. An unknown or malformed id raises TaskResultDoesNotExist."""
        id = results.parsed_id(result_id)
        found = None if id is None else lifecycle.find(id)
        if found is None or found.topic is not None:  # Jobs with a topic run handlers, not tasks.
            raise TaskResultDoesNotExist(result_id)
        return results.stored(found, self.alias)

    def check(self, **kwargs: Any) -> list[Any]:
        """Run the system checks for this backend's entry in `TASKS`."""
        return list(check_backend(self))

    def _work(
        self, task: AnyTask, path: str, payload: str, constraints: Constraints = NONE, batch: int | None = None
    ) -> outcomes.NewWork:
        return outcomes.NewWork(
            task=path,
            payload=payload,
            queue=task.queue_name,
            priority=int(task.priority),
            backend=self.alias,
            due=_due(task.run_after),
            constraints=constraints,
            batch=batch,
        )


def _with_headers(arguments: Payload, trace: tracing.Sending) -> Payload:
    return arguments._replace(text=tracing.carried(arguments.text, trace.headers))


def _prepare_row(task: AnyTask, index: int, row: Any) -> Payload:
    match row:
        case [list() | tuple() as args, Mapping() as kwargs]:
            pass
        case _:
            message = f"rows[{index}] must be a pair (args, kwargs) of a list and a dict."
            raise InvalidPayload(message, path=f"rows[{index}]")
    try:
        arguments = prepare(args, kwargs)
        check_arguments(task, arguments.args, arguments.kwargs)
    except InvalidPayload as error:
        raise type(error)(f"rows[{index}]: {error}", path=f"rows[{index}].{error.path}") from None
    return arguments


def _check_priority(priority: Any) -> None:
    # Django's check would raise TypeError for "5" and ValueError for NaN, instead of InvalidTask.
    if not isinstance(priority, (int, float)) or priority != priority:
        raise InvalidTask(
            f"priority must be a whole number between {TASK_MIN_PRIORITY} and {TASK_MAX_PRIORITY}, "
            f"got {short_repr(priority)}."
        )


def _check_run_after(run_after: Any) -> None:
    if run_after is None:
        return
    if not isinstance(run_after, (datetime, timedelta)):
        raise InvalidTask(f"run_after must be a datetime or a timedelta, got {type(run_after).__name__}.")
    try:
        # PostgreSQL accepts a wider range of dates than Python, so such a value could not be read back.
        (datetime.now(UTC) + run_after if isinstance(run_after, timedelta) else run_after).astimezone(UTC)
    except (OverflowError, ValueError):
        raise InvalidTask("run_after must be within the years 1 to 9999.") from None


def _due(run_after: datetime | timedelta | None) -> datetime | timedelta | None:
    if isinstance(run_after, datetime) and not settings.USE_TZ and timezone.is_naive(run_after):
        run_after = timezone.make_aware(run_after, timezone.get_default_timezone())
    if isinstance(run_after, timedelta):
        due = datetime.now(UTC) + run_after
        return run_after if EARLIEST_DUE <= due <= LATEST_DUE else _due(due)
    return run_after and min(max(run_after, EARLIEST_DUE), LATEST_DUE)
