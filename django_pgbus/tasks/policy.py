"""The options of a task, and the functions that validate them when the task is declared."""

from __future__ import annotations

import difflib
import inspect
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from django_pgbus.conf import EVENT_QUEUE, get_settings
from django_pgbus.durations import as_seconds
from django_pgbus.exceptions import ChildFailed, GiveUp, InvalidHandler, InvalidQueue, ReceiveTimeout, WorkflowError
from django_pgbus.limits.concurrency import policy as concurrency
from django_pgbus.limits.concurrency.policy import Limit
from django_pgbus.limits.debounce.policy import Debounce, validation_error
from django_pgbus.limits.rate import policy as rates
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.limits.uniqueness import policy as uniqueness
from django_pgbus.limits.uniqueness.policy import Unique
from django_pgbus.queues.queue import check_name
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.compat import TASK_MAX_PRIORITY, TASK_MIN_PRIORITY, AnyTask, InvalidTask, Task
from django_pgbus.tasks.payload import decode_result
from django_pgbus.workflows.store import DONE, Checkpoint

# The function attribute in which decorators below `@task` store their options.
OPTIONS_ATTRIBUTE: Final = "_pgbus_declared"

# A function that returns the retry delay. It takes the exception, and the task's TaskResult or the handler's Event.
Backoff = Callable[[BaseException, Any], float | timedelta | None]

ExceptionClasses = type[BaseException] | tuple[type[BaseException], ...]


class InvalidTaskQueue(InvalidQueue, InvalidTask):
    """The task's queue name is invalid. Can be caught as InvalidQueue or as Django's InvalidTask."""


# A retry of a workflow would replay the same steps and raise these again.
_REPLAYED = (WorkflowError, ReceiveTimeout, ChildFailed)


@dataclass(frozen=True, slots=True, kw_only=True)
class Policy:
    """The options that control how a job runs. `timeout` is in seconds; `max_attempts` includes the first attempt."""

    max_attempts: int
    backoff: Backoff | None = None
    timeout: float | None = None
    transactional: bool = False
    sensitive: tuple[str, ...] = ()
    retry_on: tuple[type[BaseException], ...] | None = None  # None retries every exception
    no_retry_on: tuple[type[BaseException], ...] | None = None

    def retries(self, error: BaseException) -> bool:
        """Return whether an attempt whose function raised `error` may be retried."""
        if isinstance(error, (GiveUp, *_REPLAYED, *(self.no_retry_on or ()))):
            return False
        if isinstance(error, BaseExceptionGroup) and error.subgroup(_REPLAYED):
            return False
        return self.retry_on is None or isinstance(error, self.retry_on)


def policy_of(task: AnyTask) -> Policy:
    """Return a task's options with defaults applied. A plain Django task has none of these attributes."""
    return Policy(
        max_attempts=getattr(task, "max_attempts", None) or get_settings().MAX_ATTEMPTS,
        backoff=getattr(task, "backoff", None),
        timeout=getattr(task, "timeout", None),
        transactional=getattr(task, "transactional", False),
        sensitive=getattr(task, "sensitive", ()),
        retry_on=getattr(task, "retry_on", None),
        no_retry_on=getattr(task, "no_retry_on", None),
    )


def checked_queue(name: object) -> str:
    """Return the queue name, or raise InvalidTaskQueue if tasks cannot use it."""
    try:
        checked = check_name(name)
    except InvalidQueue as error:
        raise InvalidTaskQueue(str(error)) from None
    if checked.startswith(EVENT_QUEUE):
        raise InvalidTaskQueue(
            f"The queue name {checked[:50]!r} begins with {EVENT_QUEUE}, which is reserved for events."
        )
    return checked


def checked_priority(value: object) -> int:
    """Return the priority, or raise ValueError."""
    if isinstance(value, bool) or not isinstance(value, int) or not TASK_MIN_PRIORITY <= value <= TASK_MAX_PRIORITY:
        raise ValueError(
            f"priority must be an integer from {TASK_MIN_PRIORITY} to {TASK_MAX_PRIORITY}, got {short_repr(value)}."
        )
    return value


def checked_max_attempts(value: object) -> int | None:
    """Validate `max_attempts`. None means that the MAX_ATTEMPTS setting applies."""
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int) or not 1 <= value < 2**31:
        raise InvalidTask(
            f"max_attempts must be a positive integer (it includes the first attempt), got {short_repr(value)}."
        )
    return value


def checked_timeout(value: object, name: str = "timeout") -> float | None:
    """Validate the duration option `name` and return it in seconds, or None for no limit."""
    if value is None:
        return None
    seconds = as_seconds(value)
    if seconds is None or not 0 < seconds < 1e9:
        raise InvalidTask(f"{name} must be a positive number of seconds or a timedelta, got {short_repr(value)}.")
    return float(seconds)


