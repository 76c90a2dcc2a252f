"""Clients that read server-sent events from a real server."""

from __future__ import annotations

import contextlib
import http.client
import io
import socket
import threading
from collections.abc import Iterator

from tests.live.reading import Browser, Event
from tests.processes.support.harness import TIMEOUT_SECONDS, until

RECONNECT_SECONDS = 0.1  # A browser waits as long as `retry:` says, which would only slow the tests down.


class Response:
    """One request. Only iterating reads the body, so a test can also play a client that has stopped reading."""

    def __init__(self, port: int, path: str, headers: dict[str, str], last_id: str = "") -> None:
        self.retry, self.comments = None, 0
        self._browser = Browser(None, last_id)
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_SECONDS)
        headers = {"Accept-Encoding": "gzip", **headers, **({"Last-Event-ID": last_id} if last_id else {})}
        try:
            self._connection.request("GET", path, headers=headers)
            self._socket = self._connection.sock
            self.body = self._connection.getresponse()
        except BaseException:
            self._connection.close()
            raise
        self.status, self.headers = self.body.status, self.body.headers
        self._events = self._parse()

    @property
    def last_id(self) -> str:
        return self._browser.last_id

    def __iter__(self) -> Iterator[Event]:
        return self

    def __next__(self) -> Event:
        return next(self._events)

    def _lines(self) -> Iterator[str]:
        """Yield complete lines until the response ends or breaks off. CR, LF and CRLF all end a line."""
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            for line in io.TextIOWrapper(self.body, encoding="utf-8", newline=None):
                if line.endswith("\n"):
                    yield line

    def _parse(self) -> Iterator[Event]:
        block: list[str] = []
        for line in self._lines():
            block.append(line)
            self.comments += line.startswith(":")
            if line.startswith("retry:"):
                self.retry = int(line.removeprefix("retry:"))
            elif line == "\n":
                yield from self._browser.parse("".join(block).encode())
                block.clear()

    def interrupt(self) -> None:
        """Disconnect, and so wake another thread that is reading."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.body.close()
        self._connection.close()


class EventSource:
    """Collects events in a thread. Like a browser, it resumes when a response ends and gives up on any status but 200."""

    def __init__(self, port: int, path: str, headers: dict[str, str], last_id: str = "") -> None:
        self.events: list[Event] = []
        self.responses = [Response(port, path, headers, last_id)]
        self._request = (port, path, headers)
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while True:
            with contextlib.closing(self.responses[-1]) as response:
                kind = response.headers.get_content_type()
                if self._closed.is_set() or (response.status, kind) != (200, "text/event-stream"):
                    return
                for event in response:
                    self.events.append(event)
            if self._closed.wait(RECONNECT_SECONDS):
                return
            self.responses.append(Response(*self._request, response.last_id))

    @property
    def has_stopped(self) -> bool:
        return not self._thread.is_alive()

    def wait_for(self, data: object) -> list[str]:
        """Wait for an event with this data, and return the data of all events so far."""

        def has_arrived() -> bool:
            has_stopped = self.has_stopped
            found = any(event.data == str(data) for event in reversed(self.events))
            assert found or not has_stopped, f"The client gave up after status {self.responses[-1].status}."
            return found

        until(has_arrived)
        return [event.data for event in self.events]

    def close(self) -> None:
        self._closed.set()
        self.responses[-1].interrupt()
        self._thread.join(TIMEOUT_SECONDS)


def numbers(first: int, last: int) -> list[str]:
    """Return the data of the events whose payloads are these numbers, including the last."""
    return [str(number) for number in range(first, last + 1)]
