"""
Send a client's updates as server-sent events.

Under ASGI the response stays open. Under WSGI it sends what is available and ends, because an open response would hold a
thread. The browser then reconnects with the last event's id.

In the response, `retry:` says after how many milliseconds the browser reconnects, and a line that starts with a colon is a
comment. A `reset` event makes the browser reload its page.
"""

from __future__ import annotations

import asyncio
import logging
import math
import random
import re
import time
import weakref
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final

from asgiref.sync import sync_to_async
from django.core.serializers.json import DjangoJSONEncoder
from django.db import Error as DatabaseError
from django.db import connections
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase

from django_pgbus.conf import database, get_settings
from django_pgbus.live import hub
from django_pgbus.storage.postgres import is_connection_loss

logger = logging.getLogger("django_pgbus")

HEADERS: Final = {
    "Content-Type": "text/event-stream",
    "Cache-Control": "no-store, no-transform",
    "X-Accel-Buffering": "no",  # nginx would collect the events in a buffer.
    "Content-Encoding": "identity",  # So would GZipMiddleware, which skips a response with this header.
}
POLL_AGAIN: Final = b"retry: 1000\n"
RETRY_AFTER_SECONDS: Final = 10  # on average, for a client of a full process
# Under ASGI each request takes its own database connection, so the clients of a process must not all return at once.
RECONNECTS_PER_SECOND: Final = 10
MIN_SPREAD_SECONDS: Final = 2.0
MAX_SPREAD_SECONDS: Final = 30.0
WARNING_SECONDS: Final = 60.0  # between two warnings that the process is full
SLICE_BYTES: Final = 1 << 16  # A client must accept this much within `hub.STALLED_SECONDS`.
_LINE_BREAK: Final = re.compile(r"\r\n|[\r\n]")
# htmx and Turbo insert an event's data as HTML, so JSON must not contain markup.
_MARKUP: Final = {ord(character): f"\\u{ord(character):04x}" for character in "<>&"}
_JSON: Final = DjangoJSONEncoder()

# The clients of the open responses. The set is weak, because a middleware can discard a response that was never sent.
_open_clients: weakref.WeakSet[Client] = weakref.WeakSet()
_warned_at = -math.inf


class Client:
    """What one response has sent so far, and what it must send next."""

    is_finished = False  # A subclass sets this to end an open response after the events that it has just returned.

    def poll(self) -> Iterator[bytes]:
        """Yield the events that are available now, reading on this thread's connection."""
        raise NotImplementedError

    def feed(self) -> hub.Feed:
        """Return the feed that polls for this client."""
        raise NotImplementedError

    async def receive(self, feed: Any) -> bytes:
        """Return the next events. If there are none, wait for the feed's next poll and return nothing."""
        raise NotImplementedError

    def bookmark(self) -> bytes:
        """Return an event that only tells the browser where to resume, if it needs one."""
        return b""


def event(data: Any, *, id: object, name: str = "") -> bytes:
    """Encode one event. A string is sent as text and anything else as JSON. No text can end the event or add a field."""
    text = data if isinstance(data, str) else _JSON.encode(data).translate(_MARKUP)
    lines = "\ndata: ".join(_LINE_BREAK.split(text))
    heading = f"event: {name}\n" if name else ""
    return f"{heading}data: {lines}\nid: {id}\n\n".encode(errors="replace")


def respond(request: HttpRequest, client: Client) -> HttpResponseBase:
    """Return a response that ends at once under WSGI, and stays open under ASGI unless the process is full."""
    if not hasattr(request, "scope"):  # Only an ASGI request has this attribute.
        return StreamingHttpResponse(_send_once(client), headers=HEADERS)
    if len(_open_clients) >= (limit := get_settings().LIVE_MAX_CLIENTS):
        return _come_back_later(request, limit)
    _open_clients.add(client)
    return StreamingHttpResponse(_keep_sending(request, client), headers=HEADERS)


def refusal(status: int, message: str = "") -> HttpResponse:
    """Return a response that is not an event stream, after which a browser's EventSource stops reconnecting."""
    headers = {"Content-Type": "text/plain; charset=utf-8", "Cache-Control": "no-store"}
    return HttpResponse(message, status=status, headers=headers)


def release_connections() -> bool:
    """Close this thread's connections, which Django would keep until the response ends. Return False in a transaction."""
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.close()
    return not connections[database()].in_atomic_block


def _come_back_later(request: HttpRequest, limit: int) -> HttpResponse:
    """Answer a client of a full process. The status is 200, because an EventSource gives up after any other."""
    global _warned_at
    if time.monotonic() - _warned_at >= WARNING_SECONDS:
        _warned_at = time.monotonic()
        logger.warning(
            "Told a live client to try again later, because this process has reached its client limit of %d. "
            "Add processes, or raise PGBUS['LIVE_MAX_CLIENTS'].",
            limit,
        )
    body = b": full\n" + _retry_field(request, RETRY_AFTER_SECONDS * 0.5, RETRY_AFTER_SECONDS * 1.5)
    return HttpResponse(body, headers={**HEADERS, "Retry-After": str(RETRY_AFTER_SECONDS)})


