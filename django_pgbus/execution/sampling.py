"""
Find out where the long jobs of this process are, from the heartbeat's thread.

Only the file, line and function of a frame are read. A job's thread goes on meanwhile, so a sample may be incomplete.
"""

from __future__ import annotations

import asyncio
import os
import sys
import sysconfig
import threading
import time
from collections.abc import Iterable, Mapping
from types import CoroutineType, FrameType
from typing import Any, Final

from django_pgbus.execution import awaiting, threads
from django_pgbus.execution.threads import Runner
from django_pgbus.postgres.values import storable
from django_pgbus.queues.message import Delivery
from django_pgbus.queues.stacks import Frame, StoredStack

MAX_INNERMOST_FRAMES: Final = 5
MAX_PROJECT_FRAMES: Final = 5  # kept in addition, because the innermost frames are often those of a library
MAX_NAME_CHARACTERS: Final = 100
# Without the GIL, reading the frames of a running thread can crash the process.
CAN_READ_FRAMES: Final = not sysconfig.get_config_var("Py_GIL_DISABLED")
_AWAITS_THREAD: Final = ("asgiref.sync", "asyncio.threads")  # the modules of sync_to_async() and to_thread()
_WRAPPERS: Final = "django_pgbus.isolation.interception"  # Its frames would push those of a database driver out.

in_children: Final[set[Delivery]] = set()  # the jobs that children of the process pool are running


def sample(jobs: Iterable[Delivery], lease: float) -> dict[Delivery, list[Frame]]:
    """Return the frames of the jobs that have run for a lease period. The list is empty if they cannot be known."""
    began_by = time.monotonic() - lease
    long_jobs = [job for job in jobs if job.started and job.started_at <= began_by and not _is_ending(job)]
    if not (long_jobs and CAN_READ_FRAMES):
        return {job: [] for job in long_jobs}
    innermost = sys._current_frames()
    innermost.pop(threading.get_ident(), None)  # This frame would refer to itself, and keep jobs' variables alive.
    found: dict[Delivery, list[Frame]] = {}
    for job in long_jobs:
        if job in in_children:
            found[job] = []
        elif runner := threads.runner_of(job):
            frames = _of_runner(runner, innermost)
            if frames and threads.runner_of(job) is runner:  # Otherwise the thread may have begun another job.
                found[job] = _selected(frames, package=job.task.partition(".")[0])
    return found


def _is_ending(job: Delivery) -> bool:
    """Return whether to keep the stored frames. After a forced cancellation, new ones would show only the cleanup."""
    return job.ended or (job.interrupt and StoredStack.find(job) is not None)


def _of_runner(runner: Runner, innermost: Mapping[int, FrameType]) -> list[FrameType]:
    """Return the frames of a job's thread or coroutine, outermost first."""
    of_thread = _callers(innermost.get(runner.thread))
    if runner.task is None:
        return of_thread
    awaits = _awaits(runner.task)
    # A task that is running, and may block the event loop, has its frames in the loop's thread.
    running = asyncio.current_task(runner.task.get_loop())
    if running is runner.task:
        return _within(running, of_thread)
    if running is not None and awaiting.main_task_of(running) is runner.task:
        return awaits + _within(running, of_thread)
    if awaits and _module(awaits[-1]) in _AWAITS_THREAD and runner.scope is not None:
        helpers = [thread.ident for thread in runner.scope.threads.copy() if thread.ident != runner.thread]
        if helpers:
            return awaits + _callers(innermost.get(helpers[-1] or 0))
    return awaits


def _callers(frame: FrameType | None) -> list[FrameType]:
    frames = []
    while frame is not None:
        frames.append(frame)
        frame = frame.f_back
    return frames[::-1]


def _awaits(task: asyncio.Task[Any]) -> list[FrameType]:
    """Return the frames of a task's coroutine and of those that it awaits."""
    frames = []
    coroutine: Any = task.get_coro()
    while isinstance(coroutine, CoroutineType) and (frame := coroutine.cr_frame) is not None:
        frames.append(frame)
        coroutine = coroutine.cr_await
    return frames


def _within(task: asyncio.Task[Any], of_thread: list[FrameType]) -> list[FrameType]:
    """Return the frames of the loop's thread that belong to `task`. There are none if the loop was running another."""
    outermost = next(iter(_awaits(task)), None)
    return of_thread[of_thread.index(outermost) :] if outermost in of_thread else []


def _selected(frames: list[FrameType], package: str) -> list[Frame]:
    """Describe the innermost frames and the project's last ones, without those that led to the project's code."""
    frames = [frame for frame in frames if _module(frame) != _WRAPPERS]
    own = [index for index, frame in enumerate(frames) if _is_in_project(frame, package)]
    first = max(len(frames) - MAX_INNERMOST_FRAMES, own[0] if own else 0)
    return [
        Frame(
            file=_shortened(_relative(frames[index].f_code.co_filename)),
            line=frames[index].f_lineno or 0,
            function=_shortened(frames[index].f_code.co_name),
            in_project=index in own,
        )
        for index in sorted({*own[-MAX_PROJECT_FRAMES:], *range(first, len(frames))})
    ]


def _is_in_project(frame: FrameType, package: str) -> bool:
    """`package` holds the job's task. It counts as the project even if it is installed like a library."""
    top_level = _module(frame).partition(".")[0]
    if top_level == "django_pgbus":
        return False
    is_library = top_level in sys.stdlib_module_names or f"-packages{os.sep}" in frame.f_code.co_filename
    return top_level == package or not is_library


def _module(frame: FrameType) -> str:
    name = frame.f_globals.get("__name__")
    return name if isinstance(name, str) else ""


def _relative(file: str) -> str:
    """Return a file's path below the nearest entry of `sys.path`."""
    return min((file.removeprefix(f"{root}{os.sep}") for root in sys.path if root), key=len, default=file)


def _shortened(name: str) -> str:
    text = storable(name[-MAX_NAME_CHARACTERS - 1 :])
    return text if len(text) <= MAX_NAME_CHARACTERS else f"...{text[3 - MAX_NAME_CHARACTERS :]}"
