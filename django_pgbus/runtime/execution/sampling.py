"""
Find out where the long jobs of this process are, so that an operator can see on which line a job hangs.

At each heartbeat, the `Sampler` reads the stacks of the jobs that have run for a lease period. A sync job's stack is that of
its thread. A coroutine's is its chain of awaits, followed by the stack of the thread that is working for it, if any. Stacks
list the outermost frame first. The job goes on meanwhile, so a sample may be incomplete.

A frame must be dropped with care. Whoever drops the last reference to it runs the finalizers of its variables, and these
can block, as when a cursor is closed on a busy connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import sys
import sysconfig
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from itertools import dropwhile
from types import CodeType, CoroutineType, FrameType
from typing import Any, Final, NamedTuple

from django_pgbus import signals
from django_pgbus.runtime.execution import awaiting, threads
from django_pgbus.runtime.execution.threads import Runner
from django_pgbus.storage.postgres.values import storable
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.queues.stacks import Frame, StoredStack

# How much of a stack is stored.
MAX_INNERMOST_FRAMES: Final = 5
MAX_PROJECT_FRAMES: Final = 5  # kept in addition, because the innermost frames are often those of a library
MAX_NAME_CHARACTERS: Final = 100  # of a file's path or a function's name
# Without the GIL, reading the frames of a running thread can crash the process.
CAN_READ_FRAMES: Final = not sysconfig.get_config_var("Py_GIL_DISABLED")
# A coroutine whose innermost await is in one of these modules waits for sync_to_async() or asyncio.to_thread().
_MODULES_THAT_AWAIT_THREADS: Final = ("asgiref.sync", "asyncio.threads")
# The module named here wraps psycopg's methods. Only a few frames are stored, and its own would displace the driver's.
_WRAPPERS_MODULE: Final = "django_pgbus.runtime.isolation.interception"

# The jobs that children of the process pool are running. This process cannot read their stacks.
jobs_in_children: Final[set[Delivery]] = set()


class _FrameCopy(NamedTuple):
    """Unlike the frame itself, this keeps no variable alive."""

    frame_id: int  # to recognize the same frame in a coroutine's awaits and in a thread's stack
    code: CodeType
    line: int  # 0 if unknown
    module: str  # empty if unknown, as for code that exec() runs

    @classmethod
    def of(cls, frame: FrameType) -> _FrameCopy:
        module = frame.f_globals.get("__name__")
        return cls(
            frame_id=id(frame),
            code=frame.f_code,
            line=frame.f_lineno or 0,
            module=module if isinstance(module, str) else "",
        )


class Sampler:
    """
    Takes each sample in a thread of its own.

    Dropping a frame can block. That must delay only the next sample, never a heartbeat.
    """

    def __init__(self, lease: float) -> None:
        self._lease_seconds = lease
        self._thread: threading.Thread | None = None
        self._latest_sample: dict[Delivery, list[Frame]] = {}

    def sample(self, jobs: Iterable[Delivery]) -> dict[Delivery, list[Frame]]:
        """
        Return the latest frames of the jobs that have run for a lease period.

        An empty list means that the job's place is unknown. A job is left out if there is nothing new to store for it.
        """
        one_lease_ago = time.monotonic() - self._lease_seconds
        # `started` is False for a job that still waits for a thread. A job that is ending keeps its stored frames.
        long_jobs = [job for job in jobs if job.started and job.started_at <= one_lease_ago and not _is_ending(job)]
        if not long_jobs or not CAN_READ_FRAMES:
            self._latest_sample = {}
            return {job: [] for job in long_jobs}

        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._run, args=(long_jobs,), name="pgbus-sampler", daemon=True)
            self._thread.start()
            # The heartbeat can spare only a small part of the lease. A slower sample is left for a later heartbeat.
            self._thread.join(timeout=self._lease_seconds / 20)

        latest_sample = self._latest_sample  # Read it once, because the sampler's thread may replace it.
        return {job: latest_sample[job] for job in long_jobs if job in latest_sample}

    def _run(self, jobs: list[Delivery]) -> None:
        try:
            self._latest_sample = _take_sample(jobs)
        except Exception as error:
            signals.report_error("recording of the stacks of long jobs", error)


def _take_sample(jobs: list[Delivery]) -> dict[Delivery, list[Frame]]:
    """Return the frames to store for each job that is still running. A job in the process pool gets an empty list."""
    sample: dict[Delivery, list[Frame]] = {job: [] for job in jobs if job in jobs_in_children}

    runners: dict[Delivery, Runner] = {}
    thread_ids: set[int] = set()
    for job in jobs:
        if job in sample:  # It runs in a child of the process pool, whose stacks this process cannot read.
            continue
        runner = threads.runner_of(job)
        if runner is not None:
            runners[job] = runner
            thread_ids.update([runner.thread_id, *_helper_thread_ids(runner)])

    stacks_by_thread = _stacks_by_thread(thread_ids)
    for job, runner in runners.items():
        stack = _stack_of_runner(runner, stacks_by_thread)
        # If the job has ended meanwhile, the stack may be that of the thread's next job.
        if stack and threads.runner_of(job) is runner:
            task_package, _, _ = job.task.partition(".")
            sample[job] = _frames_to_store(stack, task_package)
    return sample


@contextlib.contextmanager
def _collector_paused() -> Iterator[None]:
    """
    Keep Python 3.11 from collecting garbage. Use this wherever another thread's frame is fetched.

    That version can collect while it creates a frame's object. If a finalizer then lets the other thread run, the process
    can deadlock or read freed memory. Drop no frame inside the block, because the finalizers of its variables can block.
    """
    must_pause = sys.version_info < (3, 12) and gc.isenabled()
    if must_pause:
        gc.disable()
    try:
        yield
    finally:
        if must_pause:
            gc.enable()


def _stacks_by_thread(thread_ids: set[int]) -> dict[int, list[_FrameCopy]]:
    with _collector_paused():
        innermost_frames = sys._current_frames()

    # A frame keeps its variables alive. So drop the frames of other threads at once, and the rest as they are copied.
    innermost_frames = {thread_id: frame for thread_id, frame in innermost_frames.items() if thread_id in thread_ids}
    return {thread_id: _stack_down_to(innermost_frames.pop(thread_id)) for thread_id in list(innermost_frames)}


def _helper_thread_ids(runner: Runner) -> list[int]:
    """Return the ids of the threads that work for a job's coroutine, in the order in which they began to."""
    if runner.scope is None:  # Only the runner of a coroutine has a scope.
        return []
    return [thread.ident for thread in runner.scope.threads.copy() if thread.ident and thread.ident != runner.thread_id]


