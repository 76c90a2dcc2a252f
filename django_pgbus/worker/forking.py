"""
Prepare a fork of the imported project, for the process pool and `--preload` alike.

A fork shares its parent's connections and has none of its other threads. `prepare()` notes both in the parent, and
`Inherited.repair()` mends what it can in the fork. The pool warns about the rest, and `--preload` spawns instead.
"""

from __future__ import annotations

import contextlib
import gc
import multiprocessing.queues
import os
import queue
import re
import socket
import sys
import threading
import warnings
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from logging.handlers import QueueListener, SocketHandler, SysLogHandler
from multiprocessing.managers import BaseProxy
from pathlib import Path
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary

from django.core.cache import caches
from django.db import connections

from django_pgbus.signals import call_safely
from django_pgbus.worker.console import flush_datadog, wait_for_queued_records, write_whole_lines

# A fork does not need the worker's threads. Sentry and `multiprocessing` restart theirs on first use.
DISPENSABLE_THREADS: Final = re.compile(r"^pgbus-|sentry|^QueueFeederThread$")
LOCAL_QUEUES: Final = (queue.Queue, queue.SimpleQueue)
SHARED_QUEUES: Final = (multiprocessing.queues.Queue, BaseProxy)  # The parent's listener also reads a fork's records.
NETWORK_HANDLERS: Final = (SocketHandler, SysLogHandler)
REDIS_MODULES: Final = ("redis.connection", "valkey.connection")  # Each has a `ConnectionPool`.

# What `_instances()` has found, by id. A preloaded process could not find these again, because they are frozen.
_found: Final[WeakValueDictionary[int, Any]] = WeakValueDictionary()


class OpenSocket(NamedTuple):
    """A connection to a server. Two processes that used it would read each other's replies."""

    descriptor: int
    identity: os.stat_result
    address: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Inherited:
    """What a process had when it forked, and what the fork cannot use as it is."""

    sockets: list[OpenSocket]
    threads: Counter[str]
    listeners: list[QueueListener]
    handlers: list[SocketHandler | SysLogHandler]

    @property
    def addresses(self) -> list[str]:
        """Return the servers to which the parent was connected."""
        return sorted({one.address for one in self.sockets})

    def lost_threads(self, in_fork: Counter[str]) -> list[str]:
        """Return the names of the threads that nothing has restarted, given the `thread_names()` of a repaired fork."""
        return sorted(self.threads - in_fork)

    def repair(self) -> None:
        """Make this fork independent of its parent."""
        disconnect(self.sockets)
        for handler in self.handlers:  # Otherwise it would drop its next record, or all of them, instead of connecting.
            call_safely("closing of a log handler's connection", handler.close)
        call_safely("restart of the log listeners", _restart, self.listeners)
        if numpy_random := sys.modules.get("numpy.random"):  # Unlike `random`, it repeats its numbers in every fork.
            numpy_random.seed()


def prepare() -> Inherited:
    """Get this process ready to fork, and return what the fork will inherit."""
    close_django_connections()
    gc.collect()
    _close_idle_redis_connections()
    logging_objects = _instances(QueueListener, *NETWORK_HANDLERS)
    gc.freeze()  # Otherwise a fork's first collection would copy most of the shared pages.
    wait_for_queued_records()  # A listener that is writing holds locks, which nothing would release in the fork.
    write_whole_lines()  # This also flushes the output, which the fork would repeat.
    listeners = [one for one in logging_objects if isinstance(one, QueueListener) and _threads_of(one)]
    serving_forks = [thread for one in listeners if isinstance(one.queue, SHARED_QUEUES) for thread in _threads_of(one)]
    return Inherited(
        sockets=open_sockets(),
        threads=thread_names(without=serving_forks),
        listeners=[one for one in listeners if isinstance(one.queue, LOCAL_QUEUES)],
        handlers=[one for one in logging_objects if isinstance(one, NETWORK_HANDLERS) and _uses_stream(one)],
    )


def fork() -> int:
    """Do as `os.fork()`, without Python's warning about other threads. `Inherited.lost_threads()` is more exact."""
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        pid = os.fork()
    if not pid:
        renew_datadog_exporter()
    return pid


def renew_datadog_exporter() -> None:
    """
    In a new fork, make Datadog's tracer replace the exporter that it has inherited.

    ddtrace 4.16 puts that off until the first span or flush, and a template has neither. A process that inherits the
    exporter through a second fork then hangs forever in its first span.
    """
    with contextlib.suppress(Exception):  # The fork cannot log yet, because it shares its parent's connections.
        flush_datadog()