def checked_expires(value: object) -> float | None:
    """Validate `expires` and return it in seconds, or None if jobs do not expire."""
    if isinstance(value, datetime):
        raise InvalidTask(
            "expires must be a number of seconds or a timedelta, counted from when the job is due, got a datetime. "
            "For a job that is due now, write expires=deadline - timezone.now()."
        )
    return checked_timeout(value, "expires")


def checked_exceptions(value: object, name: str) -> tuple[type[BaseException], ...] | None:
    """Validate `retry_on` or `no_retry_on` and return it as a tuple, or None if it is not set."""
    if value is None:
        return None
    classes = tuple(value) if isinstance(value, (tuple, list)) else (value,)
    for one in classes:
        if not (isinstance(one, type) and issubclass(one, BaseException)):
            raise InvalidTask(f"{name} must be an exception class or a tuple of them, got {short_repr(one)}.")
    return classes


def checked_backoff(value: object, second: str = "task_result") -> Backoff | None:
    """Validate a backoff function (None for the default). `second` names its second parameter in error messages."""
    if value is None:
        return None
    expected = f"backoff must be a function (exception, {second}) that returns seconds, a timedelta or None"
    if not callable(value) or isinstance(value, Task):
        raise InvalidTask(
            f"{expected}, got {short_repr(value)}. For a fixed delay, write `lambda exception, {second}: 10`."
        )
    if inspect.iscoroutinefunction(value):
        raise InvalidTask(f"{expected}, got an async function.")
    try:
        inspect.signature(value).bind(None, None)
    except TypeError as error:
        raise InvalidTask(
            f"{expected}, but {short_repr(getattr(value, '__name__', value))} cannot be called with two arguments: {error}."
        ) from None
    except ValueError:  # a built-in without a signature
        pass
    return value


def checked_transactional(value: object, func: Callable[..., Any]) -> bool:
    """Validate `transactional`, which must be a bool and cannot be True for an async function."""
    if not isinstance(value, bool):
        raise InvalidTask(f"transactional must be True or False, got {short_repr(value)}.")
    if value and inspect.iscoroutinefunction(func):
        raise InvalidTask("An async function cannot be transactional: Django's transactions are synchronous.")
    return value


def checked_sensitive(value: object, func: Callable[..., Any]) -> tuple[str, ...]:
    """Validate `sensitive` and return it as a tuple of the function's argument names and "step:NAME" entries."""
    if isinstance(value, str) or not isinstance(value, Iterable):
        raise InvalidTask(
            f"sensitive must be a tuple of argument names, such as ({short_repr(str(value))},), got {short_repr(value)}."
        )
    names = tuple(value)
    parameters = inspect.signature(func).parameters
    takes_any = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
    for name in names:
        if not isinstance(name, str):
            raise InvalidTask(f"sensitive must contain argument names as strings, got {short_repr(name)}.")
        if name == PREFIX:
            raise InvalidTask(f'sensitive lists {name!r} without a name. Use "step:NAME", or "step:*" for every step.')
        if name not in parameters and not takes_any and not name.startswith(PREFIX):
            near = difflib.get_close_matches(name, parameters, n=1)
            raise InvalidTask(
                f"sensitive lists {short_repr(name)}, which is not a parameter of {func.__name__}()."
                + (f" Did you mean {near[0]!r}?" if near else ' To mask a workflow step, list "step:NAME".')
            )
    return names


def checked_payload_keys(value: object) -> tuple[str, ...]:
    """Validate a handler's `sensitive` option and return it as a tuple of payload keys."""
    if isinstance(value, str) or not isinstance(value, Iterable):
        raise InvalidHandler(
            f"sensitive must be a tuple of payload keys, such as ({short_repr(str(value))},), got {short_repr(value)}."
        )
    names = tuple(value)
    for name in names:
        if not isinstance(name, str):
            raise InvalidHandler(f"sensitive must contain payload keys as strings, got {short_repr(name)}.")
    return names


def checked_unique(
    value: object, func: Callable[..., Any] | None = None, *, takes_context: bool = False
) -> Unique | None:
    """Validate `unique`. If the task's function is given, also require a key when the function takes arguments."""
    if value is None:
        return None
    if not isinstance(value, Unique):
        raise InvalidTask(
            f'unique must be a Unique, such as Unique(key=lambda id: f"order-{{id}}"), got {short_repr(value)}.'
        )
    if problem := uniqueness.validation_error(value):
        raise InvalidTask(f"ensures_uniqueness: {problem}.")
    if value.key is None and func is not None and (arguments := _arguments(func, takes_context=takes_context)):
        raise InvalidTask(
            f"ensures_uniqueness on {func.__name__}() has no key, but the task takes arguments: jobs with different "
            f"arguments would lock each other out. Pass a key that identifies duplicates, such as "
            f'key=lambda {", ".join(arguments)}: f"{func.__name__}-{{{arguments[0].lstrip("*")}}}".'
        )
    return value


