"""Open responses do not hold up a web server that stops, and their clients do not all return at once."""

from __future__ import annotations

import contextlib
import http.client
import signal
import threading

import pytest

from tests.live.servers import GUNICORN_ASGI, WebServer, a_stream, own_postgres, path_of, restart, visitor  # noqa: F401
from tests.live.sse import Response
from tests.processes.support.harness import until_equal

# ruff: noqa: F811
pytestmark = [
    pytest.mark.release,
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True),
    pytest.mark.usefixtures("declared"),
]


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


@pytest.mark.parametrize("kind", [GUNICORN_ASGI, "gunicorn:asgi"])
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


class Page(threading.Thread):
    """A page with a plain EventSource, which obeys `retry:`, gives up after an error status, and reloads on `reset`."""

    def __init__(self, web):
        super().__init__(daemon=True)
        self.port, self.headers = web.port, {"Cookie": f"sessionid={web.post('/login/')}"}
        self.orders, self.left = set(), threading.Event()
        self.response = self.connect("")
        self.start()

    def connect(self, last_id):
        return Response(self.port, "/events/streams/orders/?after=0", self.headers, last_id)

    def run(self):
        while self.response.status == 200:
            with contextlib.closing(self.response) as response, contextlib.suppress(OSError):
                for event in response:
                    if event.name == "reset":
                        self.response = self.connect("")
                        break
                    self.orders.add(event.data)
            while self.response is response:
                if self.left.wait((response.retry or 3000) / 1000):
                    return
                with contextlib.suppress(OSError, http.client.HTTPException):
                    self.response = self.connect(response.last_id)
        self.response.close()

    def close(self):
        self.left.set()
        self.response.interrupt()
        self.join()


@pytest.mark.timeout(400)
def test_300_logged_in_clients_return_within_the_default_connection_limit():
    with own_postgres() as postgres, WebServer(database=postgres.database) as web, contextlib.ExitStack() as stack:
        assert postgres.sql("SHOW max_connections") == ["100"]
        orders = {web.post("/orders/add/")}
        pages = [stack.enter_context(contextlib.closing(Page(web))) for _ in range(300)]

        def all_get_the_next_order():
            orders.add(web.post("/orders/add/"))
            until_equal(lambda: sum(page.orders == orders or not page.is_alive() for page in pages), 300)
            assert (postgres.folder / "log").read_text().count("too many clients") == 0
            assert [page.response.status for page in pages if page.orders != orders] == []

        all_get_the_next_order()
        for number in (signal.SIGTERM, signal.SIGKILL):
            web.stop(number)
            web.start()
            all_get_the_next_order()
        restart(postgres, "immediate")
        all_get_the_next_order()
