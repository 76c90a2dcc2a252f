"""
Check that a task or handler can be called with given arguments.

The check uses the signature of the outermost callable, not of the function that its decorators wrap, because a decorator
may add or remove arguments.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from types import FunctionType
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayloadType
from django_pgbus.reprs import shorten
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.payload import Payload, prepare

# The signature check is not cached for calls with more keyword arguments than this, to keep the cache small.
MAX_CACHED_KEYWORDS: Final = 50


def call_error(func: Callable[..., Any], positional: int, names: Collection[str] = ()) -> str | None:
    """Return why `func` cannot be called with this many positional arguments and these keywords, or None if it can."""
    if hasattr(func, "__wrapped__") and (hasattr(func, "__signature__") or type(func) is not FunctionType):
        # Skip the check, since the signature may be that of a wrapped function: functools.wraps() copies it, and proxies
        # (wrapt) forward it.
        return None
    try:
        inspect.signature(func, follow_wrapped=False).bind(*[None] * positional, **dict.fromkeys(names))
    except TypeError as error:
        return shorten(str(error), 200)
    return None


_cached_call_error = lru_cache(maxsize=1024)(call_error)


def prepare_call(task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Payload:
    """Encode a call's arguments, and check that the task, if it is known, accepts them. Raises InvalidPayload."""
    call = prepare(args, kwargs)
    if task is not None:
        check_arguments(task, call.args, call.kwargs)
    return call


def check_arguments(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
    """Raise InvalidPayloadType (a TypeError) if a worker could never call the task with these arguments."""
    find = _cached_call_error if len(kwargs) <= MAX_CACHED_KEYWORDS else call_error
    if error := find(task.func, len(args) + bool(task.takes_context), tuple(kwargs)):
        parameters = inspect.signature(task.func, follow_wrapped=False).parameters
        unknown = [name for name in kwargs if name not in parameters]
        message = f"{task.module_path}({', '.join(parameters)}) cannot be called with these arguments: {error}."
        if task.takes_context:
            message += " The worker passes `context`; leave it out."
        raise InvalidPayloadType(message + for_keywords(unknown), path="kwargs" if unknown else "args")


# --- Hints for error messages: the pgbus equivalents of options and methods from Celery and other task queues

_ATTEMPTS: Final = "Use max_attempts, which counts the first attempt too."
_BACKOFF: Final = "Did you mean 'backoff'? It takes a function (exception, task_result); the default is exponential."
_NO_RETRY: Final = "Use no_retry_on, an exception class or a tuple of them."
_TIMEOUT: Final = "Use timeout (seconds or a timedelta)."
_RUN_AFTER: Final = "To delay one job, write .using(run_after=...).enqueue(...) with a timedelta or a datetime."
_ACKS: Final = "Leave it out: a job is acknowledged after it ran, and runs again if its worker is lost."
_ARGUMENTS: Final = "Pass the task's arguments directly, as in .enqueue(1, b=2)."
_ENQUEUE: Final = "Use .enqueue(*args, **kwargs)."
_BATCH: Final = "Use .enqueue(*args, **kwargs), and Batch to run a task after a group of jobs."

OPTIONS: Final = {
    "acks_late": _ACKS,
    "autoretry_for": "Use retry_on, an exception class or a tuple of them. Without it, every exception is retried.",
    "base": "Leave it out: put shared behaviour into PGBUS['MIDDLEWARE'] or a decorator below @task.",
    "bind": "Use takes_context=True and name the first parameter `context`.",
    "countdown": _RUN_AFTER,
    "default_retry_delay": _BACKOFF,
    "dont_autoretry_for": _NO_RETRY,
    "eta": _RUN_AFTER,
    "ignore_result": "Leave it out: a task that returns None stores no return value.",
    "max_retries": _ATTEMPTS,
    "name": "Leave it out: a task is named by its import path.",
    "queue": "Did you mean 'queue_name'?",
    "rate_limit": "Use the decorator @limits_rate(to=..., per=...), with `per` in seconds. It applies across all workers.",
    "reject_on_worker_lost": _ACKS,
    "retries": _ATTEMPTS,
    "retry_backoff": _BACKOFF,
    "retry_backoff_max": _BACKOFF,
    "retry_jitter": _BACKOFF,
    "retry_kwargs": _ATTEMPTS,
    "routing_key": "Did you mean 'queue_name'?",
    "serializer": "Leave it out: arguments are always stored as JSON.",
    "soft_time_limit": _TIMEOUT,
    "throws": _NO_RETRY,
    "time_limit": _TIMEOUT,
    "track_started": "Leave it out: the status of a running job is always RUNNING.",
}

METHODS: Final = {
    "AsyncResult": "Use .get_result(id). To wait for the job, use wait_for_result(id, timeout=...).",
    "apply": "Use .call(*args, **kwargs) to run the task in this process.",
    "apply_async": f"{_ENQUEUE} Options go before it: .using(run_after=..., queue_name=..., priority=...).enqueue(...).",
    "defer": _ENQUEUE,
    "delay": _ENQUEUE,
    "delay_on_commit": f"{_ENQUEUE} The job is part of the current transaction, so no worker sees it before the commit.",
    "retry": "Raise an exception to be retried, Snooze(seconds) to run again without using an attempt, or GiveUp to stop.",
    "s": _BATCH,
    "send": _ENQUEUE,
    "si": _BATCH,
    "update_state": "Call report_progress(done, total) in the task, and read it with get_progress(result).",
}

_STATUS: Final = "Call .refresh(), then read .status or .is_finished."
RESULT_ATTRIBUTES: Final = {
    "get": "Use wait_for_result(result, timeout=...).return_value.",
    "info": "Use get_progress(result).",
    "ready": _STATUS,
    "result": "Use .return_value.",
    "revoke": "Use cancel(result).",
    "state": _STATUS,
    "successful": _STATUS,
}

_KEYWORDS: Final = {
    "args": _ARGUMENTS,
    "countdown": _RUN_AFTER,
    "delay": _RUN_AFTER,
    "eta": _RUN_AFTER,
    "expires": "To let one job expire, write .using(expires=...).enqueue(...).",
    "kwargs": _ARGUMENTS,
    "max_attempts": "To set the attempts of one job, write .using(max_attempts=...).enqueue(...).",
    "priority": "To set the priority of one job, write .using(priority=...).enqueue(...).",
    "queue": "To choose the queue of one job, write .using(queue_name=...).enqueue(...).",
    "queue_name": "To choose the queue of one job, write .using(queue_name=...).enqueue(...).",
    "run_after": _RUN_AFTER,
    "timeout": "To set the timeout of one job, write .using(timeout=...).enqueue(...).",
}


def for_keywords(names: Iterable[str]) -> str:
    """Return a hint, with a leading space, if one of these keywords of enqueue() was meant as an option."""
    return next((f" {_KEYWORDS[name]}" for name in names if name in _KEYWORDS), "")