def checked_limit(value: object) -> Limit | None:
    """Validate `limit`, which must be a `Limit` or None."""
    if value is None:
        return None
    if not isinstance(value, Limit):
        raise InvalidTask(f"limit must be a Limit, such as Limit(to=4), got {short_repr(value)}.")
    if problem := concurrency.validation_error(value):
        raise InvalidTask(f"limits_concurrency: {problem}.")
    return value


def checked_rate(value: object) -> Rate | None:
    """Validate `rate`, which must be a `Rate` or None."""
    if value is None:
        return None
    if not isinstance(value, Rate):
        raise InvalidTask(f"rate must be a Rate, such as Rate(to=100, per=60), got {short_repr(value)}.")
    if problem := rates.validation_error(value):
        raise InvalidTask(f"limits_rate: {problem}.")
    return value


def _arguments(func: Callable[..., Any], *, takes_context: bool) -> list[str]:
    parameters = list(inspect.signature(func).parameters.values())[1 if takes_context else 0 :]
    stars: dict[Any, str] = {inspect.Parameter.VAR_POSITIONAL: "*", inspect.Parameter.VAR_KEYWORD: "**"}
    return [stars.get(parameter.kind, "") + parameter.name for parameter in parameters]


# --- Validate a task's `debounce` option, alone and together with its uniqueness key and concurrency limit --


def checked_debounce(value: object, task: AnyTask | None = None) -> Debounce | None:
    """Validate `debounce`. If the task is given, also reject other options that could make a debounced call get lost."""
    if value is None:
        return None
    if not isinstance(value, Debounce):
        raise InvalidTask(f"debounce must be a Debounce, such as Debounce(wait=5), got {short_repr(value)}.")
    if problem := validation_error(value):
        raise InvalidTask(f"debounce: {problem}.")
    if task is not None and (problem := _conflict(value, task)):
        raise InvalidTask(f"debounce on {task.func.__name__}() {problem}.")
    return value


def _conflict(rule: Debounce, task: AnyTask) -> str | None:
    if rule.key is None and (arguments := _arguments(task.func, takes_context=task.takes_context)):
        return (
            "has no key, but the task takes arguments: unrelated calls would replace each other. Pass a key, such as "
            f"key=lambda {', '.join(arguments)}: str({arguments[0].lstrip('*')})"
        )
    unique, limit = getattr(task, "unique", None), getattr(task, "limit", None)
    if unique is not None and (unique.strategy, unique.on_conflict) != ("while_executing", "reject"):
        return (
            f"cannot be combined with ensures_uniqueness(strategy={unique.strategy!r}, "
            f"on_conflict={unique.on_conflict!r}): a call during a run would be lost. To keep runs from overlapping, "
            "use limits_concurrency(to=1, key=...)"
        )
    if limit is not None and limit.on_conflict != "block":
        return (
            f"cannot be combined with limits_concurrency(on_conflict={limit.on_conflict!r}): a call during a run would "
            'be lost. Use on_conflict="block"'
        )
    return None


# ------------------------------------------------------------------------------------------------------------
# The entries of `sensitive` that name workflow steps: "step:charge", "step:card-*" for a prefix, or "step:*" for all.
#
# The prefix keeps them apart from argument names, which are checked against the function's parameters.

PREFIX: Final = "step:"


@dataclass(frozen=True, slots=True)
class SensitiveSteps:
    """The steps whose values a task declares sensitive, by exact name and by the start of the name."""

    names: tuple[str, ...]
    prefixes: tuple[str, ...]

    @classmethod
    def of(cls, sensitive: Iterable[str]) -> SensitiveSteps:
        """Read the entries of a task's `sensitive` option."""
        patterns = [entry.removeprefix(PREFIX) for entry in sensitive if entry.startswith(PREFIX)]
        return cls(
            tuple(one for one in patterns if not one.endswith("*")),
            tuple(one[:-1] for one in patterns if one.endswith("*")),
        )

    def __bool__(self) -> bool:
        return bool(self.names or self.prefixes)

    def __contains__(self, name: str) -> bool:
        return name in self.names or name.startswith(self.prefixes)

    def values_in(self, steps: Mapping[str, Checkpoint]) -> list[Any]:
        """Return the values of the finished sensitive steps. Other threads of the job may add to `steps` meanwhile."""
        return [decode_result(step.value) for step in list(steps.values()) if step.state == DONE and step.name in self]
