"""
Validate the option `on_failure`, and describe its task for storage with a job.

With `@task(on_failure=refund)`, `refund` is the failure task. If a job ends without success, `tasks/failure_tasks/` enqueues
that task with the same arguments.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import datetime
from functools import lru_cache
from inspect import Parameter
from typing import Any, Final

from django_pgbus.compat import AnyTask, InvalidTask, Task
from django_pgbus.storage.formats.document import options_to_store
from django_pgbus.storage.jobs.constraints import Constraints, FailureTask
from django_pgbus.storage.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks.calls import call_error
from django_pgbus.tasks.policy import STEP_PREFIX, sensitive_of
from django_pgbus.utils.reprs import short_repr
from django_pgbus.utils.signatures import read_signature

_BY_POSITION: Final = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_BY_NAME: Final = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
_VARIADIC: Final = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def task_of(task: AnyTask | None) -> Any:
    """Return the task that `task` names as `on_failure`, or None. A plain Django task has none."""
    return getattr(task, "on_failure", None)


def validate(task: AnyTask) -> None:
    """Raise InvalidTask unless `on_failure` is None, or a task that can follow every call of `task`."""
    failure_task = task_of(task)
    if failure_task is None:
        return
    where = f"on_failure of {task.func.__name__}()"
    if not isinstance(failure_task, Task):
        raise InvalidTask(
            f"{where} must be a task, got {short_repr(failure_task)}. Decorate a function that takes the same arguments "
            "with @task, and pass that."
        )
    if _uses_pgbus(task) and not _uses_pgbus(failure_task):
        raise InvalidTask(
            f"{where} must use PgbusBackend, got a task of the backend {failure_task.backend!r}. "
            "Change its `backend` option."
        )
    if isinstance(failure_task.run_after, datetime):
        raise InvalidTask(f"{where}: run_after must be a timedelta, counted from the end of the job, got a datetime.")
    if problem := _call_mismatch(
        task.func, int(task.takes_context), failure_task.func, int(failure_task.takes_context)
    ):
        raise InvalidTask(
            f"{where} must accept the same arguments, but {failure_task.func.__name__}() does not ({problem}). "
            "Give it the same parameters and defaults, or add *args and **kwargs."
        )


def _uses_pgbus(task: AnyTask) -> bool:
    """
    Return whether the task's backend is a PgbusBackend.

    This module cannot import that class, so it recognizes it by its task class, which has the field `on_failure`.
    """
    return hasattr(task.get_backend().task_class, "on_failure")


@lru_cache(maxsize=1024)  # Each using() validates the task again.
def _call_mismatch(
    func: Callable[..., Any], context_count: int, failure_func: Callable[..., Any], failure_context_count: int
) -> str | None:
    """
    Return why `failure_func` refuses a call that `func` accepts, or None if it accepts them all.

    Each count is the number of leading arguments that the worker adds for that function: 1 with `takes_context`, else 0.
    """
    parameters = _parameters(func)[context_count:]
    variadic_parameters = [parameter for parameter in parameters if parameter.kind in _VARIADIC]
    if variadic_parameters and hasattr(func, "__wrapped__"):
        return None  # This is a decorator's wrapper, which may add or remove arguments, so the calls are unknown.

    failure_kinds = {parameter.kind for parameter in _parameters(failure_func)}
    for parameter in variadic_parameters:
        if parameter.kind not in failure_kinds:
            return f"it lacks {parameter}"

    for positional_count, keywords in _sample_calls(parameters):
        if call_error(func, context_count + positional_count, keywords):
            continue  # The task itself refuses this call.
        if error := call_error(failure_func, failure_context_count + positional_count, keywords):
            return error
    return None


def _sample_calls(parameters: list[Parameter]) -> Iterator[tuple[int, list[str]]]:
    """
    Yield calls to try, as (number of positional arguments, names of the keywords).

    Each number comes twice: with only the required keywords, and with all. For `(a, b=1)`, the first two calls are
    (0, ["a"]) and (0, ["a", "b"]).
    """
    most_positional = sum(parameter.kind in _BY_POSITION for parameter in parameters)
    for positional_count in range(most_positional + 1):
        remaining = [parameter for parameter in parameters[positional_count:] if parameter.kind in _BY_NAME]
        yield positional_count, [parameter.name for parameter in remaining if parameter.default is parameter.empty]
        yield positional_count, [parameter.name for parameter in remaining]


def _parameters(func: Callable[..., Any]) -> list[Parameter]:
    return list(read_signature(func, follow_wrapped=False).parameters.values())


def described(task: AnyTask | None) -> FailureTask | None:
    """Return the `on_failure` task as it is stored with a job of `task`, or None if it has none."""
    failure_task = task_of(task)
    if task is None or failure_task is None:
        return None
    options: dict[str, Any] = options_to_store(failure_task, due=failure_task.run_after)
    if sensitive := _inherited_secrets(task, failure_task):
        options["sensitive"] = sensitive
    # UNBOUND_RULES tells the worker that claims the failure task's job to compute the keys of its rules. That way, no key
    # function runs in the transaction that ends the failed job.
    requires = frozenset({UNBOUND_RULES} if getattr(failure_task, "rules", ()) else ())
    constraints = Constraints(requires=requires, on_failure=described(failure_task))  # It may have a failure task too.
    return FailureTask(
        task=failure_task.module_path,
        queue=failure_task.queue_name,
        priority=int(failure_task.priority),
        backend=failure_task.backend,
        due_in=failure_task.run_after.total_seconds() if failure_task.run_after else 0.0,
        options=options,
        constraints=constraints.text(),
    )


def _inherited_secrets(task: AnyTask, failure_task: AnyTask) -> list[str]:
    """
    Return the parameters of `failure_task` to mask, because it gets the sensitive arguments of `task`.

    If the two have different parameters, a secret may arrive under another name. The result is then ["*"], for all of them.
    """
    # An entry such as "step:charge" names a step, not an argument.
    names = [name for name in sensitive_of(task) if not name.startswith(STEP_PREFIX)]
    if not names:
        return []
    parameters = _names_and_kinds(task.func, int(task.takes_context))
    failure_parameters = _names_and_kinds(failure_task.func, int(failure_task.takes_context))
    return names if parameters == failure_parameters else ["*"]


@lru_cache(maxsize=1024)  # Each enqueue describes the task again.
def _names_and_kinds(func: Callable[..., Any], context_count: int) -> list[tuple[str, int]]:
    parameters = list(read_signature(func).parameters.values())
    return [(parameter.name, parameter.kind) for parameter in parameters[context_count:]]
