"""Call the live responses without a server, and parse their events as a browser does."""

import asyncio
import json
import re
from contextlib import asynccontextmanager
from typing import NamedTuple

from django.test import AsyncRequestFactory, RequestFactory

from tests.support.waiting import TIMEOUT_SECONDS


class Event(NamedTuple):
    name: str
    data: str
    id: str

    @property
    def json(self):
        return json.loads(self.data)

    @property
    def position(self):
        return int(self.id.partition("-")[0])


class Browser:
    """Requests one view again and again, and remembers the last event's id."""

    def __init__(self, view, last_id="", **query):
        self.view, self.last_id, self.query = view, last_id, query

    def request(self, factory=RequestFactory):
        return self.view(
            factory().get("/", self.query, headers={"Last-Event-ID": self.last_id} if self.last_id else {})
        )

    def poll(self):
        """Return the events of one WSGI response."""
        return self.parse(b"".join(self.request().streaming_content))

    def data(self):
        return [event.json if event.name == "message" else event.name for event in self.poll()]

    def parse(self, body):
        events, name, data, id = [], "message", [], self.last_id
        for line in re.split(r"\r\n|[\r\n]", body.decode())[:-1]:
            field, _, value = line.partition(":")
            value = value.removeprefix(" ")
            if not line:
                if data:  # Firefox ignores the id of a block without data.
                    self.last_id = id
                    events += [Event(name, "\n".join(data), id)] if name != "position" else []
                name, data = "message", []
            elif field == "data":
                data.append(value)
            elif field == "event":
                name = value
            elif field == "id":
                id = value
        return events

    @asynccontextmanager
    async def connected(self):
        """Yield a queue of the events of one ASGI response. None marks the response's end."""
        events = asyncio.Queue()

        async def read():
            try:
                rest = b""
                async for chunk in self.request(AsyncRequestFactory):
                    whole, end, rest = (rest + chunk).rpartition(b"\n\n")
                    for event in self.parse(whole + end):
                        events.put_nowait(event)
            finally:
                events.put_nowait(None)

        task = asyncio.create_task(read())
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                yield events
        finally:
            task.cancel()
            await asyncio.wait([task])
            if not task.cancelled():
                task.result()
