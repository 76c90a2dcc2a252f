"""
Find the sockets on which this process accepts requests, to notice when its web server begins to stop.

A stopping server waits for its open responses, and ASGI tells the application only afterwards. A signal handler would
miss a worker that stops after its maximum number of requests. In both cases, the server first closes these sockets.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket


def find(port: int | None) -> list[int]:
    """Return the file descriptors that listen on a port, or on a Unix socket if `port` is None."""
    try:
        descriptors = os.listdir("/dev/fd")
    except OSError:  # as on Windows
        return []
    return [descriptor for descriptor in map(int, descriptors) if is_listening(descriptor, port)]


def is_listening(descriptor: int, port: int | None) -> bool:
    """Return whether a file descriptor listens on a port, or on a Unix socket if `port` is None."""
    with contextlib.suppress(OSError):
        # An event loop has no blocking sockets. After setdefaulttimeout(), wrapping one would make it non-blocking.
        if not os.get_blocking(descriptor):
            borrowed = socket.socket(fileno=descriptor)
            try:
                return borrowed.type == socket.SOCK_STREAM and _is_bound(borrowed, port) and _accepts(borrowed)
            finally:
                borrowed.detach()  # Otherwise, collecting the object would close the server's socket.
    return False


def _is_bound(candidate: socket.socket, port: int | None) -> bool:
    address = candidate.getsockname()
    if isinstance(address, tuple):
        return bool(address[1] == port)
    return bool(address) and port is None  # The address of a Unix socket is its path.


def _accepts(candidate: socket.socket) -> bool:
    with contextlib.suppress(OSError):  # macOS cannot read this option.
        return bool(candidate.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
    # An accepted connection has the same port, but it also has a peer.
    try:
        candidate.getpeername()
    except OSError as error:
        return error.errno == errno.ENOTCONN
    return False
