"""Open responses do not hold up a web server that stops, and their clients do not all return at once."""

from __future__ import annotations

import signal

import pytest

from tests.live.servers import GUNICORN_ASGI, WebServer, a_stream, own_postgres, path_of, restart, visitor  # noqa: F401
from tests.streams.logs import declared  # noqa: F401

# ruff: noqa: F811
pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared")]


def test_uvicorn_stops_with_open_responses_and_spreads_their_return(visitor):
    orders = a_stream()
    with WebServer() as web:
        responses = [visitor.get(web, path_of(orders)) for _ in range(50)]
        orders.append(1)
        assert [next(response).data for response in responses] == ["1"] * 50
        web.stop(signal.SIGTERM)
        assert [list(response) for response in responses] == [[]] * 50
        assert "Traceback" not in web.take_log()
    # These connected while there were few clients, and were first told to wait two seconds at most.
    assert max(response.retry for response in responses[:20]) > 2000


@pytest.mark.parametrize("kind", [GUNICORN_ASGI, pytest.param("gunicorn:asgi", marks=pytest.mark.slow)])
def test_gunicorn_replaces_a_worker_that_has_an_open_response(visitor, kind):
    orders = a_stream()
    with WebServer(kind, max_requests=4) as web:
        first = visitor.get(web, path_of(orders))
        orders.append(1)
        assert next(first).data == "1"
        for _ in range(3):
            assert visitor.get(web, "/").body.read()
        assert list(first) == []
        orders.append(2)
        assert next(visitor.get(web, path_of(orders), first.last_id)).data == "2"
