"""
Start the children of the process pool by forking a template: a copy of the worker process from before it ran anything.

The children share the memory of the imported project with it and with the worker process. The fork server of
`multiprocessing` would import the project again, needs a writable folder, and also serves the tasks' own pools.
With `--preload`, the supervisor has a template too, for its worker processes (`supervisor/preloading.py`).

`worker/forking.py` prepares both forks. With `POOL_START_METHOD = "spawn"`, each child imports the project instead. It
always does on macOS, where a fork is unsafe once certain system libraries are loaded.
"""

from __future__ import annotations

import contextlib
import faulthandler
import multiprocessing
import os
import signal
import socket
import struct
import sys
import threading
import uuid
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from typing import Final, NamedTuple, Protocol

from django.db import connections
from django.utils.module_loading import import_string

from django_pgbus import signals
from django_pgbus.conf import PROCESS, get_settings
from django_pgbus.isolation import debugging
from django_pgbus.worker import django_setup, forking, inheritance, tickets
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.console import log_to_stderr, write_whole_lines
from django_pgbus.worker.shutdown import STOP_SIGNALS

CAN_FORK: Final = sys.platform != "darwin"
ANSWER_SECONDS: Final = 30.0  # A template that is silent for this long counts as lost.
POOL_DEFAULTS: Final = {"min_size": 4, "max_idle": 600.0}  # those of psycopg
# A request is a pid, and is answered with the exit code of that child. The request FORK is answered with a pid or -errno.
_NUMBER: Final = struct.Struct("q")
_FORK: Final = 0
_RUNNING: Final = 1 << 32


class Setup(NamedTuple):
    """What a child needs to know about its worker process."""

    plan: ProcessPlan
    worker: uuid.UUID
    name: str
    start_method: str | None  # that of `multiprocessing`, if the project has chosen one


class Process(Protocol):
    """A child's process."""

    @property
    def pid(self) -> int | None:
        """Return the process id."""

    @property
    def exitcode(self) -> int | None:
        """Return the exit code, which is negative for a signal, or None if it is not known yet."""


class Starter:
    """Starts children without a template. `Template` is the other way."""

    is_lost = False  # whether this process can no longer start children

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        if setup.plan.pool == PROCESS:  # Under a connection limit, this process's spare ones would starve the children.
            forking.close_django_connections()
            shrink_connection_pools()

    def start(self, jobs: Connection, checks: Connection) -> Process:
        """Start a child that serves these channels. Raise OSError if that fails."""
        process = multiprocessing.get_context("spawn").Process(target=_run_spawned, args=(self.setup, jobs, checks))
        process.start()
        return process

    def on_child_ready(self, threads: Counter[str]) -> None:
        """Take note of the threads that a child has after its start-up hooks."""

    def close(self) -> None:
        """Release the resources. Call this after the children have exited."""


class Template(Starter):
    """The worker process's handle on its template. Create it before the process starts its loops. Thread-safe."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self._process = TemplateProcess(partial(_run, setup))
        if (addresses := self._process.inherited.addresses) and tickets.take(setup.plan, tickets.CONNECTION_WARNINGS):
            for address in addresses:
                signals.connection_not_inherited.send_robust(type(self), address=address)

    @property
    def is_lost(self) -> bool:  # type: ignore[override]
        """Return whether the template has ended."""
        return self._process.is_lost

    def start(self, jobs: Connection, checks: Connection) -> Process:
        """Fork a child that serves these channels. Raise OSError if that fails."""
        return self._process.start(jobs, checks)

    def on_child_ready(self, threads: Counter[str]) -> None:
        """Warn about the project's threads that the child lacks."""
        lost = self._process.inherited.lost_threads(threads)
        if lost and tickets.take(self.setup.plan, tickets.THREAD_WARNINGS):
            for name in lost:
                signals.thread_not_inherited.send_robust(type(self), name=name)

    def close(self) -> None:
        """End the template."""
        self._process.close()


