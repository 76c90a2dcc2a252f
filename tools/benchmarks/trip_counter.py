"""Count the round trips and transactions of PostgreSQL's clients, with a relay that reads the protocol."""

from __future__ import annotations

import contextlib
import select
import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace

from tools.benchmarks.latency_relay import HOST
from tools.benchmarks.server import Database, Server, socket_path


@dataclass
class Trip:
    """The requests that a client sent before it had all their replies."""

    application: str
    began: float
    transactions: int = 0  # that ended, including those that wrote nothing


@contextlib.contextmanager
def counted(server: Server, database: Database) -> Iterator[tuple[Database, list[Trip]]]:
    """Yield the database's address at the relay, and a list that receives the trips. Logins are not counted."""
    trips: list[Trip] = []

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with socket.socket(socket.AF_UNIX) as backend, contextlib.suppress(ConnectionError):
                backend.connect(socket_path(server.admin))
                _Session(self.request, backend, trips).run()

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
    def __init__(self, client: socket.socket, backend: socket.socket, trips: list[Trip]) -> None:
        self.client, self.backend, self.trips = client, backend, trips
        self.application = ""
        self.trip, self.unanswered = Trip("", 0), 1  # the login

    def run(self) -> None:
        while len(startup := _read_sized(self.client)) == 8:  # a request for encryption
            self.client.sendall(b"N")
        self.backend.sendall(startup)
        while True:
            ready = select.select([self.client, self.backend], [], [])[0]
            if self.client in ready:
                self.pass_request()
            else:
                self.pass_reply()

    def pass_request(self) -> None:
        kind, body = _read(self.client, 1), _read_sized(self.client)
        if kind in b"QS":  # The server ends its reply to each Query and Sync with ReadyForQuery.
            if not self.unanswered:
                self.trip = Trip(self.application, time.time())
                self.trips.append(self.trip)
            self.unanswered += 1
        self.backend.sendall(kind + body)

    def pass_reply(self) -> None:
        kind, body = _read(self.backend, 1), _read_sized(self.backend)
        if kind == b"Z":  # ReadyForQuery
            self.unanswered -= 1
            self.trip.transactions += body[4:] == b"I"
        elif kind == b"S" and body[4:].startswith(b"application_name\0"):  # ParameterStatus
            self.application = body[4:].split(b"\0")[1].decode()
        self.client.sendall(kind + body)


def _read_sized(source: socket.socket) -> bytes:
    size = _read(source, 4)
    return size + _read(source, int.from_bytes(size) - 4)


def _read(source: socket.socket, size: int) -> bytes:
    data = source.recv(size, socket.MSG_WAITALL)
    if len(data) < size:
        raise ConnectionResetError
    return data
