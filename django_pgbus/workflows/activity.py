"""
Tell an asyncio task that is working from one that only waits for other tasks.

asyncio has no public API for this. If one of the private names below is missing, the task counts as working where
possible. That only delays a suspension, while the opposite mistake cancels work that a wait may depend on.
"""

from __future__ import annotations

import asyncio
import inspect
from types import FrameType
from typing import Any, Final

_COORDINATING_MODULES: Final = ("asyncio.tasks", "asyncio.taskgroups", "asyncio.locks", "asyncio.queues")


def is_working(task: asyncio.Task[Any]) -> bool:
    """Return whether a task can run, or awaits something other than tasks, such as a timer, a socket or a thread."""
    waiter = getattr(task, "_fut_waiter", None)
    if waiter is None or waiter.done():
        return True
    frames = _frames(task)
    if not frames or _module(frames[-1]) not in _COORDINATING_MODULES or frames[-1].f_code.co_name == "sleep":
        return _is_work(waiter)
    return any(_is_work(future) for frame in frames for future in _watched_futures(frame))


def _is_work(future: Any) -> bool:
    """Return whether a future is pending, and is neither a task nor a wrapper around tasks."""
    if future.done() or isinstance(future, asyncio.Task):
        return False
    if hasattr(future, "_children"):  # It comes from asyncio.gather().
        return any(map(_is_work, future._children))
    for callback, _ in getattr(future, "_callbacks", None) or ():
        if getattr(callback, "__qualname__", "").startswith("shield."):  # sync_to_async() shields its thread's future.
            inner = inspect.getclosurevars(callback).nonlocals.get("inner")
            return inner is None or _is_work(inner)
    return True


def _watched_futures(frame: FrameType) -> list[Any]:
    """Return the futures that were passed to wait(), wait_for() or as_completed(), if this is a frame of one of them."""
    if _module(frame) != "asyncio.tasks":
        return []
    names = frame.f_locals
    # Before Python 3.13, the frames of as_completed() do not refer to its futures.
    several = names.get("fs") or getattr(names.get("self"), "_todo", ())
    return [one for one in (names.get("fut"), *several) if asyncio.isfuture(one)]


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
