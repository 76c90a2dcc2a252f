"""
A simulated payment gateway. It runs locally, charges each order number only once, and sometimes fails.

Two percent of charges fail. The failures are seeded by order number and request count, so they are reproducible. Half
of them happen after the charge, like a lost response: the caller must retry without paying twice.
"""

from __future__ import annotations

import json
import random
import threading
import time
from collections import Counter
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Gateway:
    """The gateway server and its request counts. Use it as a context manager to serve requests."""

    def __init__(self, *, port: int = 0, failures: float = 0.02, seed: int = 1997, latency: float = 0.005) -> None:
        self.failures = failures
        self.seed = seed
        self.latency = latency
        self.asked: Counter[int] = Counter()
        self.charged: dict[int, int] = {}
        self.refunded: dict[int, int] = {}
        self.confirmed = 0
        self.failed = 0
        self._lock = threading.Lock()
        self._server = _Server(("127.0.0.1", port), _handler_of(self))
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}"

    def __enter__(self) -> Gateway:
        threading.Thread(target=self._server.serve_forever, name="gateway", daemon=True).start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def charge(self, order: int, cents: int) -> tuple[HTTPStatus, dict[str, Any]]:
        """Handle and count one charge request. Return the HTTP status and the response body."""
        time.sleep(self.latency)
        with self._lock:
            self.asked[order] += 1
            outcome = random.Random(f"{self.seed}/{order}/{self.asked[order]}").random()
            if outcome < self.failures / 2:
                self.failed += 1
                return HTTPStatus.SERVICE_UNAVAILABLE, {"error": "try again"}
            if order in self.refunded:  # The refund overtook a charge that was in flight.
                self.failed += 1
                return HTTPStatus.CONFLICT, {"error": f"order {order} was cancelled"}
            if self.charged.setdefault(order, cents) != cents:
                return HTTPStatus.CONFLICT, {"error": f"order {order} was charged with another amount"}
            if outcome < self.failures:
                self.failed += 1
                return HTTPStatus.GATEWAY_TIMEOUT, {"error": "charged, but the response was lost"}
            self.confirmed += 1
            return HTTPStatus.OK, {"reference": f"charge-{order}"}

    def refund(self, order: int) -> tuple[HTTPStatus, dict[str, Any]]:
        """Refund the order's charge, if there is one, and reject later charges for it."""
        with self._lock:
            return HTTPStatus.OK, {"cents": self.refunded.setdefault(order, self.charged.get(order, 0))}


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 128  # All worker threads may connect at the same time.

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore dropped connections, because the demo kills workers on purpose."""


def _handler_of(gateway: Gateway) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if self.path == "/refunds":
                status, answer = gateway.refund(int(asked["order"]))
            else:
                status, answer = gateway.charge(int(asked["order"]), int(asked["cents"]))
            body = json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: Any) -> None:
            """Suppress request logging, which would break up the progress bar."""

    return Handler
