"""Live updates behind a real nginx, configured as the guide says. `tests/browser` repeats the restart with Chromium."""

from __future__ import annotations

import signal

import pytest

from tests.live.servers import Nginx, Producer, WebServer, a_stream, needs_nginx, path_of, visitor  # noqa: F401
from tests.live.sse import numbers
from tests.processes.support.harness import until

# ruff: noqa: F811
pytestmark = [
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True),
    pytest.mark.usefixtures("declared"),
    needs_nginx,
]


@pytest.fixture
def nginx(visitor):
    with WebServer() as web, Nginx(web) as nginx:
        yield nginx
        visitor.leave()


def test_each_update_arrives_while_the_response_is_open(nginx, visitor):
    orders = a_stream()
    as_in_the_guide = visitor.get(nginx, path_of(orders))
    with_defaults = visitor.get(nginx, "/plain" + path_of(orders))  # Here only a header stops nginx from buffering.
    for number in (1, 2, 3):
        orders.append(number)
        assert (next(as_in_the_guide).data, next(with_defaults).data) == (str(number), str(number))


@pytest.mark.release
def test_a_client_misses_and_repeats_nothing_when_the_server_restarts(nginx, visitor):
    orders = a_stream()
    client = visitor.follow(nginx, path_of(orders))
    with Producer(orders).running() as producer:
        client.wait_for(3)
        for number in (signal.SIGTERM, signal.SIGKILL):
            nginx.restart_web_server(number)
            client.wait_for(producer.last + 3)
    assert client.wait_for(producer.last) == numbers(1, producer.last)


def test_a_client_above_the_limit_keeps_trying_but_one_who_logged_out_stops(nginx, visitor, admin_client):
    nginx.web.configure(LIVE_MAX_CLIENTS=1)
    orders = a_stream()
    first = visitor.get(nginx, path_of(orders))
    second = visitor.follow(nginx, path_of(orders))
    orders.append(1)
    until(lambda: len(second.responses) > 1)
    assert second.events == []
    first.close()
    assert second.wait_for(1) == ["1"]

    admin_client.logout()
    assert visitor.get(nginx, path_of(orders)).status == 302
