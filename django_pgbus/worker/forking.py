"""
Prepare a fork of the imported project, for the process pool and `--preload` alike. `pools/template.py` calls this.

A project may open connections and start threads while it is imported. A fork shares its parent's connections and has none
of its other threads. `prepare()` notes both in the parent, and `Inherited.repair()` mends what it can in the fork. The pool
warns about the rest, and `--preload` spawns instead.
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

from django_pgbus.signals import call_safely
from django_pgbus.worker.console import flush_datadog, wait_for_queued_records, write_whole_lines
from django_pgbus.worker.django_setup import close_database_connections

# The names of threads that a fork does not miss. It does not need the worker's own threads, and Sentry and
# `multiprocessing` restart theirs on first use.
DISPENSABLE_THREADS: Final = re.compile(r"^pgbus-|sentry|^QueueFeederThread$")
# A fork gets its own copy of a local queue, and so needs its own listener. With a shared queue, the parent's listener also
# reads the fork's records.
LOCAL_QUEUES: Final = (queue.Queue, queue.SimpleQueue)
SHARED_QUEUES: Final = (multiprocessing.queues.Queue, BaseProxy)
NETWORK_HANDLERS: Final = (SocketHandler, SysLogHandler)
REDIS_POOL_MODULES: Final = ("redis.connection", "valkey.connection")
STANDARD_DESCRIPTORS: Final = (0, 1, 2)

# The objects that `_instances()` has found, by id. A preloaded process could not find these again, because
# `gc.get_objects()` leaves out what `gc.freeze()` has frozen.
_known_instances: Final[WeakValueDictionary[int, Any]] = WeakValueDictionary()


class OpenSocket(NamedTuple):
    """A connection to a server. Two processes that used it would read each other's replies."""

    descriptor: int
    file_status: os.stat_result  # shows later whether the descriptor is still this socket, or has been reused
    server_address: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Inherited:
    """What a process had when it forked, and what the fork cannot use as it is."""

    sockets: list[OpenSocket]
    threads: Counter[str]  # by name; a fork starts without them
    listeners_to_restart: list[QueueListener]
    connected_handlers: list[SocketHandler | SysLogHandler]

    @property
    def addresses(self) -> list[str]:
        """Return each server once, for the warning about connections that were opened on import."""
        return sorted({open_socket.server_address for open_socket in self.sockets})

    def lost_threads(self, in_fork: Counter[str]) -> list[str]:
        """Return the names of the threads that nothing has restarted, given the `thread_names()` of a repaired fork."""
        return sorted(self.threads - in_fork)

    def repair(self) -> None:
        """In the fork, become independent of the parent's connections, log listeners and random numbers."""
        disconnect(self.sockets)

        # A closed handler connects again. One whose connection is merely broken would drop its next record, or all of them.
        for handler in self.connected_handlers:
            call_safely("closing of a log handler's connection", handler.close)
        call_safely("restart of the log listeners", _restart_listeners, self.listeners_to_restart)

        # Unlike `random`, NumPy would give every fork the same numbers.
        if numpy_random := sys.modules.get("numpy.random"):
            numpy_random.seed()


def prepare() -> Inherited:
    """Get this process ready to fork, and return what the fork will inherit."""
    # Close the connections that can be opened again. The collection closes those that nothing refers to.
    close_django_connections()
    gc.collect()
    _close_idle_redis_connections()

    logging_objects = _instances(QueueListener, *NETWORK_HANDLERS)  # The freeze would hide them from this search.
    gc.freeze()  # Otherwise a fork's first collection would copy most of the shared pages.
    wait_for_queued_records()  # A listener that is writing holds locks, which nothing would release in the fork.
    write_whole_lines()  # This also flushes the output, which the fork would repeat.

    listeners = [candidate for candidate in logging_objects if isinstance(candidate, QueueListener)]
    running_listeners = [listener for listener in listeners if _running_threads_of(listener)]
    handlers = [candidate for candidate in logging_objects if isinstance(candidate, NETWORK_HANDLERS)]

    # A listener whose queue crosses processes goes on serving the fork from here, so the fork does not miss its thread.
    threads_serving_forks = []
    for listener in running_listeners:
        if isinstance(listener.queue, SHARED_QUEUES):
            threads_serving_forks += _running_threads_of(listener)

    return Inherited(
        sockets=open_sockets(),
        threads=thread_names(without=threads_serving_forks),
        listeners_to_restart=[listener for listener in running_listeners if isinstance(listener.queue, LOCAL_QUEUES)],
        connected_handlers=[handler for handler in handlers if _has_stream_socket(handler)],
    )


def fork() -> int:
    """Do as `os.fork()`, without Python's warning about other threads. `Inherited.lost_threads()` is more exact."""
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        pid = os.fork()
    if pid == 0:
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


def _instances(*classes: type) -> list[Any]:
    """Return the objects of these classes and their subclasses, for libraries that keep no list of them."""
    # Compare the ids of classes. isinstance() would evaluate Django's lazy objects, and an abstract class's issubclass()
    # would cache every class.
    class_ids = set()
    unvisited = list(classes)
    while unvisited:
        cls = unvisited.pop()
        class_ids.add(id(cls))
        unvisited += cls.__subclasses__()

    # Remember the objects. With `--preload`, a worker process searches again, when the supervisor has frozen them and
    # `gc.get_objects()` leaves them out.
    _known_instances.update(
        {id(instance): instance for instance in gc.get_objects() if id(type(instance)) in class_ids}
    )
    return [instance for instance in _known_instances.values() if id(type(instance)) in class_ids]


