"""
Postpone the errbacks that Celery calls directly, instead of sending them, until a task's end is committed.

An errback is a task that handles the failure of another. The result backend calls it while it stores the failure. Inside
that transaction, an errback could not handle a database error or commit its own work, and it would run again whenever the
transaction is repeated. The errbacks of a task with `acks_late` also get backups: delayed jobs that repeat the calls if
the worker is killed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, partial, wraps
from typing import Any, Final

from celery.app import trace
from celery.backends import base

from django_pgbus.contrib.celery import backups
from django_pgbus.contrib.celery.compatibility import unsupported

_collecting: Final[ContextVar[Errbacks | None]] = ContextVar("pgbus_celery_errbacks", default=None)


class Errbacks:
    """The errbacks of one task's canvas, including those of its later links and of its chord's body."""

    def __init__(self, request: Any, canvas: Any, payload: str) -> None:
        self._app = request.app
        self._canvas = canvas
        self._payload = payload
        hard_limit = request.time_limits[0]
        self._time_limit = hard_limit or request.task.time_limit
        self._backup_ids: dict[partial[Any], int] = {}
        self.need_backups = bool(request.task.acks_late)
        self.names: set[str] = set()
        self.calls: list[partial[Any]] = []

    @contextmanager
    def postponed(self) -> Iterator[None]:
        """Collect the block's calls of errbacks in `calls`, instead of making them."""
        self.names = set(_errback_names(self._canvas, is_errback=False))
        for name in self.names & self._app.tasks.keys():
            _make_postponable(self._app.tasks[name])
        reset_token = _collecting.set(self)
        try:
            yield
        finally:
            _collecting.reset(reset_token)

    def store_backups(self, queue: str) -> None:
        """If the task has `acks_late`, store a backup of each postponed call, in the caller's transaction if it has one."""
        if self.need_backups:
            self._backup_ids = {
                call: backups.store(call, self._payload, queue, self._time_limit) for call in self.calls
            }

    def call(self) -> None:
        """Make the postponed calls, and delete the backup of each as soon as it has ended."""
        if not self.calls:
            return
        with backups.kept_delayed(list(self._backup_ids.values())):
            while self.calls:
                errback = self.calls.pop(0)
                call_logged(errback)
                if errback in self._backup_ids:
                    backups.delete(self._backup_ids[errback])


def call_logged(errback: partial[Any]) -> None:
    """Call an errback. An error is logged, as Celery does since 5.7."""
    try:
        errback()
    except Exception:
        base.logger.exception("Errback %r raised an exception", getattr(errback.func, "name", None))


def _errback_names(part: Any, *, is_errback: bool) -> Iterator[str]:
    """Search a part of a canvas, which is nested dicts and lists. `is_errback` says that it lies within an errback."""
    if isinstance(part, dict):
        if is_errback and isinstance(part.get("task"), str):
            yield part["task"]
        for key, value in part.items():
            yield from _errback_names(value, is_errback=is_errback or key in {"errbacks", "link_error"})
    elif isinstance(part, list | tuple):
        for value in part:
            yield from _errback_names(value, is_errback=is_errback)


@cache  # Each task is wrapped only once.
def _make_postponable(task: Any) -> None:
    def around(called_task: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        errbacks = _collecting.get()
        # `called_directly` tells the backend's call from a run of the same task by the tracer.
        # Test: test_finishing.py::test_an_errback_runs_once_and_outside_the_transaction
        if errbacks is None or called_task.name not in errbacks.names or not called_task.request.called_directly:
            return function(*args, **kwargs)
        # The backend ignores what an errback returns, so None can stand in for it.
        return errbacks.calls.append(partial(called_task, *args, **kwargs))

    wrap_function(task, around)


def wrap_function(task: Any, around: Callable[..., Any]) -> None:
    """
    Pass each call of a task's function to `around`, with the task, the function and the arguments.

    The tracer calls the task's `__call__()` if `task_has_custom()` finds one, and otherwise its `run()`.
    Test: test_changed_internals.py::test_a_tracer_that_bypasses_the_wrapper_continues_a_chain_once
    """
    if not hasattr(trace, "task_has_custom"):
        raise unsupported(f"celery.app.trace lacks task_has_custom(), so {task.name} was not run")
    if trace.task_has_custom(task, "__call__"):
        method = type(task).__call__
        type(task).__call__ = wraps(method)(
            lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)
        )
    else:
        function = task.run
        task.run = wraps(function)(lambda *args, **kwargs: around(task, function, *args, **kwargs))