def _is_ending(job: Delivery) -> bool:
    """Return whether the job's run is over or being stopped, so that its stored frames must not be replaced."""
    if job.ended:
        return True

    # After a forced cancellation, new frames would show only the cleanup, and not where the job was hanging. So
    # keep the stored frames, if there are any. If there are none, the cleanup's are better than nothing.
    return job.interrupt and StoredStack.find(job) is not None


def _stack_of_runner(runner: Runner, stacks_by_thread: Mapping[int, list[_FrameCopy]]) -> list[_FrameCopy]:
    thread_stack = stacks_by_thread.get(runner.thread_id, [])
    if runner.task is None:  # A sync job has no asyncio task, and so no awaits.
        return thread_stack

    awaits = _stack_of_coroutine(runner.task)

    # A task that is running, and may be blocking the event loop, has its frames in the loop's thread. That can be the
    # job's own task, or a subtask, for example one of `gather()`.
    running_task = asyncio.current_task(runner.task.get_loop())
    if running_task is runner.task:
        return _stack_inside_task(running_task, thread_stack)
    if running_task is not None and awaiting.main_task_of(running_task) is runner.task:
        return awaits + _stack_inside_task(running_task, thread_stack)

    # If the job waits for a call in a thread, show where that is. With several such threads, take the newest.
    if awaits and awaits[-1].module in _MODULES_THAT_AWAIT_THREADS:
        helper_ids = _helper_thread_ids(runner)
        if helper_ids:
            return awaits + stacks_by_thread.get(helper_ids[-1], [])
    return awaits


