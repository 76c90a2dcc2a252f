"""
Add network latency to a local server, without the privileges that netem needs.

A process of its own accepts TCP connections on loopback and passes them to the server's Unix socket. It holds each request
for the whole latency and passes replies at once, which needs half as many timers as a delay in each direction. Requests
that follow each other wait at the same time, as they would on a wire.
"""

from __future__ import annotations

import contextlib
import select
import socket
import subprocess
import sys
import time
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

HOST: Final = "127.0.0.1"


class LatencyRelay:
    """The relay's process, which listens on `port`. It ends with `close()`, or when this process ends."""

    def __init__(self, upstream: str, seconds: float) -> None:
        self._seconds = seconds
        command = [sys.executable, "-I", __file__, upstream]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.port = self._set_latency(seconds)

    @contextlib.contextmanager
    def without_latency(self) -> Iterator[None]:
        """Pass requests at once during a block that is not measured."""
        self._set_latency(0)
        try:
            yield
        finally:
            self._set_latency(self._seconds)

    def close(self) -> None:
        self._process.communicate()

    def _set_latency(self, seconds: float) -> int:
        assert self._process.stdout is not None
        print(seconds, file=self._process.stdin, flush=True)
        return int(self._process.stdout.readline())


@dataclass(eq=False)
class _End:
    """One socket of a connection, and the data to be written to it, with due times. Empty data closes the connection."""

    socket: socket.socket
    is_server: bool
    other: _End = field(init=False)
    outgoing: deque[tuple[float, bytes]] = field(default_factory=deque)

    def fileno(self) -> int:
        return self.socket.fileno()


class _Loop:
    def __init__(self, upstream: str) -> None:
        self.upstream, self.latency = upstream, 0.0
        self.listener = socket.create_server((HOST, 0))
        self.reading: set[_End] = set()
        self.writing: set[_End] = set()

    def run(self) -> None:
        while True:
            full = {end for end in list(self.writing) if not self.write(end)} & self.writing
            due = min((end.outgoing[0][0] for end in self.writing - full), default=None)
            timeout = None if due is None else max(0, due - time.monotonic())
            # epoll, and asyncio with it, would round the timeout up to whole milliseconds.
            for ready in select.select([sys.stdin, self.listener, *self.reading], full, [], timeout)[0]:
                if ready is self.listener:
                    self.accept()
                elif ready is not sys.stdin:
                    self.read(ready)
                elif line := sys.stdin.readline():
                    self.latency = float(line)
                    print(self.listener.getsockname()[1], flush=True)
                else:
                    return

    def accept(self) -> None:
        client = _End(self.listener.accept()[0], is_server=False)
        server = _End(socket.socket(socket.AF_UNIX), is_server=True)
        client.other, server.other = server, client
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        server.socket.connect(self.upstream)
        self.reading |= {client, server}

    def read(self, end: _End) -> None:
        due = time.monotonic() + (0 if end.is_server else self.latency)
        try:
            data = end.socket.recv(65536)
        except ConnectionError:
            data = b""
        if not data:
            self.reading.remove(end)
        end.other.outgoing.append((due, data))
        self.writing.add(end.other)

    def write(self, end: _End) -> bool:
        """Write the data that is due. Return False if the socket's buffer is full."""
        while end.outgoing and end.outgoing[0][0] <= time.monotonic():
            due, data = end.outgoing[0]
            try:
                sent = end.socket.send(data, socket.MSG_DONTWAIT)
            except BlockingIOError:
                return False
            except ConnectionError:
                sent = 0
            if not sent:
                self.disconnect(end)
            elif sent < len(data):
                end.outgoing[0] = (due, data[sent:])
            else:
                end.outgoing.popleft()
        if not end.outgoing:
            self.writing.discard(end)
        return True

    def disconnect(self, end: _End) -> None:
        for one in (end, end.other):
            self.reading.discard(one)
            self.writing.discard(one)
            one.outgoing.clear()
            one.socket.close()


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        _Loop(sys.argv[1]).run()
