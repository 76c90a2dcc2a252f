"""`stream_response()`: send a stream's entries to a browser."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Any, Final

from django.db import Error as DatabaseError
from django.http import HttpRequest
from django.http.response import HttpResponseBase

from django_pgbus.live import hub, responses
from django_pgbus.live.positions import PAGE_BYTES, PAGE_ENTRIES, Cursor, Page, name_of, read_page
from django_pgbus.live.rendering import ViewContext
from django_pgbus.postgres import is_connection_loss
from django_pgbus.reprs import short_repr
from django_pgbus.streams import logs
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.stream import Stream

logger: Final = logging.getLogger("django_pgbus")

# How much of a stream a process keeps in memory, in addition to the page that it read last.
KEPT_ENTRIES: Final = 1000
KEPT_CHARACTERS: Final = 16 << 20
MAX_POLL_PAGES: Final = 10  # for one response under WSGI

_logged: deque[tuple[str, Cursor, type]] = deque(maxlen=100)  # the latest errors of `render`, which all clients repeat


def stream_response(
    request: HttpRequest, stream: Stream | str, render: Callable[[Entry], Any] | None = None
) -> HttpResponseBase:
    """
    Return a response that sends each committed entry of a stream in order, as server-sent events.

    `render` returns an entry's data, or None to skip it. The default is the payload. It must not query the database or
    change the entry, which other clients share. If it raises, the error is logged and the entry is skipped.

    The response starts after the `Last-Event-ID` header, or else the `after` query parameter, or else `position()`.
    """
    name = name_of(stream)
    if render is not None and not callable(render):
        raise TypeError(f"render must be a function that takes an entry, got {short_repr(render)}.")
    given = request.headers.get("Last-Event-ID") or request.GET.get("after")
    cursor = Cursor.parse(given) if given else None
    if given and cursor is None:
        message = f"Expected an event's id or the result of live.position(), got {short_repr(given)}."
        return responses.refusal(HTTPStatus.BAD_REQUEST, message)
    return responses.respond(request, StreamClient(name, cursor, render))


class StreamFeed(hub.Feed):
    """Follows the end of one stream, and keeps its latest pages, so that most clients need no query of their own."""

    def __init__(self, shared: hub.Hub, name: str) -> None:
        super().__init__(shared)
        self.name = name
        self.cursor: Cursor | None = None
        self._pages: list[tuple[int, Page]] = []  # each with the position that it follows
        shared.listen()

    async def poll(self) -> bool:
        """Read the next page."""
        try:
            page = await self.hub.call(self._read)
        except Exception:  # Each client then reads by itself, and its response raises the error.
            self.cursor = None
            return False
        if page is None:
            return False
        if self.cursor is None or page.is_reset or page.end.identity != self.cursor.identity:
            self._pages.clear()
        if self.cursor and page.entries:
            self._trim()
            self._pages.append((self.cursor.position, page))
        self.cursor = page.end
        if page.has_more:
            self.due.set()
        return len(page.entries) == PAGE_ENTRIES or page.size >= PAGE_BYTES

    def page_after(self, cursor: Cursor | None) -> Page | None:
        """Return the kept page that continues after a cursor, an empty page at the end, or None if there is neither."""
        end = self.cursor
        if cursor is None or end is None or cursor.identity != end.identity:
            return None
        if cursor.position >= end.position:
            return Page(cursor)
        return next((page for after, page in reversed(self._pages) if after <= cursor.position), None)

    def _read(self) -> Page:
        self.stream_id = logs.find(self.name).id
        return read_page(self.name, self.cursor)

    def _trim(self) -> None:
        entries = characters = 0
        for count, (_, page) in enumerate(reversed(self._pages), 1):
            entries, characters = entries + len(page.entries), characters + page.size
            if entries >= KEPT_ENTRIES or characters >= KEPT_CHARACTERS:
                del self._pages[:-count]
                return


class StreamClient(responses.Client):
    """One browser's place in a stream."""

    def __init__(self, name: str, cursor: Cursor | None, render: Callable[[Entry], Any] | None) -> None:
        self._name = name
        self._cursor = cursor
        self._last_id = cursor  # where the browser would resume
        self._render = render
        self._view = None if render is None else ViewContext()
        self._has_caught_up = False

    def poll(self) -> Iterator[bytes]:
        """Yield the events of the available entries."""
        for _ in range(MAX_POLL_PAGES):
            page = read_page(self._name, self._cursor)
            yield self._events(page)
            if not page.has_more:
                return

    def feed(self) -> hub.Feed:
        """Return the stream's feed."""
        return hub.feed_for(StreamFeed, self._name)

    async def receive(self, feed: StreamFeed) -> bytes:
        """Return the events of the next page, from the feed's memory if possible."""
        if self._view:
            await self._view.enter_event_loop()
        cursor, page = self._cursor, feed.page_after(self._cursor)
        if page is not None:
            self._has_caught_up |= not page.entries
        elif self._has_caught_up and cursor and feed.cursor and cursor.identity == feed.cursor.identity:
            self.is_finished = True  # It has fallen too far behind.
            return b""
        else:
            page = await feed.hub.call(read_page, self._name, cursor)
        if page is None or (page.end == cursor and not page.is_reset):
            await feed.polled.wait()
            return b""
        return self._events(page)

    def bookmark(self) -> bytes:
        """Return a `position` event if entries were skipped. Firefox would ignore an id without an event."""
        return b"" if self._cursor == self._last_id else self._event("position", self._cursor, name="position")

    def _event(self, data: Any, id: Cursor | None, name: str = "") -> bytes:
        encoded, self._last_id = responses.event(data, id=id, name=name), id
        return encoded

    def _events(self, page: Page) -> bytes:
        before, self._cursor = self._cursor, page.end
        if page.is_reset:
            return self._event("reset", page.end, name="reset")
        if before is None:
            return self.bookmark()
        if self._view and page.entries:
            return self._view.run(self._entry_events, page, before)
        return self._entry_events(page, before)

    def _entry_events(self, page: Page, before: Cursor) -> bytes:
        events: list[bytes] = []
        failures: list[tuple[Cursor, Exception]] = []
        render, last_id = self._render, self._last_id
        for entry, id in zip(page.entries, page.ids, strict=True):
            if entry.position <= before.position:
                continue
            try:
                if (data := entry.payload if render is None else render(entry)) is not None:
                    events.append(self._event(data, id))
            except Exception as error:
                if isinstance(error, DatabaseError) and is_connection_loss(error):  # The entry is not at fault.
                    self._cursor, self._last_id = before, last_id
                    raise
                failures.append((id, error))
        if failures:
            _log_skipped(self._name, len(failures), *failures[0])
        return b"".join(events)


def _log_skipped(name: str, count: int, first: Cursor, error: Exception) -> None:
    if (key := (name, first, type(error))) not in _logged.copy():  # Another thread may append meanwhile.
        _logged.append(key)
        message = "Skipped entry %d of stream %r, and %d more, in a live response, because rendering failed."
        logger.error(message, first.position, name, count - 1, exc_info=error)
