"""Validate the callback tasks of a batch."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from django_pgbus.tasks.batching.finish import Callback
from django_pgbus.tasks.compat import InvalidTask, Task
from django_pgbus.tasks.enqueueing.calls import call_error
from django_pgbus.tasks.job_options import to_store
from django_pgbus.tasks.lookup import checked_path
from django_pgbus.tasks.policy import checked_queue
from django_pgbus.tasks.task import PgbusTask


def checked_callback(event: str, task: Any) -> Callback:
    """Validate a callback task and return its stored form. `event` is the argument's name, such as "on_success"."""
    if not isinstance(task, PgbusTask):
        kind = "a task of another backend" if isinstance(task, Task) else f"a {type(task).__name__}"
        raise InvalidTask(f"{event} must be a task that uses PgbusBackend, as in {event}=report, got {kind}.")
    backend = task.get_backend()
    if not issubclass(backend.task_class, PgbusTask):
        raise InvalidTask(
            f"{event}: {task.module_path} uses another backend, but callbacks must use PgbusBackend. "
            "Set the task's `backend` option to an alias of PgbusBackend, in tests too."
        )
    _check_signature(event, task)
    if task.unique is not None or task.limit is not None:
        raise InvalidTask(
            f"{event}: {task.module_path} is unique or limited, so it could be rejected when the batch ends. "
            "Use a plain task that enqueues it."
        )
    if task.rate is not None:
        raise InvalidTask(
            f"{event}: {task.module_path} has a rate limit, which a callback cannot have. Use a plain task that enqueues it."
        )
    run_after: Any = task.run_after  # Django annotates it as a datetime, but a timedelta is allowed too.
    if not (run_after is None or isinstance(run_after, timedelta)):
        raise InvalidTask(f"{event}: run_after must be a timedelta, counted from the end of the batch, got a datetime.")
    checked_queue(task.queue_name)
    return Callback(
        task=checked_path(task),
        queue=task.queue_name,
        priority=int(task.priority),
        backend=task.backend,
        due_in=run_after.total_seconds() if run_after else 0.0,
        options=to_store(task, run_after),
    )


def _check_signature(event: str, task: PgbusTask) -> None:
    """Raise InvalidTask now, rather than when the batch ends, if the callback cannot take one argument."""
    if error := call_error(task.func, 2 if task.takes_context else 1):
        raise InvalidTask(
            f"{event}: {task.module_path} cannot be called with one dict ({error}). Write it as "
            f"def {task.func.__name__}({'context, ' if task.takes_context else ''}batch)."
        )