# --- Connections --------------------------------------------------------------------------------------------


def close_django_connections() -> None:
    """Close the database and cache connections that the project has opened while it was imported."""
    close_database_connections()
    caches.close_all()


def _close_idle_redis_connections() -> None:
    """
    Close what the Redis cache backends keep open after `close()`. A pool connects again on its next use.

    A connection that is in use, as for a subscription, has state on the server. It stays open and is reported.
    """
    for module_name in REDIS_POOL_MODULES:
        module = sys.modules.get(module_name)
        if module is None:  # The project has not imported this client.
            continue
        for pool in _instances(module.ConnectionPool):
            with contextlib.suppress(Exception):  # Some pools lack the argument. Their sockets are reported too.
                pool.disconnect(inuse_connections=False)


def open_sockets() -> list[OpenSocket]:
    """Return this process's connections over TCP or to a named Unix socket. Without /proc, none are found."""
    descriptors = [int(path.name) for path in Path("/proc/self/fd").glob("*")]
    sockets = []
    for descriptor in descriptors:
        with contextlib.suppress(OSError):  # It is no socket, or is not connected.
            file_status = os.fstat(descriptor)
            # Standard output can be a socket too, as under systemd. A fork must keep that one, and any duplicate of it.
            if any(_is_open_as(standard, file_status) for standard in STANDARD_DESCRIPTORS):
                continue
            if address := _server_address(descriptor):
                sockets.append(OpenSocket(descriptor, file_status, address))
    return sockets


def disconnect(sockets: Iterable[OpenSocket]) -> None:
    """In a fork, make these connections look as if their servers had closed them. The parent's stay open."""
    for descriptor, file_status, _ in sockets:
        # Skip a socket that its client's own fork hook has closed. The number may belong to a new connection by now.
        if not _is_open_as(descriptor, file_status):
            continue

        # The client still has the descriptor's number, so do not free it. Put a socket without a peer in its place.
        replacement, peer = socket.socketpair()
        with replacement, peer:
            os.dup2(replacement.fileno(), descriptor, inheritable=False)


def _is_open_as(descriptor: int, file_status: os.stat_result) -> bool:
    try:
        return os.path.samestat(os.fstat(descriptor), file_status)
    except OSError:
        return False


def _server_address(descriptor: int) -> str | None:
    """
    Return the address of the server to which a socket is connected, or None if a fork may share the socket.

    Raise OSError if the descriptor is not a connected socket.
    """
    # SOCK_NONBLOCK keeps Python from applying its default timeout to the socket.
    wrapper = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, fileno=descriptor)
    try:
        # Datagrams, as for StatsD, do not get mixed up between processes.
        if wrapper.getsockopt(socket.SOL_SOCKET, socket.SO_TYPE) != socket.SOCK_STREAM:
            return None
        peer = wrapper.getpeername()
    finally:
        wrapper.detach()  # The descriptor belongs to someone else, and must stay open.

    if isinstance(peer, tuple):  # a TCP connection
        host, port = peer[:2]
        return f"{host}:{port}"

    # It is a Unix socket. A socket pair has no name, and an inheritable socket is a channel to the program that started the
    # worker. Neither leads to a server.
    if not peer or os.get_inheritable(descriptor):
        return None
    return str(peer)


def _has_stream_socket(handler: SocketHandler | SysLogHandler) -> bool:
    """Return whether a log handler has a connection that `disconnect()` breaks. One that sends datagrams has none."""
    attribute = "sock" if isinstance(handler, SocketHandler) else "socket"
    handler_socket = getattr(handler, attribute, None)
    return isinstance(handler_socket, socket.socket) and handler_socket.type == socket.SOCK_STREAM


# --- Threads ------------------------------------------------------------------------------------------------


def thread_names(without: Iterable[threading.Thread] = ()) -> Counter[str]:
    """
    Count the other threads that a fork would miss, by their names.

    The names lose their numbers, so that "Thread-1" in the parent matches the "Thread-2" that replaces it in a fork.
    """
    other_threads = set(threading.enumerate()) - {threading.current_thread(), *without}
    needed_names = [thread.name for thread in other_threads if not DISPENSABLE_THREADS.search(thread.name)]
    return Counter(re.sub(r"[-_]?\d+", "", name) for name in needed_names)


def _running_threads_of(listener: QueueListener) -> list[threading.Thread]:
    """Return the listener's threads that run in this process. No public attribute has them, so search all attributes."""
    running = threading.enumerate()
    return [value for value in vars(listener).values() if isinstance(value, threading.Thread) and value in running]


def _restart_listeners(listeners: list[QueueListener]) -> None:
    """In a fork, start the listeners that the project's own fork hooks have not started."""
    without_thread = [listener for listener in listeners if not _running_threads_of(listener)]

    # Each listener still believes that it is running, and refuses to start twice. So stop it first.
    for listener in without_thread:
        _reset_queue(listener.queue)
        listener.stop()
        _reset_queue(listener.queue)  # stop() has queued a request to stop, which the new thread would obey.

    # Start them only now. Several may share a queue, and one would take another's request to stop.
    for listener in without_thread:
        listener.start()


def _reset_queue(records: Any) -> None:
    """In a fork, empty a listener's `Queue` or `SimpleQueue`. The parent writes the records that were in it."""
    if isinstance(records, queue.Queue):
        # Give it new locks. The old ones would wake the parent's thread, which does not exist here.
        queue.Queue.__init__(records, records.maxsize)
    while not records.empty():
        records.get_nowait()
