"""
Send a client's updates as server-sent events.

Under ASGI the response stays open. Under WSGI it sends what is available and ends, because an open response would hold a
thread. The browser then reconnects with the last event's id.
"""

from __future__ import annotations

import asyncio
import random
import re
import time
import weakref
from collections.abc import AsyncIterator, Iterator
from http import HTTPStatus
from typing import Any, Final

from asgiref.sync import sync_to_async
from django.core.serializers.json import DjangoJSONEncoder
from django.db import Error as DatabaseError
from django.db import connections
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase

from django_pgbus.conf import database, get_settings
from django_pgbus.live import hub
from django_pgbus.postgres import is_connection_loss

HEADERS: Final = {
    "Content-Type": "text/event-stream",
    "Cache-Control": "no-store, no-transform",
    "X-Accel-Buffering": "no",  # nginx would collect the events in a buffer.
    "Content-Encoding": "identity",  # So would GZipMiddleware, which skips a response with this header.
}
POLL_AGAIN: Final = b"retry: 1000\n"
RETRY_AFTER_SECONDS: Final = 10
SLICE_BYTES: Final = 1 << 16  # A client must accept this much within `hub.STALLED_SECONDS`.
_LINE_BREAK: Final = re.compile(r"\r\n|[\r\n]")
# htmx and Turbo insert an event's data as HTML, so JSON must not contain markup.
_MARKUP: Final = {ord(character): f"\\u{ord(character):04x}" for character in "<>&"}
_JSON: Final = DjangoJSONEncoder()

# The clients of the open responses. The set is weak, because a middleware can discard a response that was never sent.
_open_clients: weakref.WeakSet[Client] = weakref.WeakSet()


class Client:
    """What one response has sent so far, and what it must send next."""

    is_finished = False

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
    """Return the response that sends a client's events."""
    if not hasattr(request, "scope"):
        return StreamingHttpResponse(_send_once(client), headers=HEADERS)
    if len(_open_clients) >= (limit := get_settings().LIVE_MAX_CLIENTS):
        message = (
            f"This process already has {limit} live clients, the limit in PGBUS['LIVE_MAX_CLIENTS']. Try again later."
        )
        return refusal(HTTPStatus.SERVICE_UNAVAILABLE, message, {"Retry-After": str(RETRY_AFTER_SECONDS)})
    _open_clients.add(client)
    return StreamingHttpResponse(_keep_sending(client), headers=HEADERS)


def refusal(status: int, message: str = "", headers: dict[str, str] | None = None) -> HttpResponse:
    """Return a plain text response that is not cached."""
    headers = {"Content-Type": "text/plain; charset=utf-8", "Cache-Control": "no-store", **(headers or {})}
    return HttpResponse(message, status=status, headers=headers)


def release_connections() -> bool:
    """Close this thread's connections, which Django would keep until the response ends. Return False in a transaction."""
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.close()
    return not connections[database()].in_atomic_block


def _send_once(client: Client) -> Iterator[bytes]:
    try:
        yield from client.poll()
    except DatabaseError as error:
        if not is_connection_loss(error):  # After an error status, the browser would not try again.
            raise
    yield client.bookmark() + POLL_AGAIN


async def _keep_sending(client: Client) -> AsyncIterator[bytes]:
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
        # Random times keep the clients from reconnecting all at once.
        sent_at, chunk = time.monotonic(), b"retry: %d\n" % random.randint(500, 2000)  # noqa: S311
        ends_at = sent_at + hub.MAX_RESPONSE_SECONDS * random.uniform(0.75, 1)  # noqa: S311
        while True:
            now = time.monotonic()
            is_last = client.is_finished or now >= ends_at
            if is_last or now - sent_at >= hub.KEEPALIVE_SECONDS:
                chunk += client.bookmark() + b": keep-alive\n"
            for start in range(0, len(chunk), SLICE_BYTES):
                # The server stops reading this generator while the client's socket is full.
                drop = task.get_loop().call_later(hub.STALLED_SECONDS, task.cancel, "The live client stopped reading.")
                try:
                    yield chunk[start : start + SLICE_BYTES]
                finally:
                    drop.cancel()
                sent_at = now
            if is_last:
                return
            chunk = await client.receive(feed)
    finally:
        leave()
