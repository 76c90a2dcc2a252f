"""
Hints for users who write an option or method from Celery or another task queue.

Each table maps the name that the user wrote to a sentence, which is appended to the error message:

    task() has no option 'max_retries'. Use max_attempts, which counts the first attempt too.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from django_pgbus.utils.reprs import short_repr

_ATTEMPTS: Final = "Use max_attempts, which counts the first attempt too."
_BACKOFF: Final = "Did you mean 'backoff'? It takes a function (exception, task_result); the default is exponential."
_NO_RETRY: Final = "Use no_retry_on, an exception class or a tuple of them."
_TIMEOUT: Final = "Use timeout (seconds or a timedelta)."
_RUN_AFTER: Final = "To delay one job, write .using(run_after=...).enqueue(...) with a timedelta or a datetime."
_ACKS: Final = "Leave it out: a job is acknowledged after it ran, and runs again if its worker is lost."
_ARGUMENTS: Final = "Pass the task's arguments directly, as in .enqueue(1, b=2)."
_ENQUEUE: Final = "Use .enqueue(*args, **kwargs)."
_CHAIN: Final = "Use workflows.chain() to run one task after another, or a Batch with callbacks."
_CURRENT_JOB: Final = "In the task, current_job() has the job's id, attempt, queue, args and kwargs."
_HEADERS: Final = "Pass the values as arguments, or carry them with a Middleware's capture() and wrap()."
_JSON: Final = "Leave it out: arguments are always stored as JSON, which PostgreSQL compresses."
_MANY: Final = "Use enqueue_many(task, rows), inside a Batch to run a task after the jobs."
_NAME: Final = "Leave it out: a task is named by its import path."
_NO_RESULT: Final = "Leave it out: a task that returns None stores no return value, and errors are always stored."
_OUTCOME: Final = "Subclass Middleware: wrap() runs around a job, and on_outcome() receives its value or error."
_PYDANTIC: Final = "Leave it out: pass model.model_dump(mode='json'), and validate it in the task."
_QUEUE: Final = "Did you mean 'queue_name'?"
_SIGNATURE: Final = f"Use .enqueue(*args, **kwargs). {_CHAIN}"
_TRANSACTION: Final = "The job is part of the current transaction, so no worker sees it before the commit."
_UNNEEDED: Final = "Leave it out: pgbus does not need it."

# The options of Celery's task decorator.
TASK_OPTIONS: Final = {
    **dict.fromkeys(
        ("acks_on_failure", "acks_on_failure_or_timeout", "acks_on_timeout", "retry_on_worker_lost"), _ACKS
    ),
    **dict.fromkeys(("after_return", "before_start", "on_retry", "on_success", "Request"), _OUTCOME),
    **dict.fromkeys(("pydantic", "pydantic_context", "pydantic_dump_kwargs", "pydantic_strict"), _PYDANTIC),
    **dict.fromkeys(("abstract", "lazy", "resultrepr_maxsize", "send_events", "shared", "trail", "typing"), _UNNEEDED),
    "acks_late": _ACKS,
    "autoretry_for": "Use retry_on, an exception class or a tuple of them. Without it, every exception is retried.",
    "base": f"Leave it out, and put shared behaviour into PGBUS['MIDDLEWARE']. {_OUTCOME}",
    "bind": "Remove `self` and call current_job(), or use takes_context=True and name the first parameter `context`.",
    "compression": _JSON,
    "countdown": _RUN_AFTER,
    "default_retry_delay": _BACKOFF,
    "dont_autoretry_for": _NO_RETRY,
    "eta": _RUN_AFTER,
    "exchange": _QUEUE,
    "ignore_result": _NO_RESULT,
    "max_retries": _ATTEMPTS,
    "name": _NAME,
    "queue": _QUEUE,
    "rate_limit": "Use the decorator @limits_rate(to=..., per=...), with `per` in seconds. It applies across all workers.",
    "reject_on_worker_lost": _ACKS,
    "retries": _ATTEMPTS,
    "retry_backoff": _BACKOFF,
    "retry_backoff_max": _BACKOFF,
    "retry_jitter": _BACKOFF,
    "retry_kwargs": _ATTEMPTS,
    "routing_key": _QUEUE,
    "serializer": _JSON,
    "soft_time_limit": _TIMEOUT,
    "store_errors_even_if_ignored": _NO_RESULT,
    "throws": _NO_RETRY,
    "time_limit": _TIMEOUT,
    "track_started": "Leave it out: the status of a running job is always RUNNING.",
}

# The options of Celery's apply_async(), for using().
JOB_OPTIONS: Final = {
    **{name: TASK_OPTIONS[name] for name in ("compression", "exchange", "ignore_result", "max_retries", "queue")},
    **{name: TASK_OPTIONS[name] for name in ("retries", "routing_key", "serializer", "soft_time_limit", "time_limit")},
    **dict.fromkeys(("add_to_parent", "connection", "producer", "publisher", "retry", "retry_policy"), _UNNEEDED),
    **dict.fromkeys(("argsrepr", "kwargsrepr"), "To hide arguments, declare the task with sensitive=(names)."),
    **dict.fromkeys(("chain", "chord", "link", "link_error"), _CHAIN),
    "args": _ARGUMENTS,
    "countdown": "Use run_after=timedelta(seconds=...).",
    "eta": "Use run_after, with a datetime.",
    "headers": _HEADERS,
    "kwargs": _ARGUMENTS,
    "shadow": _NAME,
    "task_id": "The database assigns the id: read result.id. To prevent duplicate jobs, use @ensures_uniqueness.",
}

# The attributes of Celery's Task.
TASK_ATTRIBUTES: Final = {
    **{name: f"It is an option of Celery's decorator. {hint}" for name, hint in TASK_OPTIONS.items()},
    **dict.fromkeys(("after_return", "before_start", "on_retry", "on_success"), _OUTCOME),
    **dict.fromkeys(("apply", "run"), "Use .call(*args, **kwargs) to run the task in this process."),
    **dict.fromkeys(("apply_async_on_commit", "delay_on_commit"), f"{_ENQUEUE} {_TRANSACTION}"),
    **dict.fromkeys(("chunks", "map", "starmap"), _MANY),
    **dict.fromkeys(("defer", "delay", "send"), _ENQUEUE),
    **dict.fromkeys(("pop_request", "push_request"), "To run a job in a test, enqueue it and call run_enqueued()."),
    **dict.fromkeys(("replace", "s", "si", "signature", "subtask"), _SIGNATURE),
    "AsyncResult": "Use .get_result(id). To wait for the job, use wait_for_result(id, timeout=...).",
    "MaxRetriesExceededError": "After its last attempt, a job fails with its own error. Compare current_job().attempt.",
    "add_to_chord": "Enqueue the job inside `with current_batch():`.",
    "aenqueue_many": "Use the function aenqueue_many(task, rows).",
    "apply_async": f"{_ENQUEUE} Options go before it: .using(run_after=..., queue_name=..., priority=...).enqueue(...).",
    "enqueue_many": "Use the function enqueue_many(task, rows).",
    "queue": _QUEUE,
    "request": _CURRENT_JOB,
    "retry": "Raise an exception to be retried, Snooze(seconds) to run again without using an attempt, or GiveUp to stop.",
    "send_event": "Use publish(topic, payload).",
    "update_state": "Call report_progress(done, total) in the task, and read it with get_progress(result).",
}

# The attributes of Celery's AsyncResult.
RESULT_ATTRIBUTES: Final = {
    **dict.fromkeys(("children", "collect", "parent", "then"), _CHAIN),
    **dict.fromkeys(("failed", "ready", "state", "successful"), "Call .refresh(), then read .status or .is_finished."),
    **dict.fromkeys(("get", "wait"), "Use wait_for_result(result, timeout=...).return_value."),
    **dict.fromkeys(("maybe_throw", "throw", "traceback"), "Use .errors, whose entries have a .traceback."),
    "date_done": "Use .finished_at.",
    "forget": "Leave it out: workers delete old results.",
    "info": "Use get_progress(result).",
    "name": "Use .task.module_path.",
    "queue": "Use .task.queue_name.",
    "result": "Use .return_value.",
    "retries": "Use .attempts, which counts the first attempt too.",
    "revoke": "Use cancel(result).",
    "task_id": "Use .id, which is a number in a string, not a UUID.",
    "worker": "Use .worker_ids.",
}

_OPTIONS_PASSED_TO_ENQUEUE: Final = {
    **{name: JOB_OPTIONS[name] for name in ("headers", "link", "link_error", "task_id")},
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
    for name in names:
        if name in _OPTIONS_PASSED_TO_ENQUEUE:
            return f" {_OPTIONS_PASSED_TO_ENQUEUE[name]}"
    return ""


def unknown_job_option(name: str) -> str:
    """Return the error message for a keyword that using() does not accept."""
    default_hint = "The options are priority, queue_name, run_after, backend, max_attempts, timeout and expires."
    return f"using() has no option {short_repr(name)}. {JOB_OPTIONS.get(name, default_hint)}"
