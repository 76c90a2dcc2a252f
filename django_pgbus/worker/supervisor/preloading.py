"""
Fork the worker processes from a template of the supervisor, so that they share the imported project (`--preload`).

The template is a fork of the supervisor, made after the project was imported and before the supervisor started its
threads. It only waits for requests. The supervisor's main loop starts a worker process in three steps:

1. It passes the template one end of a new channel (a socket pair). The template forks an intermediate process.
2. That process forks once more and exits, and the supervisor adopts the orphan. A worker process thus has the supervisor
   as its parent, as a spawned one does: its signals, its exit code and its life do not depend on the template.
3. The new process sends its pid through the channel, and receives the function to run.

The channel then stays open, so that each side notices when the other exits.

Where a fork would be unsafe, or once the template has ended, the supervisor abandons preloading and spawns its processes.
That costs only memory.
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

# The supervisor's main loop waits for each fork, so this is shorter than in the process pool.
FORK_TIMEOUT_SECONDS: Final = 5.0
INTERMEDIATE_EXIT_POLL_SECONDS: Final = 0.002
MAX_DESCRIPTORS_SENT_WITH_TARGET: Final = 64


class AdoptedProcess:
    """A forked worker process, with the attributes of `multiprocessing.Process` that the supervisor uses."""

    def __init__(self, pid: int, channel: Connection) -> None:
        self.pid = pid
        self._channel = channel
        self.sentinel = channel.fileno()  # This becomes readable when the process exits.
        self._exit_code: int | None = None

    @property
    def exitcode(self) -> int | None:
        """Return the exit code, which is negative for a signal, or None if the process is running."""
        if self._exit_code is None:  # The system gives the exit code only once, so keep it.
            exited_pid, status = os.waitpid(self.pid, os.WNOHANG)
            if exited_pid:  # It is 0 while the process is running.
                self._exit_code = os.waitstatus_to_exitcode(status)
        return self._exit_code

    def close(self) -> None:
        """Release the handle. A process that is still running takes this for the end of its supervisor."""
        self._channel.close()


class Preloader:
    """The supervisor's handle on its template. Create it before the supervisor starts threads or handles signals."""

    def __init__(self) -> None:
        self._template = TemplateProcess(_run_forked, answer_seconds=FORK_TIMEOUT_SECONDS, forks_twice=True)
        self._is_abandoned = False

        # Several processes cannot share one connection, so a fork could not use those that the project has opened.
        if addresses := self._template.inherited.addresses:
            self._abandon(f"the project connected to {', '.join(addresses)} on import; connect on first use instead")

    def abandon_if_template_is_lost(self) -> None:
        """The main loop calls this, so that the loss is logged at once and not only at the next start."""
        if not self._is_abandoned and self._template.is_lost:
            self._abandon("the template process has ended; restart the worker to get a new one")

    def start(self, target: Callable[[], None], name: str) -> AdoptedProcess | None:
        """
        Fork a process that calls `target`. Return None if the caller must spawn it instead.

        Raise OSError if this start has failed, but the template can be used again.
        """
        if self._is_abandoned:
            return None

        channel, their_channel = multiprocessing.Pipe()
        with contextlib.ExitStack() as unless_started:
            # Close the channel on every way out but the last. A process that was forked then gets no target, and exits.
            unless_started.enter_context(channel)
            try:
                pid, thread_names = self._fork(channel, their_channel)
            except EOFError:
                # With EAGAIN, the supervisor takes this for a shortage of resources, which may pass.
                raise OSError(errno.EAGAIN, "The forked process ended before it started") from None
            except (ConnectionError, TimeoutError):
                self._abandon("the template process does not answer; restart the worker to get a new one")
                return None

            # A fork copies no threads. Some libraries restart theirs, so only a real fork shows which ones are missing.
            lost_threads = ", ".join(self._template.inherited.lost_threads(thread_names))
            if lost_threads:
                self._abandon(
                    f"a fork lacks threads that the project started on import ({lost_threads}); start them later"
                )
                return None

            _send(channel, (target, name, os.getpid()))  # `_run_forked()` receives this.
            unless_started.pop_all()  # The start has succeeded, so keep the channel open.
        return AdoptedProcess(pid, channel)

    def close(self) -> None:
        """End the template. The worker processes go on."""
        if not self._is_abandoned:  # Otherwise another process may have the template's pid by now.
            self._is_abandoned = True
            self._template.close()

    def _fork(self, channel: Connection, their_channel: Connection) -> tuple[int, Counter[str]]:
        """Return the pid and the thread names of a new process, once the supervisor is its parent."""
        deadline = time.monotonic() + FORK_TIMEOUT_SECONDS
        with their_channel:  # The template gets a copy of this end, so close ours.
            intermediate = self._template.start(their_channel)

        # The supervisor adopts the new process only when the intermediate process exits. It could not ask for the new
        # process's exit code before that.
        while intermediate.exitcode is None:
            if self._template.is_lost or time.monotonic() > deadline:
                raise TimeoutError  # `start()` then abandons preloading.
            time.sleep(INTERMEDIATE_EXIT_POLL_SECONDS)

        if not channel.poll(max(0.0, deadline - time.monotonic())):
            raise TimeoutError
        pid, thread_names = channel.recv()
        return pid, thread_names

    def _abandon(self, reason: str) -> None:
        """End the template and log why. All later processes are spawned."""
        self.close()
        _report_abandoned(reason)


