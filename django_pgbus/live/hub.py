"""
Share two database connections among all the open responses of an ASGI process.

A `Feed` polls for all clients (open responses) that follow the same stream, or any job. Its queries run on the `Reader`
thread, and a second thread listens for notifications. Everything else runs in the event loop and needs no locks. The
threads start with the first client, which is after any fork, and stop when there has been no client for `IDLE_SECONDS`.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import threading
import time
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from typing import Any, Final, TypeVar

from django_pgbus.live import listening
from django_pgbus.runtime.plugins.loops import ConnectedLoop, Loop
from django_pgbus.storage.postgres import lock_waits
from django_pgbus.storage.postgres.own_connection import BY_INDEX
from django_pgbus.storage.postgres.retrying import is_lock_timeout
from django_pgbus.worker.loops.listener import ListenLoop

T = TypeVar("T")

POLL_SECONDS: Final = 0.5
# The shortest time between two polls of a feed. After a notification, a busy producer briefly sends no more. This time is
# longer than that, so the next poll finds the entries that were not announced.
MIN_POLL_SECONDS: Final = 0.1
IDLE_SECONDS = 10.0
# An open response ends after this time at most, so that the client's next request is authorized again.
MAX_RESPONSE_SECONDS = 60.0
# A web server that is stopping waits for its open responses. If the process cannot notice that stop, they end this soon.
UNWATCHED_RESPONSE_SECONDS = 5.0
KEEPALIVE_SECONDS = 15.0
STALLED_SECONDS = 10.0  # A client that accepts no data for this long is disconnected.

_hubs: dict[asyncio.AbstractEventLoop, Hub] = {}


class Feed:
    """Polls the database for a set of clients, and wakes them after each poll."""

    stream_id: int | None = None  # A notification for this stream makes the feed poll early.

    def __init__(self, hub: Hub) -> None:
        self.hub = hub
        self.clients: set[Any] = set()
        self.poll_requested = asyncio.Event()
        self.polled = asyncio.Event()
        # An empty context, because the task outlives the request that started it.
        self.task = asyncio.create_task(self._run(), context=contextvars.Context())

    async def poll(self) -> bool:
        """Read the changes, and return whether to poll again at once."""
        raise NotImplementedError

    async def _run(self) -> None:
        used_at = time.monotonic()
        while self.clients or time.monotonic() - used_at < IDLE_SECONDS:
            began_at = time.monotonic()
            if self.clients:
                used_at = began_at
            was_requested = self.poll_requested.is_set()
            self.poll_requested.clear()
            has_more = await self.poll()
            self.polled.set()
            self.polled.clear()  # The waiting clients still wake up, and their next wait lasts until the next poll.
            await asyncio.sleep(0 if has_more else began_at + MIN_POLL_SECONDS - time.monotonic())
            # A busy producer skips notifications, so a requested poll is followed by another, which finds those commits.
            if not (has_more or was_requested):
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(began_at + POLL_SECONDS - time.monotonic()):
                        await self.poll_requested.wait()


class Hub:
    """The feeds and background threads of one event loop."""

    def __init__(self) -> None:
        self.feeds: dict[Hashable, Feed] = {}
        self._loop = asyncio.get_running_loop()
        self._reader = Reader()
        self._external_reader: Reader | None = None  # Celery's result backend may hang, so it gets its own thread.
        self._listener: ListenLoop | None = None
        self._listening_sockets_by_port: dict[int | None, list[int]] = {}  # None stands for a Unix socket.
        self.stopping: asyncio.Future[None] = self._loop.create_future()  # done once the web server begins to stop
        self.next_reset_at = 0.0  # when the next browser may be told to reload its page
        _start(self._reader)

    def watch_for_stop(self, port: int | None) -> bool:
        """Set `stopping` when the web server stops listening on a port. Return False if its socket cannot be found."""
        if port not in self._listening_sockets_by_port:
            self._listening_sockets_by_port[port] = listening.find(port)
            self._check_sockets(port)
        return bool(self._listening_sockets_by_port[port])

    def listen(self) -> None:
        """Start the thread that makes a stream's feed poll early when an entry is appended."""
        if self._listener is None:
            self._listener = ListenLoop(self._on_notifications, on_connected=lambda: None)
            self._listener.outage = self._reader.outage  # shared, so that an outage is reported once
            _start(self._listener)

    async def call_or_none(self, function: Callable[..., T], *args: Hashable, is_external: bool = False) -> T | None:
        """
        Call a function on the reader's connection. With `is_external`, use the reader for Celery's result backend.

        Return None if the database is unreachable, a table is locked, or the web server is stopping.
        """
        reader = self._running_external_reader() if is_external else self._reader
        result: asyncio.Future[Any] = asyncio.wrap_future(reader.submit(function, args))
        try:
            await asyncio.wait([result, self.stopping], return_when=asyncio.FIRST_COMPLETED)
            return result.result() if result.done() else None
        finally:
            result.cancel()

    def remove_idle_feeds(self, task: asyncio.Task[None]) -> None:
        """Forget the feeds that have ended. After the last one, close the connections."""
        self.feeds = {key: feed for key, feed in self.feeds.items() if not feed.task.done()}
        if not self.feeds:
            if _hubs.get(self._loop) is self:
                del _hubs[self._loop]
            for loop in filter(None, (self._reader, self._external_reader, self._listener)):
                loop.stop()

    def _running_external_reader(self) -> Reader:
        if self._external_reader is None:
            self._external_reader = Reader()
            self._external_reader.outage = self._reader.outage
            _start(self._external_reader)
        return self._external_reader

    def _check_sockets(self, port: int | None) -> None:
        if self.stopping.done() or _hubs.get(self._loop) is not self:
            return
        if all(listening.is_listening(descriptor, port) for descriptor in self._listening_sockets_by_port[port]):
            self._loop.call_later(POLL_SECONDS, self._check_sockets, port, context=contextvars.Context())
        else:
            self.stopping.set_result(None)
            del _hubs[self._loop]  # If the process goes on serving, later clients get a new hub.

    def _on_notifications(self, notifications: list[Any]) -> None:
        # This runs in the listener's thread. An append's notification is ["stream", the stream's id].
        stream_ids = [
            notification[1]
            for notification in notifications
            if isinstance(notification, list) and len(notification) == 2 and notification[0] == "stream"
        ]
        for feed in list(self.feeds.values()):
            if feed.stream_id in stream_ids and not feed.poll_requested.is_set():
                with contextlib.suppress(RuntimeError):  # The event loop has just been closed.
                    self._loop.call_soon_threadsafe(feed.poll_requested.set)


