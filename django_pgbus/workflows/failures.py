"""
Decide whether a workflow's code may have seen the error of a step.

An error is stored before the next step begins, because that step may belong to an `except` branch, which every replay
must take too. The exception is an error that has ended its asyncio task or its call in a thread pool, and that the
caller cannot have read. That error will probably fail the attempt, and the retry must call the step's function again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from django_pgbus.runtime.execution import threads

# How long an error that is still in another thread's pool call gets to leave it. After that, it counts as caught there.
PROPAGATION_SECONDS: Final = 0.1

# When an outcome reached the workflow's code: the time at which the last step finished, and the errors raised since.
Turn = tuple[float, int]


@dataclass(eq=False, slots=True, repr=False)
class Failure:
    """The error or cancellation of a step, which is not stored yet."""

    store: Callable[[], object]
    task: asyncio.Task[Any] | None = None  # the task that awaited the step, if it was async
    pool_call: threads.PoolCall | None = field(default_factory=threads.current_pool_call)

    def may_be_seen(self) -> bool:
        """Return whether the calling code may know of the error. For a sync step's error, this can block briefly."""
        if self.task is not None:
            # asyncio sets this flag while a task's error is unread. exception() would itself mark the error as read.
            return not getattr(self.task, "_log_traceback", False)
        if self.pool_call is None or self.pool_call is threads.current_pool_call():
            return True
        return not self.pool_call.hides_error(PROPAGATION_SECONDS)


def already_stored() -> None:
    """Stand in as the `store` of an error that needs no storing. Catching it still moves past its siblings' errors."""


def seen_among(failures: Sequence[Failure]) -> list[Failure]:
    """
    Return the failures that the calling code has moved past.

    Code that catches the first error of several tasks or pool calls moves past the others too, without reading them.
    """
    seen = [failure for failure in failures if failure.may_be_seen()]
    catching_callers = {caller for failure in seen for caller in _callers_reached(failure.pool_call)}
    has_read_failed_task = any(_has_failed(failure.task) for failure in seen)

    def is_sibling_of_seen(failure: Failure) -> bool:
        # asyncio does not say which tasks were awaited together, so all tasks count as siblings.
        if failure.task is not None and has_read_failed_task:
            return True
        # A pool call is a sibling if a caller that got a seen error has submitted it, or if its own error rose to one.
        if failure.pool_call is not None and failure.pool_call.parent in catching_callers:
            return True
        return not catching_callers.isdisjoint(_callers_reached(failure.pool_call))

    return [failure for failure in failures if failure in seen or is_sibling_of_seen(failure)]


def _has_failed(task: asyncio.Task[Any] | None) -> bool:
    """Call this only for a task whose error has been read, if it has one, because exception() marks it as read."""
    return task is not None and task.done() and not task.cancelled() and task.exception() is not None


def _callers_reached(call: threads.PoolCall | None) -> Iterator[threads.PoolCall | None]:
    """Yield the callers to which an error has risen through nested pool calls. None stands for the job's own thread."""
    while call is not None and call.has_raised:
        call = call.parent
        yield call