def _instances(*kinds: type) -> list[Any]:
    """Return the objects of these classes and their subclasses, for libraries that keep no list of them."""
    # isinstance() would evaluate Django's lazy objects, and an abstract class's issubclass() would cache every class.
    wanted = set()
    pending = list(kinds)
    while pending:
        kind = pending.pop()
        wanted.add(id(kind))
        pending += kind.__subclasses__()
    _found.update({id(one): one for one in gc.get_objects() if id(type(one)) in wanted})
    return [one for one in _found.values() if id(type(one)) in wanted]


# --- Connections --------------------------------------------------------------------------------------------


def close_django_connections() -> None:
    """Close the database and cache connections that the project has opened while it was imported."""
    for connection in connections.all(initialized_only=True):
        connection.close()
        if hasattr(connection, "close_pool"):
            connection.close_pool()
    caches.close_all()


def _close_idle_redis_connections() -> None:
    """
    Close what the Redis cache backends keep open after `close()`. A pool connects again on its next use.

    A connection that is in use, as for a subscription, has state on the server. It stays open and is reported.
    """
    for module in filter(None, map(sys.modules.get, REDIS_MODULES)):
        for pool in _instances(module.ConnectionPool):
            with contextlib.suppress(Exception):  # Some pools lack the argument. Their sockets are reported too.
                pool.disconnect(inuse_connections=False)


def open_sockets() -> list[OpenSocket]:
    """Return this process's connections over TCP or to a named Unix socket. Without /proc, none are found."""
    found = []
    for descriptor in [int(path.name) for path in Path("/proc/self/fd").glob("*")]:
        with contextlib.suppress(OSError):  # It is no socket, or is not connected.
            identity = os.fstat(descriptor)
            is_standard = any(_refers_to(standard, identity) for standard in (0, 1, 2))  # as under systemd
            if not is_standard and (address := _server_address(descriptor)):
                found.append(OpenSocket(descriptor, identity, address))
    return found


def disconnect(sockets: Iterable[OpenSocket]) -> None:
    """In a fork, make these connections look as if their servers had closed them. The parent's stay open."""
    for descriptor, identity, _ in sockets:
        if _refers_to(descriptor, identity):  # The client's own fork hook may have connected again.
            closed, other_end = socket.socketpair()
            with closed, other_end:
                os.dup2(closed.fileno(), descriptor, inheritable=False)


def _refers_to(descriptor: int, identity: os.stat_result) -> bool:
    try:
        return os.path.samestat(os.fstat(descriptor), identity)
    except OSError:
        return False


def _server_address(descriptor: int) -> str | None:
    # The flag keeps Python from applying its default timeout to the socket.
    found = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, fileno=descriptor)
    try:
        if found.getsockopt(socket.SOL_SOCKET, socket.SO_TYPE) != socket.SOCK_STREAM:
            return None
        peer = found.getpeername()
    finally:
        found.detach()
    if isinstance(peer, tuple):
        return f"{peer[0]}:{peer[1]}"
    # A socket pair has no name, and an inheritable Unix socket is a channel to the program that started the worker.
    return str(peer) if peer and not os.get_inheritable(descriptor) else None


def _uses_stream(handler: SocketHandler | SysLogHandler) -> bool:
    connected = getattr(handler, "sock" if isinstance(handler, SocketHandler) else "socket", None)
    return isinstance(connected, socket.socket) and connected.type == socket.SOCK_STREAM


# --- Threads ------------------------------------------------------------------------------------------------


def thread_names(without: Iterable[threading.Thread] = ()) -> Counter[str]:
    """Count the other threads that a fork would miss, by their names without numbers."""
    others = set(threading.enumerate()) - {threading.current_thread(), *without}
    return Counter(re.sub(r"[-_]?\d+", "", one.name) for one in others if not DISPENSABLE_THREADS.search(one.name))


def _threads_of(listener: QueueListener) -> list[threading.Thread]:
    running = threading.enumerate()
    return [value for value in vars(listener).values() if isinstance(value, threading.Thread) and value in running]


def _restart(listeners: list[QueueListener]) -> None:
    """Start the listeners that the project's own fork hooks have not started. Several may share a queue."""
    stopped = [listener for listener in listeners if not _threads_of(listener)]
    for listener in stopped:
        _reset(listener.queue)
        listener.stop()  # It refuses to start twice.
        _reset(listener.queue)  # No thread has taken the request to stop.
    for listener in stopped:
        listener.start()


def _reset(records: Any) -> None:
    """Empty a queue, whose records the parent handles."""
    if isinstance(records, queue.Queue):
        queue.Queue.__init__(records, records.maxsize)  # Its old locks would wake the thread that no longer exists.
    while not records.empty():
        records.get_nowait()
