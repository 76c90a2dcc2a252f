"""Hints for error messages: the pgbus equivalents of options and methods from Celery and other task queues."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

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
