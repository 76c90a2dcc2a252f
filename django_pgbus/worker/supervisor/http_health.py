"""
The worker's HTTP endpoints for liveness and readiness probes.

- GET /live returns 200 while the supervisor's main loop is running. 503 means that the worker should be restarted.
- GET /ready returns 200 while all worker processes are working. Otherwise it returns 503 with the reasons, such as a
  process that is starting, stalled, stopping or cut off from the database, or output that nothing reads. A recycled
  process that finishes its jobs beside its replacement counts as working.

The endpoints are off unless `PGBUS["HEALTH_PORT"]` or `--health-port` is set. By default they listen on all interfaces,
because probes come from outside the container. Use `--health-port 127.0.0.1:8001` to keep them local. Responses contain
process names, states and counts, but no task names, arguments or keys.
"""

from __future__ import annotations

import json
import socket
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import TCPServer
from typing import Any, Final, Protocol

from django_pgbus.worker.console import full_outputs
from django_pgbus.worker.shutdown import ShutdownStage

ALL_INTERFACES: Final = ""
MAX_ITERATION_SECONDS: Final = 30.0  # The supervisor counts as hung if its main loop has not run for this long.
CLIENT_TIMEOUT_SECONDS: Final = 5.0
MAX_FULL_OUTPUT_SECONDS: Final = 5.0  # A healthy pipe can be full for a moment.


class _Slot(Protocol):
    name: str
    failures: int
    is_replaced: bool

    @property
    def supervised(self) -> Any: ...

    @property
    def watchdog(self) -> Any: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class SupervisorStatus:
    """The reasons why the worker is not live or not ready (empty if it is), and the details of each process."""

    not_live: list[str]
    not_ready: list[str]
    processes: list[dict[str, Any]]

    @classmethod
    def of(cls, slots: Iterable[_Slot], *, level: ShutdownStage, turned: float, lost: int) -> SupervisorStatus:
        """
        Build the status. `turned` is the monotonic time of the main loop's last iteration.

        `lost` is the number of jobs of exited processes that have not been requeued yet.
        """
        now = time.monotonic()
        not_live = [f"main loop has not run for {now - turned:.0f} s"] if now - turned > MAX_ITERATION_SECONDS else []
        processes = [_process(slot, now) for slot in slots]
        reasons = [f"{process['name']}: {reason}" for process in processes if (reason := process["reason"])]
        if level > ShutdownStage.RUN:
            reasons.append("stopping")
        if lost:
            reasons.append(f"{lost} jobs of exited processes are waiting to be requeued")
        return cls(not_live=not_live, not_ready=not_live + reasons, processes=processes)


def _process(slot: _Slot, now: float) -> dict[str, Any]:
    """Return one worker process's entry in the health response. `reason` says why it is not ready, or is empty."""
    supervised, watchdog = slot.supervised, slot.watchdog
    if supervised is None:
        reason = f"exited {slot.failures} times in a row, restarting" if slot.failures else "not running"
        return {"name": slot.name, "pid": None, "state": "down", "reason": reason}
    reported = supervised.reported.state
    state = supervised.reported.phase
    if watchdog is not None and watchdog.stalled:
        reason = f"no heartbeat for {now - supervised.reported_at:.0f} s"
    elif reported.get("database") is False:
        reason = "database away"
    elif state == "running" and reported.get("troubles"):
        reason = ", ".join(reported["troubles"])
    else:
        reason = "" if state == "running" or slot.is_replaced else state
    return {
        "name": slot.name,
        "pid": supervised.pid,
        "state": state,
        "reason": reason,
        "running": reported.get("running", 0),
        "done": supervised.reported.done,
        "listening": reported.get("listening"),
        "beat_age": round(now - supervised.reported_at, 1),
    }


class OutputWatch:
    """Notices that stdout or stderr stays full. All processes of a worker share them, so every write then waits."""

    def __init__(self) -> None:
        self._full_since: dict[str, float] = {}

    def check(self) -> None:
        """Look at the outputs. The server's thread calls this, because the main loop may itself wait in a log call."""
        now = time.monotonic()
        self._full_since = {name: self._full_since.get(name, now) for name in full_outputs()}

    def reasons(self) -> list[str]:
        """Return the reasons for `/ready`."""
        now = time.monotonic()
        return [
            f"{name} has been blocked for {now - since:.0f} s; check the program that reads it"
            for name, since in self._full_since.items()
            if now - since > MAX_FULL_OUTPUT_SECONDS
        ]


class HealthServer:
    """An HTTP server that answers health probes in background threads."""

    def __init__(self, address: tuple[str, int], get_status: Callable[[], SupervisorStatus]) -> None:
        """Bind to `address`. Raise OSError if the port is in use."""
        self._server = _Server(address, get_status)
        self.port: int = self._server.server_address[1]
        self._thread = threading.Thread(target=self._server.serve_forever, name="pgbus-health", daemon=True)

    def start(self) -> None:
        """Start serving requests."""
        self._thread.start()

    def close(self) -> None:
        """Stop the server and release the port."""
        if self._thread.is_alive():
            self._server.shutdown()
        self._server.server_close()


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    block_on_close = False

    def __init__(self, address: tuple[str, int], get_status: Callable[[], SupervisorStatus]) -> None:
        self._output = OutputWatch()
        host, port = address
        if host == ALL_INTERFACES and socket.has_dualstack_ipv6():
            host = "::"
        if ":" in host:
            self.address_family = socket.AF_INET6
        super().__init__((host, port), _handler(get_status, self._output))

    def service_actions(self) -> None:
        """Check the output. `serve_forever()` calls this at least twice a second."""
        self._output.check()

    def server_bind(self) -> None:
        """Bind without the DNS lookup of the host name that HTTPServer would make."""
        if self.address_family == socket.AF_INET6 and socket.has_dualstack_ipv6():
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)  # "::" also accepts IPv4.
        TCPServer.server_bind(self)
        self.server_name, self.server_port = self.server_address[:2]  # type: ignore[assignment]

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore request errors, such as a client that has disconnected."""


def _handler(get_status: Callable[[], SupervisorStatus], output: OutputWatch) -> type[BaseHTTPRequestHandler]:
    """Return a request handler class that answers /live and /ready from `get_status()` and `output`."""

    class Handler(BaseHTTPRequestHandler):
        timeout = CLIENT_TIMEOUT_SECONDS
        server_version = "pgbus"
        sys_version = ""

        def do_GET(self) -> None:
            status = get_status()
            path = self.path.partition("?")[0].rstrip("/")
            reasons = {"/live": status.not_live, "/ready": status.not_ready + output.reasons()}.get(path)
            if reasons is None:
                self._answer(HTTPStatus.NOT_FOUND, {"known": ["/live", "/ready"]})
                return
            body = {"ok": not reasons, "reasons": reasons, "processes": status.processes}
            self._answer(HTTPStatus.SERVICE_UNAVAILABLE if reasons else HTTPStatus.OK, body)

        do_HEAD = do_GET  # noqa: N815  (the name is the standard library's)

        def _answer(self, code: HTTPStatus, body: dict[str, Any]) -> None:
            content = json.dumps(body).encode()
            self.send_response(code)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(content)))
            self.send_header("Cache-Control", "no-store")
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(content)

        def log_message(self, format: str, *args: Any) -> None:
            """Do not log requests, because probes arrive every few seconds."""

    return Handler