@contextlib.contextmanager
def preloaded(plan: WorkerPlan) -> Iterator[Preloader | None]:
    """Import the project and yield what forks the worker processes. Yield None if they are to be spawned."""
    with contextlib.ExitStack() as stack:
        preloader = None
        if plan.preload and not under_test.is_test_run():  # A fork would inherit the test's mocks.
            try:
                stack.enter_context(process_group.adopting_orphans())  # Each worker process begins as an orphan.
                # Import the worker's code and the project before the template is forked, so that all processes share them.
                import_module("django_pgbus.worker.process")
                stages.preload_project(plan.name, plan.process)
                preloader = stack.enter_context(contextlib.closing(Preloader()))
            except OSError as error:
                _report_abandoned(f"this system cannot fork them ({error})")
        yield preloader


def _report_abandoned(reason: str) -> None:
    signals.preload_abandoned.send_robust(Preloader, reason=reason)


def _run_forked(channel: Connection) -> None:
    """The entry point of a forked worker process, which takes step 3."""
    # The supervisor notices this process's exit when the channel closes, so the programs of jobs must not keep it open.
    os.set_inheritable(channel.fileno(), False)
    try:
        channel.send((os.getpid(), forking.thread_names()))
        target, name, supervisor_pid = _receive(channel)
        multiprocessing.current_process().name = name
    except (EOFError, ConnectionError):  # The supervisor has rejected this fork, or has died.
        os._exit(0)

    # A worker process stops when its parent exits. `multiprocessing` does not know that the supervisor has adopted it.
    reports.PreloadedProcess.supervisor = reports.Parent(sentinel=channel.fileno(), pid=supervisor_pid)
    # The fork may have copied the supervisor's `ShutdownRequests` with its pipe, and this process needs its own.
    shutdown_requests.cache_clear()
    # The template blocks the stop signals, and its forks inherit that.
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)

    try:
        target()
    finally:
        flush_before_exit()  # The inherited `atexit` hooks do not run, since they may remove what other processes use.


# --- Send pipes and shared memory to a running process ------------------------------------------------------
# For this, `multiprocessing` would start a thread with a listening socket, which may need a writable folder.


def _send(channel: Connection, value: object) -> None:
    """
    Send a value that may contain pipes and shared arrays to the process that calls `_receive()`.

    A file descriptor cannot be pickled. The pickle therefore only describes each pipe or array, and the descriptors go
    ahead of it through the socket, in the same order.
    """
    descriptors: list[int] = []

    class Pickler(pickle.Pickler):
        def persistent_id(self, part: object) -> tuple[object, ...] | None:
            """Return the description to pickle in place of a pipe or a shared array, or None for any other object."""
            if not isinstance(part, Connection | SharedArray):
                return None
            descriptors.append(part.fileno())
            if isinstance(part, SharedArray):
                return "array", part.view.format, len(part)
            return "pipe", part.readable, part.writable

    pickled = io.BytesIO()
    Pickler(pickled).dump(value)

    with _as_socket(channel) as carrier:
        socket.send_fds(carrier, [b"."], descriptors)  # Descriptors can only be sent along with at least one byte.
    channel.send_bytes(pickled.getvalue())


def _receive(channel: Connection) -> Any:
    """Return the value that `_send()` has sent: first its file descriptors, with one byte, and then its pickle."""
    with _as_socket(channel) as carrier:
        _byte, descriptors, _flags, _address = socket.recv_fds(carrier, 1, MAX_DESCRIPTORS_SENT_WITH_TARGET)

    class Unpickler(pickle.Unpickler):
        def persistent_load(self, description: Any) -> SharedArray | Connection:
            """Rebuild a shared array or a pipe from its description and the next descriptor."""
            kind, *details = description
            descriptor = descriptors.pop(0)
            if kind == "array":
                type_code, length = details
                return SharedArray(type_code, length, descriptor)
            readable, writable = details
            return Connection(descriptor, readable, writable)

    return Unpickler(io.BytesIO(channel.recv_bytes())).load()


def _as_socket(channel: Connection) -> socket.socket:
    """Return the channel as a socket, which can pass descriptors. Closing that socket leaves the channel open."""
    carrier = socket.socket(fileno=os.dup(channel.fileno()))
    carrier.settimeout(None)  # The project may have set a default timeout.
    return carrier
