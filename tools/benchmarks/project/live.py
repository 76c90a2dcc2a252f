"""The web server and the producer of the `live` benchmark."""

from __future__ import annotations

import socket
import time

import uvicorn
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.db import transaction
from django.http import HttpRequest, HttpResponseBase
from django.urls import path

from django_pgbus import Stream, live
from django_pgbus.live import hub
from tools.benchmarks import counters, turns
from tools.benchmarks.payload import ARGUMENTS
from tools.benchmarks.project import driver

assert driver  # has set Django up
orders = Stream("orders")


def events(request: HttpRequest, shop: int) -> HttpResponseBase:
    """Send one shop's entries. This view runs no query, so that all statements are the package's."""
    return live.stream_response(
        request, orders, render=lambda entry: entry.payload if entry.payload["shop"] == shop else None
    )


urlpatterns = [path("events/<int:shop>/", events)]


def work(lifetime: str) -> None:
    """Serve on a free loopback port, which is written to the file `port`."""
    settings.ROOT_URLCONF = __name__
    settings.ALLOWED_HOSTS = ["127.0.0.1"]
    hub.MAX_RESPONSE_SECONDS = float(lifetime)
    config = uvicorn.Config(get_asgi_application(), lifespan="off", log_level="warning", timeout_graceful_shutdown=1)
    # asyncio sets TCP_NODELAY only on sockets that name their protocol.
    with socket.socket(proto=socket.IPPROTO_TCP) as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen(config.backlog)
        (counters.RUN / "port").write_text(str(listener.getsockname()[1]))
        uvicorn.Server(config).run([listener])


def create() -> str:
    """Create the stream with an entry that no client wants, and return the position after it."""
    orders.ensure()
    orders.append({"shop": None})
    return live.position(orders)


def append(count: int, rate: int, shops: int) -> list[float]:
    """Append entries for each shop in turn, one per transaction, and return the time of each commit."""
    commits: list[float] = []
    began = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began + number / rate - time.monotonic()))
        with transaction.atomic():
            # Registered first, so that it runs before the notification is sent.
            transaction.on_commit(lambda: commits.append(time.time()))
            orders.append({**ARGUMENTS, "number": number, "shop": number % shops})
    return commits


def serve() -> None:
    turns.serve(create, append)