def _stack_down_to(frame: FrameType | None) -> list[_FrameCopy]:
    frames = []  # This keeps every frame until the garbage collector is running again.
    with _collector_paused():
        while frame is not None:
            frames.append(frame)
            frame = frame.f_back

    stack = [_FrameCopy.of(frame) for frame in reversed(frames)]
    return [frame_copy for frame_copy in stack if frame_copy.module != _WRAPPERS_MODULE]


def _stack_of_coroutine(task: asyncio.Task[Any]) -> list[_FrameCopy]:
    """Follow the chain of awaits from the task's coroutine. It ends at `gather()` or an async generator."""
    frames = []  # This keeps every frame until the garbage collector is running again.
    coroutine: Any = task.get_coro()
    with _collector_paused():
        # The chain ends at something other than a coroutine, such as a future, or at a coroutine that has finished.
        while isinstance(coroutine, CoroutineType):
            frame = coroutine.cr_frame
            if frame is None:
                break
            frames.append(frame)
            coroutine = coroutine.cr_await

    return [_FrameCopy.of(frame) for frame in frames]


def _stack_inside_task(task: asyncio.Task[Any], loop_thread_stack: list[_FrameCopy]) -> list[_FrameCopy]:
    """
    Return the part of the event loop thread's stack that begins at the coroutine of `task`.

    It is empty if the loop was running another task when its thread was sampled.
    """
    coroutine_stack = _stack_of_coroutine(task)
    if not coroutine_stack:  # The task has ended meanwhile.
        return []

    first_frame_id = coroutine_stack[0].frame_id
    return list(dropwhile(lambda frame: frame.frame_id != first_frame_id, loop_thread_stack))


def _frames_to_store(stack: list[_FrameCopy], task_package: str) -> list[Frame]:
    """Keep the innermost frames, and the last frames in the project's own code."""
    project_indexes = [index for index, frame in enumerate(stack) if _is_in_project(frame, task_package)]

    # The frames before the project's first one are the worker's own, so they never count among the innermost.
    first_project_index = project_indexes[0] if project_indexes else 0
    first_innermost_index = max(len(stack) - MAX_INNERMOST_FRAMES, first_project_index)
    kept_indexes = {*project_indexes[-MAX_PROJECT_FRAMES:], *range(first_innermost_index, len(stack))}

    return [
        Frame(
            file=_shortened(_relative_path(stack[index].code.co_filename)),
            line=stack[index].line,
            function=_shortened(stack[index].code.co_name),
            in_project=index in project_indexes,
        )
        for index in sorted(kept_indexes)
    ]


def _is_in_project(frame: _FrameCopy, task_package: str) -> bool:
    """Libraries and django-pgbus are not the project's own code."""
    package, _, _ = frame.module.partition(".")
    if package == "django_pgbus":
        return False
    if package == task_package:  # The package of the job's task counts even if it is installed like a library.
        return True

    is_installed = f"-packages{os.sep}" in frame.code.co_filename  # in site-packages or dist-packages
    return not is_installed and package not in sys.stdlib_module_names


def _relative_path(file: str) -> str:
    """Return a file's path below the nearest entry of `sys.path`, such as "shop/tasks.py"."""
    relative_paths = (file.removeprefix(f"{root}{os.sep}") for root in sys.path if root)
    return min(relative_paths, key=len, default=file)


def _shortened(name: str) -> str:
    """Return `name` as text that PostgreSQL can store. If it is too long, "..." replaces its start."""
    # Keep one character more than fits, to tell below whether anything was cut off.
    text = storable(name[-(MAX_NAME_CHARACTERS + 1) :])
    if len(text) <= MAX_NAME_CHARACTERS:
        return text

    kept_characters = MAX_NAME_CHARACTERS - len("...")
    return f"...{text[-kept_characters:]}"
