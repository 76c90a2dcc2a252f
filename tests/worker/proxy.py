"""A TCP proxy for the test database that can stop forwarding data while keeping a connection open."""

from __future__ import annotations

import contextlib
import socket
import threading
from dataclasses import dataclass


@dataclass
class Link:
    sockets: tuple[socket.socket, socket.socket]
    hello: bytes = b""  # the start-up message, which has the application name
    drops_requests: bool = False
    drops_answers: bool = False


class Proxy:
    def __init__(self, host, port):
        self.links = []
        self.drops_new = False
        self._target = (host, port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._serve, daemon=True).start()

    def named(self, purpose):
        return [link for link in self.links if f"pgbus {purpose}\0".encode() in link.hello]

    def close(self):
        for one in (self._listener, *(end for link in self.links for end in link.sockets)):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()

    def _serve(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                if self.drops_new:
                    client.close()
                    continue
                link = Link((client, self._connect()))
                self.links.append(link)
                for is_request in (True, False):
                    threading.Thread(target=self._pump, args=[link, is_request], daemon=True).start()

    def _connect(self):
        host, port = self._target
        if not host.startswith("/"):
            return socket.create_connection((host, port))
        server = socket.socket(socket.AF_UNIX)
        server.connect(f"{host}/.s.PGSQL.{port}")
        return server

    def _pump(self, link, is_request):
        source, target = link.sockets if is_request else reversed(link.sockets)
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                link.hello = link.hello or data
                if not (link.drops_requests if is_request else link.drops_answers):
                    target.sendall(data)
            if not (link.drops_requests or link.drops_answers):
                target.shutdown(socket.SHUT_RDWR)
