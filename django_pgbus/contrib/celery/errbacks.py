"""
Postpone the errbacks that Celery calls directly, instead of sending them, until a task's end is committed.

The result backend calls them while it stores a failure. Inside that transaction, an errback could not handle a database
error or commit its own work, and it would run again whenever the transaction is repeated. The errbacks of a task with
`acks_late` also get backups, which survive a kill (`backups.py`).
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
        self._app, self._canvas, self._payload = request.app, canvas, payload
        self._time_limit = request.time_limits[0] or request.task.time_limit
        self._backups: dict[partial[Any], int] = {}
        self.must_finish = bool(request.task.acks_late)
        self.names: set[str] = set()
        self.calls: list[partial[Any]] = []

    @contextmanager
    def postponed(self) -> Iterator[None]:
        """Collect the block's calls of errbacks."""
        self.names = set(_names_in(self._canvas, is_errback=False))
        for name in self.names & self._app.tasks.keys():
            _watch(self._app.tasks[name])
        token = _collecting.set(self)
        try:
            yield
        finally:
            _collecting.reset(token)

    def back_up(self, queue: str) -> None:
        """Store a backup of each postponed call, if it must finish."""
        if self.must_finish:
            self._backups = {call: backups.store(call, self._payload, queue, self._time_limit) for call in self.calls}

    def call(self) -> None:
        """Call the postponed errbacks."""
        if not self.calls:
            return
        with backups.held_back(list(self._backups.values())):
            while self.calls:
                call_logged(errback := self.calls.pop(0))
                if errback in self._backups:
                    backups.delete(self._backups[errback])


def call_logged(errback: partial[Any]) -> None:
    """Call an errback. An error is logged, as Celery does since 5.7."""
    try:
        errback()
    except Exception:
        base.logger.exception("Errback %r raised an exception", getattr(errback.func, "name", None))


def _names_in(part: Any, *, is_errback: bool) -> Iterator[str]:
    if isinstance(part, dict):
        if is_errback and isinstance(part.get("task"), str):
            yield part["task"]
        for key, value in part.items():
            yield from _names_in(value, is_errback=is_errback or key in {"errbacks", "link_error"})
    elif isinstance(part, list | tuple):
        for value in part:
            yield from _names_in(value, is_errback=is_errback)


@cache
def _watch(task: Any) -> None:
    def around(called: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        errbacks = _collecting.get()
        if errbacks is None or called.name not in errbacks.names or not called.request.called_directly:
            return function(*args, **kwargs)
        return errbacks.calls.append(partial(called, *args, **kwargs))

    wrap_function(task, around)


def wrap_function(task: Any, around: Callable[..., Any]) -> None:
    """Pass each call of a task's function to `around`, with the task, the function and the arguments."""
    if not hasattr(trace, "task_has_custom"):
        raise unsupported(f"celery.app.trace lacks task_has_custom(), so {task.name} was not run")
    if trace.task_has_custom(task, "__call__"):  # The tracer then calls that instead of run().
        method = type(task).__call__
        type(task).__call__ = wraps(method)(
            lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)
        )
    else:
        function = task.run
        task.run = wraps(function)(lambda *args, **kwargs: around(task, function, *args, **kwargs))