def feed_for(kind: Callable[..., Feed], *args: Hashable) -> Feed:
    """Return this event loop's feed of a class and its arguments, and start it if necessary."""
    loop = asyncio.get_running_loop()
    hub = _hubs.get(loop) or _hubs.setdefault(loop, Hub())
    feed = hub.feeds.get((kind, args))
    if feed is None or feed.task.done():
        feed = hub.feeds[kind, args] = kind(hub, *args)
        feed.task.add_done_callback(hub.remove_idle_feeds)
    return feed


class Reader(ConnectedLoop):
    """Runs functions on one dedicated connection. Equal calls that have not started share one result."""

    part = "live"

    def __init__(self) -> None:
        super().__init__()
        self._calls: dict[tuple[Callable[..., Any], tuple[Hashable, ...]], Future[Any]] = {}

    def connected(self) -> None:
        """Disable sequential scans. One that was planned for a small stream would stay in use as the stream grows."""
        BY_INDEX.apply()
        lock_waits.limit()

    def submit(self, function: Callable[..., Any], args: tuple[Hashable, ...]) -> Future[Any]:
        """Queue a call from the event loop. Its result is None if the database is unreachable or a table is locked."""
        new_future: Future[Any] = Future()
        new_future.set_running_or_notify_cancel()  # A client that disconnects must not cancel the call for the others.
        future = self._calls.setdefault((function, args), new_future)
        self.wake()
        return future

    def work(self) -> float:
        """Run the queued calls. Their errors go to the callers, unless the connection was lost."""
        for function, args in list(self._calls):
            future = self._calls.pop((function, args))
            try:
                future.set_result(function(*args))
            except Exception as error:
                if self.is_loss(error):
                    future.set_result(None)
                    raise
                if is_lock_timeout(error):
                    future.set_result(None)
                else:
                    future.set_exception(error)
        return float("inf")

    def on_error(self, error: BaseException) -> float:
        """Return None for the queued calls, so that their responses continue during an outage."""
        for key in list(self._calls):
            self._calls.pop(key).set_result(None)
        return super().on_error(error)


def _start(loop: Loop) -> None:
    threading.Thread(target=loop.run, name=f"pgbus-{loop.part}", daemon=True).start()
