"""A response ends when the web server closes its listening socket, whichever server that is."""

import asyncio
import socket
import tempfile
import threading

import pytest
from asgiref.sync import async_to_sync
from django.test import AsyncRequestFactory

from django_pgbus import live
from django_pgbus.live import hub, jobs, listening, responses
from tests.streams.logs import made
from tests.support.waiting import TIMEOUT_SECONDS


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        yield listener


def test_an_accepted_connection_is_not_taken_for_the_listener(listener):
    _, port = address = listener.getsockname()
    with socket.create_connection(address), listener.accept()[0] as accepted:
        accepted.setblocking(False)
        assert listening.find(port) == [listener.fileno()]
        assert listener.fileno() not in listening.find(None)
        listener.close()
        assert listening.find(port) == []


def test_a_unix_socket_is_found():
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as listener:
        listener.setblocking(False)
        listener.bind(f"{folder}/web")
        listener.listen()
        assert listener.fileno() in listening.find(None)


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("closed", ["before the response", "while the database hangs"])
def test_the_response_ends_when_the_socket_is_closed(listener, monkeypatch, closed):
    request, answer = AsyncRequestFactory().get("/"), threading.Event()
    request.scope["server"] = listener.getsockname()
    monkeypatch.setattr(hub, "MAX_RESPONSE_SECONDS", 600)
    monkeypatch.setattr(jobs, "read_states", lambda *args: answer.wait() and {})
    if closed == "before the response":
        monkeypatch.setattr(hub, "UNWATCHED_RESPONSE_SECONDS", 0.1)
        listener.close()
        answer.set()

    async def read():
        async with asyncio.timeout(TIMEOUT_SECONDS):
            chunks = aiter(live.job_response(request, 1))
            await anext(chunks)
            listener.close()
            return b"".join([chunk async for chunk in chunks])

    try:
        assert b"data:" not in async_to_sync(read)()
    finally:
        answer.set()


@pytest.mark.django_db(transaction=True)
@pytest.mark.usefixtures("declared")
def test_resets_take_turns_and_a_stopping_server_leaves_them_to_the_next(listener, monkeypatch):
    monkeypatch.setattr(responses, "RECONNECTS_PER_SECOND", 1 / 600)
    monkeypatch.setattr(responses, "MAX_SPREAD_SECONDS", 6000)
    orders, request = made("orders"), AsyncRequestFactory().get("/", {"after": "99"})
    request.scope["server"] = listener.getsockname()

    async def read():
        body = b""
        async for chunk in live.stream_response(request, orders):
            body += chunk
            if b"event: reset" in chunk:
                listener.close()
        return b"event: reset" in body, b"id:" in body

    async def read_all():
        return await asyncio.wait_for(asyncio.gather(read(), read(), read()), TIMEOUT_SECONDS)

    assert sorted(async_to_sync(read_all)()) == [(False, False), (False, False), (True, True)]
