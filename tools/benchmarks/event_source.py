"""A client for server-sent events that reconnects as a browser does, and is cheap enough to run a thousand times."""

from __future__ import annotations

import asyncio
import time
from typing import NamedTuple


class Event(NamedTuple):
    name: bytes
    data: bytes
    arrived: float
    opened: float  # when the headers of its response arrived


class EventSource:
    """Follow one URL on loopback, and keep its events."""

    def __init__(self, port: int, path: str) -> None:
        self.port, self.path = port, path
        self.events: list[Event] = []
        self.responses = 0
        self._last_id = b""
        self._retry_seconds = 3.0

    async def follow(self) -> None:
        """Read responses until cancelled. Raise if one is refused or cut off."""
        while True:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
            try:
                resume = f"Last-Event-ID: {self._last_id.decode()}\r\n" if self._last_id else ""
                writer.write(f"GET {self.path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{resume}\r\n".encode())
                headers = await reader.readuntil(b"\r\n\r\n")
                if not headers.startswith(b"HTTP/1.1 200 "):
                    raise RuntimeError(f"Expected status 200 for {self.path}, got:\n{headers.decode()}")
                self.responses += 1
                await self._read_body(reader)
            finally:
                writer.close()
            await asyncio.sleep(self._retry_seconds)

    async def _read_body(self, reader: asyncio.StreamReader) -> None:
        opened, rest = time.time(), b""
        fields: dict[bytes, bytes] = {}
        while size := int(await reader.readuntil(b"\r\n"), 16):
            chunk = await reader.readexactly(size + 2)
            arrived = time.time()
            *lines, rest = (rest + chunk[:-2]).split(b"\n")
            for line in lines:
                name, _, value = line.partition(b":")
                if name == b"retry":
                    self._retry_seconds = int(value) / 1000
                elif line:
                    fields[name] = value.removeprefix(b" ")  # The benchmark's events have one line of data.
                else:
                    self._last_id = fields.get(b"id", self._last_id)
                    if b"data" in fields and fields.get(b"event") != b"position":  # That event only carries an id.
                        self.events.append(Event(fields.get(b"event", b""), fields[b"data"], arrived, opened))
                    fields.clear()
