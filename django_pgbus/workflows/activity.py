"""
Tell an asyncio task that only waits for other tasks of its workflow from one that may be working.

A workflow's tasks are the main task, which runs the job's function, and those that it starts outside steps.

asyncio has no public API for this. In doubt, and if one of the private names below is missing, a task is working. That
only delays a suspension, while the opposite mistake cancels work that a wait may depend on.
"""

from __future__ import annotations

import asyncio
import inspect
from types import FrameType
from typing import Any

from django_pgbus.runtime.execution.awaiting import main_task_of


def is_working(task: asyncio.Task[Any], main: asyncio.Task[Any] | None) -> bool:
    """Return whether a task can run, or awaits anything but tasks of the workflow whose main task is `main`."""
    awaited_future = getattr(task, "_fut_waiter", None)
    if awaited_future is None or awaited_future.done():
        return True
    frames = _frames(task)
    # At the end of a TaskGroup, of asyncio or of anyio, a task only awaits the group's tasks.
    if frames and frames[-1].f_code.co_qualname.startswith("TaskGroup."):
        return False
    futures = _futures_given_to_wait(frames[-1]) if frames else []
    return any(_is_work(future, main) for future in futures or [awaited_future])


def _futures_given_to_wait(frame: FrameType) -> list[Any]:
    """wait(), and wait_for() on Python 3.11, await a future of their own in place of their arguments `fs` and `fut`."""
    if _module(frame) != "asyncio.tasks":
        return []
    variables = frame.f_locals
    return [argument for argument in (variables.get("fut"), *variables.get("fs", ())) if asyncio.isfuture(argument)]


def blocking_method(task: asyncio.Task[Any]) -> str | None:
    """Return the method of an asyncio lock, event or queue that a task awaits, such as "Event.wait", or None."""
    return next(
        (frame.f_code.co_qualname for frame in _frames(task) if _module(frame) in {"asyncio.locks", "asyncio.queues"}),
        None,
    )


def _is_work(future: Any, main: asyncio.Task[Any] | None) -> bool:
    """Return whether a future is pending, and is neither a task of the workflow nor a wrapper around such tasks."""
    if future.done():
        return False
    if isinstance(future, asyncio.Task):
        return main_task_of(future) is not main
    if hasattr(future, "_children"):  # It comes from asyncio.gather().
        return any(_is_work(child, main) for child in future._children)
    # The future of asyncio.shield() has a callback whose closure holds the shielded future, `inner`.
    for callback, _ in getattr(future, "_callbacks", None) or ():
        if getattr(callback, "__qualname__", "").startswith("shield."):  # sync_to_async() shields its thread's future.
            inner = inspect.getclosurevars(callback).nonlocals.get("inner")
            return inner is None or _is_work(inner, main)
    return True


def _frames(task: asyncio.Task[Any]) -> list[FrameType]:
    """Return the frames of the coroutines that a task is suspended in, outermost first."""
    frames = []
    coroutine: object = task.get_coro()
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        frames.append(frame)
        coroutine = getattr(coroutine, "cr_await", None)
    return frames


def _module(frame: FrameType) -> str | None:
    return frame.f_globals.get("__name__")
