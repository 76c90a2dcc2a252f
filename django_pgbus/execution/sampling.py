"""
Find out where the long jobs of this process are.

Only the file, line and function of a frame are read. A job's thread goes on meanwhile, so a sample may be incomplete.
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


class _Call(NamedTuple):
    """A copy of what a frame says about its place. Unlike the frame, it keeps no variable alive."""

    frame_id: int
    code: CodeType
    line: int
    module: str

    @classmethod
    def of(cls, frame: FrameType) -> _Call:
        name = frame.f_globals.get("__name__")
        return cls(id(frame), frame.f_code, frame.f_lineno or 0, name if isinstance(name, str) else "")


class Sampler:
    """
    Takes each sample in a thread of its own.

    Whoever drops the last reference to a frame runs the finalizers of its variables, and these can block, as when a
    cursor is closed on a busy connection. That must delay only the next sample, never a heartbeat.
    """

    def __init__(self, lease: float) -> None:
        self._lease = lease
        self._thread: threading.Thread | None = None
        self._found: dict[Delivery, list[Frame]] = {}

    def sample(self, jobs: Iterable[Delivery]) -> dict[Delivery, list[Frame]]:
        """Return the latest frames of the jobs that have run for a lease period. An empty list is an unknown place."""
        began_by = time.monotonic() - self._lease
        long_jobs = [job for job in jobs if job.started and job.started_at <= began_by and not _is_ending(job)]
        if not (long_jobs and CAN_READ_FRAMES):
            self._found = {}
            return {job: [] for job in long_jobs}
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._run, args=(long_jobs,), name="pgbus-sampler", daemon=True)
            self._thread.start()
            self._thread.join(self._lease / 20)  # The next call returns a sample that takes longer.
        found = self._found
        return {job: found[job] for job in long_jobs if job in found}

    def _run(self, jobs: list[Delivery]) -> None:
        try:
            self._found = _find(jobs)
        except Exception as error:
            signals.report_error("recording of the stacks of long jobs", error)


def _find(jobs: list[Delivery]) -> dict[Delivery, list[Frame]]:
    found: dict[Delivery, list[Frame]] = {job: [] for job in jobs if job in in_children}
    runners = {job: runner for job in jobs if job not in found and (runner := threads.runner_of(job))}
    by_thread = _calls_by_thread({ident for runner in runners.values() for ident in (runner.thread, *_helpers(runner))})
    for job, runner in runners.items():
        calls = _of_runner(runner, by_thread)
        if calls and threads.runner_of(job) is runner:  # Otherwise the thread may have begun another job.
            found[job] = _selected(calls, package=job.task.partition(".")[0])
    return found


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


def _calls_by_thread(wanted: set[int]) -> dict[int, list[_Call]]:
    """Return the calls of these threads, outermost first. A thread's frames are dropped once they have been copied."""
    with _collector_paused():
        innermost = sys._current_frames()
    innermost = {ident: frame for ident, frame in innermost.items() if ident in wanted}
    return {ident: _callers(innermost.pop(ident)) for ident in list(innermost)}


def _helpers(runner: Runner) -> list[int]:
    """Return the threads that work for a job's coroutine."""
    of_scope = runner.scope.threads.copy() if runner.scope is not None else ()
    return [thread.ident for thread in of_scope if thread.ident and thread.ident != runner.thread]


def _is_ending(job: Delivery) -> bool:
    """Return whether to keep the stored frames. After a forced cancellation, new ones would show only the cleanup."""
    return job.ended or (job.interrupt and StoredStack.find(job) is not None)


def _of_runner(runner: Runner, by_thread: Mapping[int, list[_Call]]) -> list[_Call]:
    """Return the calls of a job's thread or coroutine, outermost first."""
    of_thread = by_thread.get(runner.thread, [])
    if runner.task is None:
        return of_thread
    awaits = _awaits(runner.task)
    # A task that is running, and may block the event loop, has its frames in the loop's thread.
    running = asyncio.current_task(runner.task.get_loop())
    if running is runner.task:
        return _within(running, of_thread)
    if running is not None and awaiting.main_task_of(running) is runner.task:
        return awaits + _within(running, of_thread)
    if awaits and awaits[-1].module in _AWAITS_THREAD and (helpers := _helpers(runner)):
        return awaits + by_thread.get(helpers[-1], [])
    return awaits


def _callers(frame: FrameType | None) -> list[_Call]:
    frames = []
    with _collector_paused():
        while frame is not None:
            frames.append(frame)
            frame = frame.f_back

    calls = [_Call.of(frame) for frame in reversed(frames)]
    return [call for call in calls if call.module != _WRAPPERS]


def _awaits(task: asyncio.Task[Any]) -> list[_Call]:
    """Return the calls of a task's coroutine and of those that it awaits."""
    frames = []
    coroutine: Any = task.get_coro()
    with _collector_paused():
        while isinstance(coroutine, CoroutineType) and (frame := coroutine.cr_frame) is not None:
            frames.append(frame)
            coroutine = coroutine.cr_await
    return [_Call.of(frame) for frame in frames]


def _within(task: asyncio.Task[Any], of_thread: list[_Call]) -> list[_Call]:
    """Return the calls of the loop's thread that belong to `task`. There are none if the loop was running another."""
    outermost = [call.frame_id for call in _awaits(task)[:1]]
    return list(dropwhile(lambda call: call.frame_id not in outermost, of_thread))


def _selected(calls: list[_Call], package: str) -> list[Frame]:
    """Describe the innermost calls and the project's last ones, without those that led to the project's code."""
    own = [index for index, call in enumerate(calls) if _is_in_project(call, package)]
    first = max(len(calls) - MAX_INNERMOST_FRAMES, own[0] if own else 0)
    return [
        Frame(
            file=_shortened(_relative(calls[index].code.co_filename)),
            line=calls[index].line,
            function=_shortened(calls[index].code.co_name),
            in_project=index in own,
        )
        for index in sorted({*own[-MAX_PROJECT_FRAMES:], *range(first, len(calls))})
    ]


def _is_in_project(call: _Call, package: str) -> bool:
    """`package` holds the job's task. It counts as the project even if it is installed like a library."""
    top_level = call.module.partition(".")[0]
    if top_level == "django_pgbus":
        return False
    is_library = top_level in sys.stdlib_module_names or f"-packages{os.sep}" in call.code.co_filename
    return top_level == package or not is_library


def _relative(file: str) -> str:
    """Return a file's path below the nearest entry of `sys.path`."""
    return min((file.removeprefix(f"{root}{os.sep}") for root in sys.path if root), key=len, default=file)


def _shortened(name: str) -> str:
    text = storable(name[-MAX_NAME_CHARACTERS - 1 :])
    return text if len(text) <= MAX_NAME_CHARACTERS else f"...{text[3 - MAX_NAME_CHARACTERS :]}"
