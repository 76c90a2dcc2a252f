"""Validate the calls that `gather()` and `chain()` take: `task`, `(task, args)` or `(task, args, kwargs)`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

from django_pgbus.compat import AnyTask, InvalidTask, Task, TaskResult
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.runtime.execution import scope
from django_pgbus.storage.formats.document import slot_in
from django_pgbus.storage.formats.payload import Payload, prepare
from django_pgbus.storage.jobs.sql import TRACK_STARTED_JOBS
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.calls import check_arguments
from django_pgbus.tasks.lookup import require_importable

CallLike: TypeAlias = AnyTask | tuple[AnyTask, Sequence[Any]] | tuple[AnyTask, Sequence[Any], Mapping[str, Any]]


class CheckedCall(NamedTuple):
    """A validated call. `path` is the task's import path."""

    task: AnyTask
    path: str
    backend: PgbusBackend
    payload: Payload


def checked_call(call: Any, where: str, *, prepended_args: int | None = 0) -> CheckedCall:
    """
    Validate one call without any SQL. Raises TypeError, InvalidTask or InvalidPayload.

    where: how error messages name the call, such as "calls[3]".
    prepended_args: how many positional arguments will be put before the given ones. None skips the signature check.
    """
    task, args, kwargs = _parts(call, where)
    backend = task.get_backend()
    if not isinstance(backend, PgbusBackend):
        raise InvalidTask(
            f"{where}: {task.module_path} uses {type(backend).__name__}, but workflows need PgbusBackend. "
            "Set the task's `backend` option to an alias of PgbusBackend, in tests too."
        )
    try:
        path = require_importable(task)
        payload = prepare(args, kwargs)
        if prepended_args is not None:
            check_arguments(task, [None] * prepended_args + payload.args, payload.kwargs)
    except InvalidPayload as error:
        raise type(error)(f"{where}: {error}", path=f"{where}.{error.path}") from None
    except InvalidTask as error:
        raise InvalidTask(f"{where}: {error}") from None
    return CheckedCall(task, path, backend, payload)


def _parts(call: Any, where: str) -> tuple[AnyTask, Sequence[Any], Mapping[str, Any]]:
    # The messages name only types, because a value may be a sensitive argument.
    parts = list(call) if isinstance(call, (tuple, list)) else [call]
    if _is_list_of_calls(parts):
        raise TypeError(
            f"{where} must be one call, got a list of calls. To run them one after another, write chain(*calls). To "
            "run them in parallel, call gather(name, calls) in a task."
        )
    if not 1 <= len(parts) <= 3:
        raise TypeError(f"{where} must be a task, (task, args) or (task, args, kwargs), got {len(parts)} items.")
    task = parts[0]
    args = parts[1] if len(parts) > 1 else ()
    kwargs = parts[2] if len(parts) > 2 else {}
    if not isinstance(task, Task):
        raise TypeError(
            f"{where} must be a task, (task, args) or (task, args, kwargs), got {type(task).__name__} in place of "
            f"the task.{_hint(task)}"
        )
    if not isinstance(args, (list, tuple)):
        example = "[], kwargs" if isinstance(args, Mapping) else "[value]"
        raise TypeError(
            f"{where}: args must be a list or a tuple, got {type(args).__name__}. Write ({task.name}, {example})."
        )
    if not isinstance(kwargs, Mapping):
        raise TypeError(
            f"{where}: kwargs must be a dict, got {type(kwargs).__name__}. Write ({task.name}, [first, second]) to "
            "pass several arguments."
        )
    return task, args, kwargs


def _is_list_of_calls(parts: Sequence[Any]) -> bool:
    """Recognize `[(task, args), ...]` and `[task, task]`. In one call, only the first part is a task."""
    first = parts[0] if parts else None
    nested = first[:1] if isinstance(first, (tuple, list)) else ()
    return any(isinstance(part, Task) for part in (*nested, *parts[1:]))


def _hint(value: Any) -> str:
    if isinstance(value, TaskResult):
        return " Pass the task and its arguments without calling enqueue()."
    return " Decorate the function with @task." if callable(value) else ""


def track_for_schedule_overlap(ids: Sequence[int]) -> None:
    """If a schedule enqueued the running job, let its overlap="skip" also wait for these jobs. Locks: none."""
    if (job := scope.running_job()) is not None and slot_in(job.payload):
        TRACK_STARTED_JOBS.execute(job=job.id, ids=list(ids))
