"""A WSGI wrapper for the live server that keeps one test's requests out of the flush that follows it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Condition
from typing import Any

TIMEOUT = 30  # seconds


class Gate:
    """Serve requests only while a test runs, and let the browser cache static files."""

    def __init__(self, application: Any) -> None:
        self.application = application
        self.changed = Condition()
        self.is_open = False
        self.active = 0

    def __call__(self, environ: dict[str, Any], start_response: Any) -> Any:
        if environ["PATH_INFO"].startswith("/static/"):
            cached = ("Cache-Control", "max-age=3600")
            return self.application(environ, lambda status, headers: start_response(status, [*headers, cached]))
        with self.changed:
            if not self.is_open:
                start_response("503 Service Unavailable", [("Content-Length", "0")])
                return []
            self.active += 1
        try:
            response = self.application(environ, start_response)
            if response.get("Content-Type") == "text/event-stream":  # A live response runs its queries when it is read.
                response.streaming_content = list(response.streaming_content)
            return response
        finally:
            with self.changed:
                self.active -= 1
                self.changed.notify_all()

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Serve requests, then wait for those in progress: their locks could deadlock with the flush."""
        self.is_open = True
        try:
            yield
        finally:
            with self.changed:
                self.is_open = False
                assert self.changed.wait_for(lambda: not self.active, TIMEOUT), "a request is still running"
