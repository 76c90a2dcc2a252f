"""Chromium's EventSource behind a real nginx. It would give up for good on the 502 that a restart causes."""

from __future__ import annotations

import signal

import pytest

from tests.live.servers import Nginx, Producer, WebServer, a_stream, needs_nginx, path_of
from tests.live.sse import numbers

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared"), needs_nginx]

FOLLOW = """path => {
    window.received = [];
    window.source = new EventSource(path);
    source.onmessage = event => received.push(event.data);
    source.addEventListener("reset", () => received.push("reset"));
}"""


def wait_for(page, number):
    page.wait_for_function("data => received.includes(data) || source.readyState === source.CLOSED", arg=str(number))
    assert page.evaluate("source.readyState !== source.CLOSED")


def test_the_browser_misses_and_repeats_nothing_when_the_server_restarts(page, admin_client):
    orders = a_stream()
    with WebServer() as web, Nginx(web) as nginx:
        url = f"http://127.0.0.1:{nginx.port}/"
        page.context.add_cookies([{"name": "sessionid", "value": admin_client.cookies["sessionid"].value, "url": url}])
        assert page.goto(url).status == 200
        page.evaluate(FOLLOW, path_of(orders))
        with Producer(orders).running() as producer:
            wait_for(page, 3)
            for number in (signal.SIGTERM, signal.SIGKILL):
                nginx.restart_web_server(number)
                wait_for(page, producer.last + 3)
        wait_for(page, producer.last)
        assert page.evaluate("received") == numbers(1, producer.last)