class TemplateProcess:
    """The handle on a copy of this process as it is now, whose children each call `target`. Thread-safe."""

    def __init__(
        self, target: Callable[..., None], *, answer_seconds: float = ANSWER_SECONDS, orphans: bool = False
    ) -> None:
        """Fork the template. With `orphans`, each child forks once more and exits, and its fork calls `target`."""
        self.inherited = forking.prepare()
        self._lock = threading.Lock()
        self._socket, theirs = socket.socketpair()
        self._socket.settimeout(answer_seconds)
        theirs.settimeout(None)  # With a default timeout from the project, an idle template would exit.
        # Some platforms send the stop signal to every process. The template keeps it blocked.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            self.pid = forking.fork()
            if not self.pid:
                try:
                    self._socket.close()
                    forking.disconnect(self.inherited.sockets)
                    _serve(theirs, partial(_run_forked, target, orphans=orphans), self.inherited)
                finally:
                    os._exit(0)
        finally:
            theirs.close()
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    @property
    def is_lost(self) -> bool:
        """Return whether the template has ended. Its children go on, but their exit codes are then unknown."""
        try:
            return os.waitpid(self.pid, os.WNOHANG)[0] != 0
        except ChildProcessError:
            return True

    def start(self, *channels: Connection) -> Process:
        """Fork a child that calls the target with one or two channels. Raise OSError if that fails."""
        if (pid := self._ask(_FORK, [channel.fileno() for channel in channels])) < 0:
            raise OSError(-pid, os.strerror(-pid))
        return _Forked(self, pid)

    def exit_code(self, pid: int) -> int | None:
        """Return a child's exit code once, or None if it is running or the template is lost."""
        with contextlib.suppress(OSError):
            if (code := self._ask(pid, [])) != _RUNNING:
                return code
        return None

    def close(self) -> None:
        """End the template."""
        if not self.is_lost:
            with contextlib.suppress(OSError):
                os.kill(self.pid, signal.SIGKILL)
                os.waitpid(self.pid, 0)

    def _ask(self, request: int, descriptors: list[int]) -> int:
        with self._lock:
            try:
                socket.send_fds(self._socket, [_NUMBER.pack(request)], descriptors)
                if answer := self._socket.recv(_NUMBER.size):
                    return int(_NUMBER.unpack(answer)[0])
                raise ConnectionError("The template process has ended.")
            except (ConnectionError, TimeoutError):
                self.close()  # A late answer would be taken for that of the next request.
                raise


class _Forked:
    def __init__(self, template: TemplateProcess, pid: int) -> None:
        self._template, self.pid = template, pid
        self._code: int | None = None

    @property
    def exitcode(self) -> int | None:
        if self._code is None:
            self._code = self._template.exit_code(self.pid)
        return self._code


def shrink_connection_pools() -> None:
    """Keep no spare connections in a psycopg pool. Its size is meant for the only process that runs sync jobs."""
    idle = max(1.0, get_settings().IDLE_CONNECTION_TIMEOUT)
    for alias, database in connections.settings.items():
        if (given := database["OPTIONS"].get("pool")) and connections.create_connection(alias).vendor == "postgresql":
            pool = POOL_DEFAULTS | ({} if given is True else given)
            sizes = {"min_size": 0, "max_size": pool.get("max_size") or pool["min_size"]}
            database["OPTIONS"]["pool"] = pool | sizes | {"max_idle": min(pool["max_idle"], idle)}


def _serve(requests: socket.socket, target: Callable[..., None], inherited: forking.Inherited) -> None:
    """Answer the parent's requests until it exits."""
    children: dict[int | None, BaseProcess] = {}
    os.register_at_fork(after_in_child=requests.close)
    while True:
        request, descriptors, _, _ = socket.recv_fds(requests, _NUMBER.size, 2)
        if not request:
            return
        if (pid := _NUMBER.unpack(request)[0]) != _FORK:
            if (code := children[pid].exitcode) is not None:
                children.pop(pid).close()
            requests.sendall(_NUMBER.pack(_RUNNING if code is None else code))
            continue
        with contextlib.ExitStack() as stack:
            channels = [stack.enter_context(Connection(descriptor)) for descriptor in descriptors]
            # The project's fork hooks have run in the template too, and may have connected.
            arguments = (replace(inherited, sockets=forking.open_sockets()), *channels)
            child = multiprocessing.get_context("fork").Process(target=target, args=arguments, daemon=False)
            try:
                child.start()
                children[answer := child.pid] = child
            except OSError as error:
                answer = -(error.errno or 1)
        requests.sendall(_NUMBER.pack(answer))


def _run_forked(
    target: Callable[..., None], inherited: forking.Inherited, *channels: Connection, orphans: bool
) -> None:
    forking.renew_datadog_exporter()
    if orphans and forking.fork():
        os._exit(0)
    inherited.repair()
    target(*channels)


def _run_spawned(setup: Setup, jobs: Connection, checks: Connection) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    write_whole_lines()
    faulthandler.enable()
    debugging.explain_breakpoints()
    inheritance.forget_start_method()  # The project may set it on import.
    django_setup.set_up(setup.plan.project)
    django_setup.use_database(setup.plan.database)
    if setup.plan.log_level is not None:
        log_to_stderr(setup.plan.log_level)
    import_string("django_pgbus.worker.stages.load_project")(setup.name, setup.plan)
    forking.close_django_connections()  # An open psycopg pool would keep its full size.
    _run(setup, jobs, checks)


def _run(setup: Setup, jobs: Connection, checks: Connection) -> None:
    # A spawned process imports this module before Django is set up, and that one imports models.
    import_string("django_pgbus.worker.pools.child.main")(setup, jobs, checks)