def _retry_field(request: HttpRequest, min_seconds: float, max_seconds: float) -> bytes:
    field = b"retry: %d\n" % (random.uniform(min_seconds, max_seconds) * 1000)  # noqa: S311
    # htmx 4 obeys the field only as part of an event. Other clients may forget their last id at an event without one.
    return field + b"event: retry\n\n" if "HX-Request" in request.headers else field


def _spread_retry(request: HttpRequest, clients: int) -> bytes:
    """Tell the browser when to reconnect, if this many clients lose their responses together."""
    seconds = min(max(clients / RECONNECTS_PER_SECOND, MIN_SPREAD_SECONDS), MAX_SPREAD_SECONDS)
    return _retry_field(request, seconds / 4, seconds)


async def _wait_for_turn_to_reset(shared: hub.Hub) -> None:
    """Spread out the `reset` events. After a failover every client gets one, and reloads its page."""
    now = time.monotonic()
    seconds = max(shared.next_reset_at - now, 0)
    if seconds < MAX_SPREAD_SECONDS:
        shared.next_reset_at = now + seconds + 1 / RECONNECTS_PER_SECOND
    else:  # All turns within the longest wait are taken.
        seconds = random.uniform(0, MAX_SPREAD_SECONDS)  # noqa: S311
    await asyncio.wait([shared.stopping], timeout=seconds)


def _lifetime(request: Any, shared: hub.Hub) -> float:
    """Return the seconds for which a response stays open. They are random, so that responses do not end together."""
    seconds = hub.MAX_RESPONSE_SECONDS
    _, port = request.scope.get("server") or (None, None)
    # A stopping server waits for its open responses, so they must be short if the hub cannot watch for that stop. Only
    # Django's test client, which has no server to stop, gives the port as a string.
    if not isinstance(port, str) and not shared.watch_for_stop(port):
        seconds = min(seconds, hub.UNWATCHED_RESPONSE_SECONDS)
    return seconds * random.uniform(0.75, 1)  # noqa: S311


def _send_once(client: Client) -> Iterator[bytes]:
    try:
        yield from client.poll()
    except DatabaseError as error:
        # End normally during an outage, because the browser would not try again after an error status.
        if not is_connection_loss(error):
            raise
    yield client.bookmark() + POLL_AGAIN


async def _keep_sending(request: HttpRequest, client: Client) -> AsyncIterator[bytes]:
    feed: hub.Feed | None = None
    task = asyncio.current_task()
    assert task is not None

    def leave(*args: object) -> None:
        _open_clients.discard(client)
        if feed is not None:
            feed.clients.discard(client)

    task.add_done_callback(leave)  # After a disconnect, this generator may not be closed until it is garbage collected.
    try:
        if not await sync_to_async(release_connections, thread_sensitive=True)():
            # Only a TestCase is still in a transaction here, and the shared connection could not see its data.
            yield await sync_to_async(b"".join, thread_sensitive=True)(_send_once(client))
            return
        feed = client.feed()
        feed.clients.add(client)
        sent_at = time.monotonic()
        ends_at = sent_at + _lifetime(request, feed.hub)
        server_stopping = feed.hub.stopping
        clients_for_next_retry = 0.0
        chunk = b""
        while True:
            now = time.monotonic()
            is_last = client.is_finished or now >= ends_at
            if is_last:  # This response ends alone, so the browser may return soon.
                chunk += _spread_retry(request, clients=1)
            elif (clients := len(_open_clients)) >= clients_for_next_retry:
                # If the process is killed, all its browsers would reconnect together. So each is sent a random delay in
                # advance, from a range that grows with the number of clients. It is renewed when that has grown by half.
                chunk += _spread_retry(request, clients)
                clients_for_next_retry = 1.5 * max(clients, RECONNECTS_PER_SECOND * MIN_SPREAD_SECONDS)
            # A stopping server ends all responses together, so their browsers must keep the long delay that was sent in
            # advance. That is why this check comes only after the short delay for a response that ends alone.
            is_last = is_last or server_stopping.done()
            if is_last or now - sent_at >= hub.KEEPALIVE_SECONDS:
                chunk += client.bookmark() + b": keep-alive\n"

            for start in range(0, len(chunk), SLICE_BYTES):
                # If the browser stops reading, its socket fills up and the `yield` never returns. The timer ends that wait.
                timer = task.get_loop().call_later(hub.STALLED_SECONDS, task.cancel, "The live client stopped reading.")
                try:
                    yield chunk[start : start + SLICE_BYTES]
                finally:
                    timer.cancel()
                sent_at = now
            if is_last:
                return
            chunk = await client.receive(feed)
            if chunk.startswith(b"event: reset\n"):
                await _wait_for_turn_to_reset(feed.hub)
                # A stopping server could not serve the reloaded page. The browser's next request gets the reset instead.
                if server_stopping.done():
                    return
    finally:
        leave()
