"""
Ending sync runs that outlive their timeout or are superseded: an exception raised in their thread.

Python delivers it at the next bytecode of that thread, so a long C call is not interrupted; past the hard limit
the process has to go (semantics 8.5). The hard limits are also published, because a C call that holds the GIL stops
the thread that enforces them.
"""

from __future__ import annotations

import contextlib
import ctypes
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final, Protocol

from django_pgbus.exceptions import TaskSuperseded, TaskTimeout
from django_pgbus.tasks.execution import scope

HARD_MARGIN: Final = 10.0  # seconds between the soft limit and the end of the process
EXIT_TIME: Final = 10.0  # seconds that a process has to exit by itself after it has found a stuck run


class Held(Protocol):
    """What is held by a lease: a delivery, or a range of a stream."""

    superseded: bool


class Limits(Protocol):
    """Where the supervisor reads the hard limits; see `worker/ipc/vitals.py`."""

    def publish(self, key: object, held: object, due_at: float) -> None:
        """Write the hard limit of a run that begins in this thread."""

    def postpone(self, key: object, due_at: float) -> None:
        """Move a hard limit."""

    def withdraw(self, key: object) -> None:
        """Remove a hard limit."""


@dataclass(slots=True)
class _Timed:
    held: Held
    deadline: float
    hard_limit: float
    reprieved: bool = False
    stuck: bool = False


@dataclass(slots=True)
class _Armed(_Timed):
    raised: bool = False
    started: scope.Scope | None = field(default_factory=scope.current)  # its programs and statements


class Watch:
    """
    Which threads may be interrupted, and when; raises only between `arm` and `disarm`.

    Coroutines are cancelled by their own loop. Here they are only `awaited`: one that swallows it, or a loop that is
    blocked, is as stuck as a thread that does not stop.
    """

    def __init__(self, limits: Limits | None = None) -> None:
        self._limits = limits
        self._lock = threading.Lock()
        self._armed: dict[int, _Armed] = {}
        self._awaited: dict[Held, _Timed] = {}

    def arm(self, held: Held, timeout: float | None = None) -> None:
        """Let this thread be interrupted: after `timeout` seconds, or when what it works on is superseded."""
        deadline = time.monotonic() + timeout if timeout is not None else float("inf")
        me, hard_limit = threading.get_ident(), deadline + HARD_MARGIN
        with self._lock:
            if timeout is not None and self._limits is not None:
                self._limits.publish(me, held, hard_limit)
            self._armed[me] = _Armed(held, deadline, hard_limit)

    def disarm(self) -> None:
        """Let this thread alone again; one raised at the last moment may still come out of this call."""
        me = threading.get_ident()
        pending: BaseException | None = None
        while me in self._armed:
            try:
                with self._lock:
                    if self._limits is not None:
                        self._limits.withdraw(me)
                    self._armed.pop(me, None)
            except (TaskTimeout, TaskSuperseded) as error:
                pending = error
        _raise_in(me, None)
        scope.finish()
        if pending is not None:
            raise pending

    @contextlib.contextmanager
    def awaiting(self, held: Held, timeout: float | None, armed: Callable[[], None]) -> Iterator[None]:
        """Count a block in which nothing is raised as stuck past its hard limit; `armed` is told of that limit."""
        if timeout is None:
            yield
            return
        deadline = time.monotonic() + timeout
        with self._lock:
            if self._limits is not None:
                self._limits.publish(held, held, deadline + HARD_MARGIN)
            self._awaited[held] = _Timed(held, deadline, deadline + HARD_MARGIN)
        try:
            armed()
            yield
        finally:
            with self._lock:
                if self._limits is not None:
                    self._limits.withdraw(held)
                self._awaited.pop(held, None)

    def reprieve(self, now: float) -> None:
        """Give each overdue run its full margin from now, once: the process stood still, so no run could react."""
        with self._lock:
            for key, run in self._timed():
                if run.deadline <= now and not (run.reprieved or run.stuck):
                    run.reprieved, run.hard_limit = True, now + HARD_MARGIN
                    self._postpone(key, run.hard_limit)

    def interrupt(self, now: float) -> list[Held]:
        """Raise in the threads whose time has come, and return what is past its hard limit."""
        with self._lock:
            stuck = []
            for key, run in self._timed():
                if run.hard_limit <= now:
                    stuck.append(run.held)
                    if not run.stuck:
                        run.stuck = True
                        self._postpone(key, now + EXIT_TIME)
            for thread, armed in self._armed.items():
                if armed.stuck:
                    continue
                if not armed.raised and armed.deadline <= now:
                    armed.raised = True
                    _raise_in(thread, TaskTimeout)
                elif not armed.raised and armed.held.superseded:
                    armed.raised = True
                    _raise_in(thread, TaskSuperseded)
                if armed.raised and armed.started is not None:
                    armed.started.stop()  # After raising: a job whose program is killed must not go on as if it had ended.
        return stuck

    def next_deadline(self) -> float:
        """Return the monotonic time at which `interrupt` has something to do."""
        with self._lock:
            soft = (a.hard_limit if a.raised else a.deadline for a in self._armed.values())
            return min([*soft, *(run.hard_limit for run in self._awaited.values())], default=float("inf"))

    def _timed(self) -> list[tuple[object, _Timed]]:
        return [*self._armed.items(), *self._awaited.items()]

    def _postpone(self, key: object, due_at: float) -> None:
        if self._limits is not None:
            self._limits.postpone(key, due_at)


def _raise_in(thread: int, exception: type[BaseException] | None) -> None:
    ctypes.pythonapi.PyThreadState_SetAsyncExc(
        ctypes.c_ulong(thread), ctypes.py_object(exception) if exception else None
    )
