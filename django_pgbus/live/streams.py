"""
`stream_response()`: send a stream's entries to a browser.

Each event's id is a cursor, after which the browser resumes when it reconnects. A `reset` event tells the browser that it
may have missed entries, so that it reloads. Under ASGI, one `StreamFeed` polls for all clients of the process.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Any, Final, NamedTuple

from django.db import Error as DatabaseError
from django.http import HttpRequest
from django.http.response import HttpResponseBase

from django_pgbus.live import hub, responses
from django_pgbus.live.positions import PAGE_BYTES, PAGE_ENTRIES, Cursor, Page, name_of, read_page
from django_pgbus.live.rendering import ViewContext
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.streams import logs
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.stream import Stream
from django_pgbus.utils.reprs import short_repr

logger: Final = logging.getLogger("django_pgbus")

# How much of a stream a process keeps in memory, in addition to the page that it read last.
KEPT_ENTRIES: Final = 1000
KEPT_CHARACTERS: Final = 16 << 20
MAX_POLL_PAGES: Final = 10  # for one response under WSGI

# The latest errors of `render` as (stream, entry, exception class). Every client meets the same error, but one logs it.
_logged_errors: deque[tuple[str, Cursor, type]] = deque(maxlen=100)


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
    after = request.headers.get("Last-Event-ID") or request.GET.get("after")
    cursor = Cursor.parse(after) if after else None
    if after and cursor is None:
        message = f"Expected an event's id or the result of live.position(), got {short_repr(after)}."
        return responses.refusal(HTTPStatus.BAD_REQUEST, message)
    return responses.respond(request, StreamClient(name, cursor, render))


class _KeptPage(NamedTuple):
    after: int  # the position that the page follows
    page: Page


class StreamFeed(hub.Feed):
    """Follows the end of one stream, and keeps its latest pages, so that most clients need no query of their own."""

    def __init__(self, shared: hub.Hub, name: str) -> None:
        super().__init__(shared)
        self.name = name
        self.cursor: Cursor | None = None
        self._pages: list[_KeptPage] = []
        shared.listen()

    async def poll(self) -> bool:
        """Read and keep the next page. Return whether it was full, so that the next poll follows at once."""
        try:
            page = await self.hub.call_or_none(self._read)
        except Exception:  # Each client then reads by itself, and its response raises the error.
            self.cursor = None
            return False
        if page is None:  # The database cannot be read at the moment.
            return False
        if self.cursor is None or page.is_reset or page.end.identity != self.cursor.identity:
            self._pages.clear()  # The next page may not continue the kept ones.
        if self.cursor and page.entries:
            self._trim()
            self._pages.append(_KeptPage(self.cursor.position, page))
        self.cursor = page.end
        # A page that stopped at a gap or is a reset is not full, but the next poll should still come early.
        if page.has_more:
            self.poll_requested.set()
        return len(page.entries) == PAGE_ENTRIES or page.size >= PAGE_BYTES

    def page_after(self, cursor: Cursor | None) -> Page | None:
        """Return the kept page that continues after a cursor, an empty page at the end, or None if there is neither."""
        end = self.cursor
        if cursor is None or end is None or cursor.identity != end.identity:
            return None
        if cursor.position >= end.position:
            return Page(cursor)
        return next((kept.page for kept in reversed(self._pages) if kept.after <= cursor.position), None)

    def _read(self) -> Page:
        self.stream_id = logs.find(self.name).id  # The hub matches notifications by it. The lookup needs this thread.
        return read_page(self.name, self.cursor)

    def _trim(self) -> None:
        """Keep the newest pages, up to the one that reaches a memory limit, and drop the older ones."""
        entries = characters = 0
        for count, kept in enumerate(reversed(self._pages), 1):
            entries += len(kept.page.entries)
            characters += kept.page.size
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
        # `render` runs after the view has returned, but needs the view's language, time zone and tenant.
        self._view_context = None if render is None else ViewContext()
        self._has_caught_up = False

    def poll(self) -> Iterator[bytes]:
        """Yield the events of up to `MAX_POLL_PAGES` pages. The browser gets the rest when it reconnects."""
        for _ in range(MAX_POLL_PAGES):
            page = read_page(self._name, self._cursor)
            yield self._events(page)
            if not page.has_more:
                return

    def feed(self) -> hub.Feed:
        """Return the feed that all clients of this stream share. The first one starts it."""
        return hub.feed_for(StreamFeed, self._name)

    async def receive(self, feed: StreamFeed) -> bytes:
        """Return the events of the next page, from the feed's memory if possible."""
        if self._view_context:
            await self._view_context.enter_event_loop()
        cursor = self._cursor
        page = feed.page_after(cursor)
        if page is not None:
            self._has_caught_up |= not page.entries
        elif self._has_caught_up and cursor and feed.cursor and cursor.identity == feed.cursor.identity:
            # The client had caught up, but has fallen behind all kept pages. End the response; the browser can resume.
            self.is_finished = True
            return b""
        else:  # The client reads for itself, as when it is new, is still catching up, or has another server's cursor.
            page = await feed.hub.call_or_none(read_page, self._name, cursor)
        if page is None or (page.end == cursor and not page.is_reset):  # an outage, or nothing new
            await feed.polled.wait()
            return b""
        return self._events(page)

    def bookmark(self) -> bytes:
        """
        Return a `position` event if the cursor differs from the last id sent, as after entries that `render` skipped.

        The browser then resumes from the cursor. Sending only the id would not do, because Firefox ignores it.
        """
        return b"" if self._cursor == self._last_id else self._event("position", self._cursor, name="position")

    def _event(self, data: Any, id: Cursor | None, name: str = "") -> bytes:
        encoded = responses.event(data, id=id, name=name)
        self._last_id = id
        return encoded

    def _events(self, page: Page) -> bytes:
        before = self._cursor
        self._cursor = page.end
        if page.is_reset:
            return self._event("reset", page.end, name="reset")
        if before is None:  # Without a cursor, the page has no entries. It only finds the position at which to start.
            return self.bookmark()
        if self._view_context and page.entries:
            return self._view_context.run(self._entry_events, page, before)
        return self._entry_events(page, before)

    def _entry_events(self, page: Page, before: Cursor) -> bytes:
        events: list[bytes] = []
        failures: list[tuple[Cursor, Exception]] = []
        render = self._render
        last_id = self._last_id
        for entry, id in zip(page.entries, page.ids, strict=True):
            if entry.position <= before.position:  # A page from the feed can begin before this client's cursor.
                continue
            try:
                data = entry.payload if render is None else render(entry)
                if data is not None:
                    events.append(self._event(data, id))
            except Exception as error:
                if isinstance(error, DatabaseError) and is_connection_loss(error):  # The entry is not at fault.
                    # None of this page's events will be sent, so the browser must resume before it.
                    self._cursor = before
                    self._last_id = last_id
                    raise
                failures.append((id, error))
        if failures:
            first_id, first_error = failures[0]
            _log_skipped(self._name, len(failures), first_id, first_error)
        return b"".join(events)


def _log_skipped(name: str, count: int, first: Cursor, error: Exception) -> None:
    key = (name, first, type(error))
    if key not in _logged_errors.copy():  # Another thread may append meanwhile.
        _logged_errors.append(key)
        message = "Skipped entry %d of stream %r, and %d more, in a live response, because rendering failed."
        logger.error(message, first.position, name, count - 1, exc_info=error)
