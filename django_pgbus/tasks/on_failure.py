"""Validate the option `on_failure`, and describe its task for storage with a job. `failure_tasks/` enqueues that task."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import lru_cache
from inspect import Parameter
from typing import Any, Final

from django_pgbus.compat import AnyTask, InvalidTask, Task
from django_pgbus.formats.document import to_store
from django_pgbus.jobs.constraints import Constraints, FailureTask
from django_pgbus.queues.requirements import UNBOUND_RULES
from django_pgbus.reprs import short_repr
from django_pgbus.signatures import read_signature
from django_pgbus.tasks.calls import call_error
from django_pgbus.tasks.policy import PREFIX

_BY_POSITION: Final = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_BY_NAME: Final = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)


def task_of(task: AnyTask | None) -> Any:
    """Return the task that `task` names as `on_failure`, or None. A plain Django task has none."""
    return getattr(task, "on_failure", None)


def validate(task: AnyTask) -> None:
    """Raise InvalidTask unless `on_failure` is None, or a task that can follow every call of `task`."""
    if (follower := task_of(task)) is None:
        return
    where = f"on_failure of {task.func.__name__}()"
    if not isinstance(follower, Task):
        raise InvalidTask(
            f"{where} must be a task, got {short_repr(follower)}. Decorate a function that takes the same arguments "
            "with @task, and pass that."
        )
    if _uses_pgbus(task) and not _uses_pgbus(follower):
        raise InvalidTask(
            f"{where} must use PgbusBackend, got a task of the backend {follower.backend!r}. Change its `backend` option."
        )
    if isinstance(follower.run_after, datetime):
        raise InvalidTask(f"{where}: run_after must be a timedelta, counted from the end of the job, got a datetime.")
    if problem := _misfit(task.func, int(task.takes_context), follower.func, int(follower.takes_context)):
        raise InvalidTask(
            f"{where} must accept the same arguments, but {follower.func.__name__}() does not ({problem}). Give it the "
            "same parameters and defaults, or add *args and **kwargs."
        )


def _uses_pgbus(task: AnyTask) -> bool:
    return hasattr(task.get_backend().task_class, "on_failure")


@lru_cache(maxsize=1024)  # Each using() validates the task again.
def _misfit(func: Callable[..., Any], skipped: int, follower: Callable[..., Any], leading: int) -> str | None:
    """Return why `follower` refuses a call that `func` accepts, or None. The numbers count their context parameters."""
    parameters = _parameters(func)[skipped:]
    stars = [parameter for parameter in parameters if parameter.kind not in {*_BY_POSITION, *_BY_NAME}]
    if stars and hasattr(func, "__wrapped__"):  # A decorator may add or remove arguments, so the calls are unknown.
        return None
    kinds = {parameter.kind for parameter in _parameters(follower)}
    if lacked := [parameter for parameter in stars if parameter.kind not in kinds]:
        return f"it lacks {lacked[0]}"
    # For each number of positional arguments, try the calls with the fewest and the most keywords.
    for count in range(sum(parameter.kind in _BY_POSITION for parameter in parameters) + 1):
        rest = [parameter for parameter in parameters[count:] if parameter.kind in _BY_NAME]
        for names in (
            [parameter.name for parameter in rest if parameter.default is parameter.empty],
            [parameter.name for parameter in rest],
        ):
            if not call_error(func, skipped + count, names) and (error := call_error(follower, leading + count, names)):
                return error
    return None


def _parameters(func: Callable[..., Any]) -> list[Parameter]:
    return list(read_signature(func, follow_wrapped=False).parameters.values())


def described(task: AnyTask | None) -> FailureTask | None:
    """Return the `on_failure` task as it is stored with a job of `task`, or None if it has none."""
    if task is None or (follower := task_of(task)) is None:
        return None
    options: dict[str, Any] = to_store(follower, follower.run_after)
    if sensitive := _inherited_secrets(task, follower):
        options["sensitive"] = sensitive
    # The worker that claims the job binds its rules, so that no key function runs in the transaction that ends a job.
    requires = frozenset({UNBOUND_RULES} if getattr(follower, "rules", ()) else ())
    return FailureTask(
        task=follower.module_path,
        queue=follower.queue_name,
        priority=int(follower.priority),
        backend=follower.backend,
        due_in=follower.run_after.total_seconds() if follower.run_after else 0.0,
        options=options,
        constraints=Constraints(requires=requires, on_failure=described(follower)).text(),
    )


def _inherited_secrets(task: AnyTask, follower: AnyTask) -> list[str]:
    """Return the parameters of `follower` to mask. That is all of them if a secret may arrive under another name."""
    names = [name for name in getattr(task, "sensitive", ()) if not name.startswith(PREFIX)]
    if names and _layout(task.func, int(task.takes_context)) != _layout(follower.func, int(follower.takes_context)):
        return ["*"]
    return names


@lru_cache(maxsize=1024)  # Each enqueue describes the task again.
def _layout(func: Callable[..., Any], skipped: int) -> list[tuple[str, int]]:
    return [(parameter.name, parameter.kind) for parameter in list(read_signature(func).parameters.values())[skipped:]]
