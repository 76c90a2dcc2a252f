"""
Count the round trips of PostgreSQL's clients, and the commits that would wait for a synchronous standby.

The counter is a relay that reads the protocol. Its server expects a standby that does not exist, so each durable commit
blocks. The relay counts that wait and cancels it, upon which the commit returns with a warning. No count depends on time.
"""

from __future__ import annotations

import contextlib
import select
import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from tools.benchmarks.latency_relay import HOST
from tools.benchmarks.server import Database, Server, socket_path

# The settings of a server whose commits can be counted. Only the sessions of a counted database wait.
ABSENT_STANDBY: Final = {"synchronous_standby_names": "absent", "synchronous_commit": "local", "fsync": "off"}
RELEASE: Final = "SELECT pg_cancel_backend(pid) FROM pg_stat_get_activity(%s) WHERE wait_event = 'SyncRep'"
POLL_SECONDS: Final = 0.002


@dataclass
class Trip:
    """The requests that a client sent before it had all their replies."""

    application: str
    began: float
    commits: int = 0
    transactions: int = 0  # that ended, including those that wrote nothing


@contextlib.contextmanager
def counted(server: Server, database: Database, *, has_standby: bool = True) -> Iterator[tuple[Database, list[Trip]]]:
    """Yield the database's address at the relay, and a list that receives the trips. Logins are not counted."""
    trips: list[Trip] = []

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with socket.socket(socket.AF_UNIX) as backend, contextlib.suppress(ConnectionError):
                backend.connect(socket_path(server.admin))
                _Session(server, self.request, backend, trips).run(POLL_SECONDS if has_standby else None)

    server.admin.execute(f"ALTER DATABASE {database.name} SET synchronous_commit = on")
    with socketserver.ThreadingTCPServer((HOST, 0), Handler) as relay:
        relay.socket.listen(socket.SOMAXCONN)  # Many workers connect at once.
        threading.Thread(target=relay.serve_forever, args=[0.05]).start()
        try:
            yield (
                replace(database, url=f"postgresql://postgres@{HOST}:{relay.server_address[1]}/{database.name}"),
                trips,
            )
        finally:
            relay.shutdown()


class _Session:
    def __init__(self, server: Server, client: socket.socket, backend: socket.socket, trips: list[Trip]) -> None:
        self.server, self.client, self.backend, self.trips = server, client, backend, trips
        self.application, self.pid = "", 0
        self.trip, self.unanswered = Trip("", 0), 1  # the login

    def run(self, poll_seconds: float | None) -> None:
        while len(startup := _read_sized(self.client)) == 8:  # a request for encryption
            self.client.sendall(b"N")
        self.backend.sendall(startup)
        while True:
            ready = select.select([self.client, self.backend], [], [], poll_seconds if self.unanswered else None)[0]
            if self.client in ready:
                self.pass_request()
            elif ready:
                self.pass_reply()
            elif self.server.admin.execute(RELEASE, [self.pid]).fetchall():
                self.trip.commits += 1
                while self.pass_reply() != b"N":  # Wait for the warning, so that no wait is cancelled twice.
                    pass

    def pass_request(self) -> None:
        kind, body = _read(self.client, 1), _read_sized(self.client)
        if kind in b"QS":  # The server ends its reply to each Query and Sync with ReadyForQuery.
            if not self.unanswered:
                self.trip = Trip(self.application, time.time())
                self.trips.append(self.trip)
            self.unanswered += 1
        self.backend.sendall(kind + body)

    def pass_reply(self) -> bytes:
        kind, body = _read(self.backend, 1), _read_sized(self.backend)
        if kind == b"Z":  # ReadyForQuery
            self.unanswered -= 1
            self.trip.transactions += body[4:] == b"I"
        elif kind == b"K":  # BackendKeyData
            self.pid = int.from_bytes(body[4:8])
        elif kind == b"S" and body[4:].startswith(b"application_name\0"):  # ParameterStatus
            self.application = body[4:].split(b"\0")[1].decode()
        self.client.sendall(kind + body)
        return kind


def _read_sized(source: socket.socket) -> bytes:
    size = _read(source, 4)
    return size + _read(source, int.from_bytes(size) - 4)


def _read(source: socket.socket, size: int) -> bytes:
    data = source.recv(size, socket.MSG_WAITALL)
    if len(data) < size:
        raise ConnectionResetError
    return data
