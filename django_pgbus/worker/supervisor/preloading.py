"""
Fork the worker processes from a template of the supervisor, so that they share the imported project (`--preload`).

The template's child forks once more and exits, and the supervisor adopts the orphan. A worker process is thus the
supervisor's own child, as a spawned one is: its signals, its exit code and its life do not depend on the template.

Where a fork would be unsafe, or once the template is lost, the supervisor spawns its processes. That costs only memory.
"""

from __future__ import annotations

import contextlib
import errno
import io
import multiprocessing
import os
import pickle
import signal
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterator
from importlib import import_module
from multiprocessing.connection import Connection
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.worker import forking, reports, stages, under_test
from django_pgbus.worker.config import WorkerPlan
from django_pgbus.worker.console import flush_before_exit
from django_pgbus.worker.pools.template import TemplateProcess
from django_pgbus.worker.shared_memory import SharedArray
from django_pgbus.worker.shutdown import STOP_SIGNALS, shutdown_requests
from django_pgbus.worker.supervisor import process_group

ANSWER_SECONDS: Final = (
    5.0  # The supervisor's main loop waits for each fork, so this is shorter than in the process pool.
)
MAX_DESCRIPTORS: Final = 64  # among the arguments of a worker process


class Adopted:
    """A forked worker process, with the attributes of `multiprocessing.Process` that the supervisor uses."""

    def __init__(self, pid: int, channel: Connection) -> None:
        self.pid, self._channel = pid, channel
        self.sentinel = channel.fileno()
        self._code: int | None = None

    @property
    def exitcode(self) -> int | None:
        """Return the exit code, which is negative for a signal, or None if the process is running."""
        if self._code is None:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            self._code = os.waitstatus_to_exitcode(status) if pid else None
        return self._code

    def close(self) -> None:
        """Release the handle. A process that is still running takes this for the end of its supervisor."""
        self._channel.close()


class Preloader:
    """The supervisor's handle on its template. Create it before the supervisor starts threads or handles signals."""

    def __init__(self) -> None:
        self._template = TemplateProcess(_run_forked, answer_seconds=ANSWER_SECONDS, orphans=True)
        self._is_abandoned = False
        if peers := self._template.inherited.addresses:
            self._abandon(f"the project connected to {', '.join(peers)} on import; connect on first use instead")

    def check(self) -> None:
        """Report a lost template."""
        if not self._is_abandoned and self._template.is_lost:
            self._abandon("the template process has ended; restart the worker to get a new one")

    def start(self, target: Callable[[], None], name: str) -> Adopted | None:
        """Fork a process that calls `target`. Return None if the caller must spawn it instead. Raises OSError."""
        if self._is_abandoned:
            return None
        channel, theirs = multiprocessing.Pipe()
        with contextlib.ExitStack() as unless_started:
            unless_started.enter_context(channel)  # A process that gets no target exits.
            try:
                pid, threads = self._fork(channel, theirs)
            except EOFError:
                raise OSError(errno.EAGAIN, "The forked process ended before it started") from None
            except (ConnectionError, TimeoutError):
                self._abandon("the template process does not answer; restart the worker to get a new one")
                return None
            if lost := ", ".join(self._template.inherited.lost_threads(threads)):
                self._abandon(f"a fork lacks threads that the project started on import ({lost}); start them later")
                return None
            _send(channel, (target, name, os.getpid()))
            unless_started.pop_all()
        return Adopted(pid, channel)

    def close(self) -> None:
        """End the template. The worker processes go on."""
        if not self._is_abandoned:  # Otherwise another process may have the template's pid by now.
            self._is_abandoned = True
            self._template.close()

    def _fork(self, channel: Connection, theirs: Connection) -> tuple[int, Counter[str]]:
        """Return the pid and the thread names of a new process, once this process is its parent."""
        deadline = time.monotonic() + ANSWER_SECONDS
        with theirs:
            first_parent = self._template.start(theirs)
        while first_parent.exitcode is None:
            if self._template.is_lost or time.monotonic() > deadline:
                raise TimeoutError
            time.sleep(0.002)
        if not channel.poll(max(0.0, deadline - time.monotonic())):
            raise TimeoutError
        pid, threads = channel.recv()
        return pid, threads

    def _abandon(self, reason: str) -> None:
        self.close()
        _report(reason)


@contextlib.contextmanager
def preloaded(plan: WorkerPlan) -> Iterator[Preloader | None]:
    """Import the project and yield what forks the worker processes. Yield None if they are to be spawned."""
    with contextlib.ExitStack() as stack:
        preloader = None
        if plan.preload and not under_test.is_test_run():  # A fork would inherit the test's mocks.
            try:
                stack.enter_context(process_group.adopting_orphans())
                import_module("django_pgbus.worker.process")
                stages.preload_project(plan.name, plan.process)
                preloader = stack.enter_context(contextlib.closing(Preloader()))
            except OSError as error:
                _report(f"this system cannot fork them ({error})")
        yield preloader


def _report(reason: str) -> None:
    signals.preload_abandoned.send_robust(Preloader, reason=reason)


def _run_forked(channel: Connection) -> None:
    os.set_inheritable(channel.fileno(), False)
    try:
        channel.send((os.getpid(), forking.thread_names()))
        target, multiprocessing.current_process().name, supervisor = _receive(channel)
    except (EOFError, ConnectionError):
        os._exit(0)
    reports.Adoption.parent = reports.Parent(channel.fileno(), supervisor)
    shutdown_requests.cache_clear()
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    try:
        target()
    finally:
        flush_before_exit()  # The inherited `atexit` hooks do not run, since they may remove what other processes use.


# --- Send pipes and shared memory to a running process ------------------------------------------------------
# For this, `multiprocessing` would start a thread with a listening socket, which may need a writable folder.


def _send(channel: Connection, value: object) -> None:
    descriptors: list[int] = []

    class Pickler(pickle.Pickler):
        def persistent_id(self, part: Any) -> Any:
            if not isinstance(part, Connection | SharedArray):
                return None
            descriptors.append(part.fileno())
            if isinstance(part, SharedArray):
                return "array", part.view.format, len(part)
            return "pipe", part.readable, part.writable

    Pickler(pickled := io.BytesIO()).dump(value)
    with _as_socket(channel) as carrier:
        socket.send_fds(carrier, [b"."], descriptors)
    channel.send_bytes(pickled.getvalue())


def _receive(channel: Connection) -> Any:
    with _as_socket(channel) as carrier:
        descriptors = socket.recv_fds(carrier, 1, MAX_DESCRIPTORS)[1]

    class Unpickler(pickle.Unpickler):
        def persistent_load(self, saved: Any) -> Any:
            (kind, first, second), descriptor = saved, descriptors.pop(0)
            return SharedArray(first, second, descriptor) if kind == "array" else Connection(descriptor, first, second)

    return Unpickler(io.BytesIO(channel.recv_bytes())).load()


def _as_socket(channel: Connection) -> socket.socket:
    carrier = socket.socket(fileno=os.dup(channel.fileno()))
    carrier.settimeout(None)  # The project may have set a default timeout.
    return carrier
