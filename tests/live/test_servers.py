"""Live updates under real web servers: uvicorn, and a WSGI server with one thread behind PgBouncer."""

from __future__ import annotations

import contextlib
import itertools
import threading

import pytest
from django.db import connection

from django_pgbus import live, report_progress, task
from django_pgbus.streams import sweeps
from tests.live.servers import Producer, WebServer, a_stream, path_of, visitor  # noqa: F401
from tests.live.sse import numbers
from tests.processes.support import harness
from tests.processes.support.harness import TIMEOUT_SECONDS, until
from tests.streams.logs import age
from tests.support.bouncer import in_front_of, is_installed
from tests.support.running import a_worker
from tests.support.sessions import POOLED, sessions

# ruff: noqa: F811
pytestmark = [
    pytest.mark.release,
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True),
    pytest.mark.usefixtures("declared"),
    pytest.mark.skipif(POOLED, reason="the tests start a pooler of their own"),
]

may_finish = threading.Event()


@task
def exports():
    report_progress(1, 2)
    assert may_finish.wait(TIMEOUT_SECONDS)
    return "a private result"


@contextlib.contextmanager
def behind_pgbouncer(kind, pool):
    if not is_installed():
        pytest.skip("PgBouncer is not installed: apt-get install pgbouncer")
    database = connection.settings_dict
    with in_front_of({"HOST": database["HOST"], "PORT": database["PORT"] or 5432}, pool=pool) as bouncer:
        with WebServer(kind, bouncer.database(database["NAME"])) as server:
            yield server


@pytest.fixture(scope="module")
def shared_asgi(django_db_setup):
    with WebServer() as server:
        yield server


@pytest.fixture(scope="module")
def shared_wsgi(django_db_setup):
    with behind_pgbouncer("wsgi", pool=1) as server:
        yield server


def used_by_one_test(server, visitor):
    server.configure()
    yield server
    visitor.leave()
    print(log := server.take_log())
    until(lambda: not harness.sessions())  # A query of the server could deadlock with emptying the tables.
    assert "Traceback" not in log


@pytest.fixture
def asgi(shared_asgi, visitor):
    yield from used_by_one_test(shared_asgi, visitor)


@pytest.fixture
def wsgi(shared_wsgi, visitor):
    yield from used_by_one_test(shared_wsgi, visitor)


@pytest.fixture(params=["asgi", "wsgi"])
def web(request):
    return request.getfixturevalue(request.param)


def take(response, count):
    return [event.data for event in itertools.islice(response, count)]


def states(client):
    updates = [event.json for event in client.events if event.name == "message"]
    return [(update["status"], update["percent"]) for update in updates]


# --- Jobs -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("web", "count"), [("asgi", 1), ("wsgi", 10)], indirect=["web"])
def test_a_job_reports_its_progress_and_its_end_and_then_stops_the_client(web, count, visitor):
    may_finish.clear()
    path = f"/events/jobs/{exports.enqueue().id}/"
    clients = [visitor.follow(web, path) for _ in range(count)]
    until(lambda: all(states(client) == [("READY", None)] for client in clients))
    with a_worker():
        try:
            until(lambda: all(("RUNNING", 50) in states(client) for client in clients))
        finally:
            may_finish.set()
        until(lambda: all(client.has_stopped for client in clients))

    for client in clients:
        assert states(client)[-2:] == [("RUNNING", 50), ("SUCCESSFUL", 100)]
        assert [event.name for event in client.events[-2:]] == ["message", "done"]
        assert client.responses[-1].status == 204
        assert "private" not in str(client.events)
    if web.kind == "asgi":
        assert [response.status for response in clients[0].responses] == [200, 204]


# --- Order and resuming ---------------------------------------------------------------------------------


@pytest.mark.parametrize(("ending", "expected"), [("commit", ["1", "2"]), ("roll_back", ["2"])])
def test_an_entry_waits_for_an_open_transaction_with_a_lower_position(web, visitor, ending, expected):
    orders, other = a_stream(), a_stream()
    client, witness = visitor.follow(web, path_of(orders)), visitor.follow(web, path_of(other))
    with sessions() as slow:
        slow.open()
        assert slow.do(orders.append, 1) == 1
        assert orders.append(2) == 2
        for number in range(3):  # The server reads several times while position 1 is open.
            other.append(number)
            witness.wait_for(number)
        assert client.events == []
        getattr(slow, ending)()
    assert client.wait_for(2) == expected


def test_a_client_resumes_on_another_process(asgi, wsgi, visitor):
    orders = a_stream()
    orders.append_many([1, 2, 3, 4, 5])
    first = visitor.get(asgi, path_of(orders))
    assert take(first, 3) == ["1", "2", "3"]

    assert [event.data for event in visitor.get(wsgi, path_of(orders), first.last_id)] == ["4", "5"]
    with WebServer() as another:
        second = visitor.get(another, path_of(orders), first.last_id)
        assert take(second, 2) == ["4", "5"]
        orders.append("next")
        assert take(second, 1) == ["next"]


def test_a_page_resumes_from_the_position_that_it_was_rendered_with(asgi, visitor):
    orders = a_stream()
    orders.append_many([1, 2, 3])
    position = live.position(orders)
    orders.append_many([4, 5])
    assert visitor.follow(asgi, path_of(orders, after=position)).wait_for(5) == ["4", "5"]


def test_the_id_advances_past_filtered_entries(web, visitor):
    web.configure(KEEPALIVE_SECONDS=0.05)  # The id is sent with the comment.
    orders = a_stream()
    client = visitor.follow(web, path_of(orders))
    orders.append_many(["hidden"] * 2000)
    until(lambda: client.responses[-1].last_id.startswith("2000-"))
    orders.append("visible")
    assert client.wait_for("visible") == ["visible"]
    assert client.events[0].position == 2001


def test_resuming_below_the_retained_entries_sends_one_reset(web, visitor):
    orders = a_stream(partition_size=10, retention=60)
    orders.append_many([1, 2, 3])
    last_id = live.position(orders)
    orders.append_many(range(4, 36))
    age(orders, 120)
    assert sweeps.drop_old_partitions() == 3

    web.configure(MAX_RESPONSE_SECONDS=0.3)
    client = visitor.follow(web, path_of(orders), last_id)
    until(lambda: client.events and len(client.responses) > 1)  # Reconnecting must not cause another reset.
    orders.append(36)
    client.wait_for(36)
    assert [event.name for event in client.events] == ["reset", "message"]


def test_a_response_ends_after_its_lifetime_and_the_client_resumes_exactly(asgi, visitor):
    asgi.configure(MAX_RESPONSE_SECONDS=0.3)
    orders = a_stream()
    client = visitor.follow(asgi, path_of(orders))
    with Producer(orders).running() as producer:
        until(lambda: len({response.last_id for response in client.responses}) > 3)
    assert client.wait_for(producer.last) == numbers(1, producer.last)


def test_a_user_who_logged_out_is_refused_when_the_response_ends(asgi, visitor, admin_client):
    asgi.configure(MAX_RESPONSE_SECONDS=0.3)
    client = visitor.follow(asgi, path_of(a_stream()))
    admin_client.logout()
    until(lambda: client.has_stopped)
    assert (client.responses[0].status, client.responses[-1].status) == (200, 302)


def test_an_idle_response_sends_comments(asgi, visitor):
    asgi.configure(KEEPALIVE_SECONDS=0.05)
    client = visitor.follow(asgi, path_of(a_stream()))
    until(lambda: client.responses[0].comments >= 3)
    assert client.events == []


def test_text_cannot_inject_an_event_and_gzip_does_not_hold_it_back(web, visitor):
    page = visitor.get(web, "/")
    assert page.headers["Content-Encoding"] == "gzip"
    orders = a_stream()
    client = visitor.follow(web, path_of(orders))
    text = "Hello\n\nevent: x\nid: 99\ndata: y\n\n"
    orders.append(text)
    client.wait_for(text)  # Under ASGI, the response is still open and nothing follows the event.
    orders.append("next")
    client.wait_for("next")
    assert [(event.name, event.data, event.position) for event in client.events] == [
        ("message", text, 1),
        ("message", "next", 2),
    ]


# --- Database connections -------------------------------------------------------------------------------


def test_200_clients_share_two_connections_which_close_after_they_leave(asgi, visitor):
    orders, job = a_stream(), exports.enqueue()
    readers = [visitor.get(asgi, path_of(orders)) for _ in range(180)]
    watchers = [visitor.get(asgi, f"/events/jobs/{job.id}/") for _ in range(20)]
    orders.append(1)
    assert [take(reader, 1) for reader in readers] == [["1"]] * 180
    assert [next(watcher).json["status"] for watcher in watchers] == ["READY"] * 20

    until(lambda: (harness.sessions("pgbus live"), harness.sessions("pgbus listen"), harness.sessions()) == (1, 1, 2))
    orders.append(2)
    assert [take(reader, 1) for reader in readers] == [["2"]] * 180  # All of them were still connected.

    visitor.leave()
    until(lambda: harness.sessions() == 0)
    orders.append(3)
    assert take(visitor.get(asgi, path_of(orders), readers[0].last_id), 1) == ["3"]


def test_terminating_both_connections_loses_nothing(asgi, visitor):
    orders = a_stream()
    client = visitor.follow(asgi, path_of(orders))
    with Producer(orders).running() as producer:
        client.wait_for(3)
        until(lambda: harness.sessions("pgbus %") == 2)
        assert harness.terminate("pgbus %") == 2
        client.wait_for(producer.last + 3)
        until(lambda: harness.sessions("pgbus %") == 2)
    assert client.wait_for(producer.last) == numbers(1, producer.last)
    asgi.take_log()  # The server may log the errors.


def test_asgi_behind_pgbouncer_polls(visitor):
    orders = a_stream()
    with behind_pgbouncer("asgi", pool=2) as server, contextlib.ExitStack() as stack:
        stack.callback(visitor.leave)
        clients = [visitor.follow(server, path_of(orders)) for _ in range(10)]
        for number in (1, 2, 3):
            orders.append(number)
            assert [client.wait_for(number) for client in clients] == [numbers(1, number)] * 10
        assert [len(client.responses) for client in clients] == [1] * 10
        assert "Traceback" not in server.take_log()


def test_one_wsgi_thread_serves_ten_clients_and_other_requests(wsgi, visitor):
    orders = a_stream()
    clients = [visitor.follow(wsgi, path_of(orders)) for _ in range(10)]
    with Producer(orders).running() as producer:
        for _ in range(3):
            number = producer.last + 1
            assert visitor.get(wsgi, "/").status == 200
            for client in clients:
                client.wait_for(number)
    for client in clients:
        assert client.wait_for(producer.last) == numbers(1, producer.last)
        assert client.responses[0].retry == 1000


# --- Limits ---------------------------------------------------------------------------------------------


def is_admitted(visitor, server, path):
    """Return whether one more client is accepted. If so, it stays connected."""
    response = visitor.get(server, path)
    assert (response.status, response.headers.get_content_type()) == (200, "text/event-stream")
    if is_full := "Retry-After" in response.headers:
        assert list(response) == []
        assert 5000 <= response.retry <= 15000
        response.close()
    return not is_full


def test_clients_above_the_limit_are_refused_until_others_leave(asgi, visitor):
    asgi.configure(LIVE_MAX_CLIENTS=3)
    orders = a_stream()
    stream, job = path_of(orders), f"/events/jobs/{exports.enqueue().id}/"
    stays, *leaving = [visitor.get(asgi, path) for path in (stream, stream, job)]
    assert not is_admitted(visitor, asgi, stream)
    assert not is_admitted(visitor, asgi, job)
    assert visitor.get(asgi, "/").status == 200

    for response in leaving:
        assert response.status == 200
        response.close()
        until(lambda: is_admitted(visitor, asgi, stream))
        assert not is_admitted(visitor, asgi, stream)
    orders.append(1)
    assert take(stays, 1) == ["1"]


def append_more_than_sockets_hold(orders, client):
    """Append 12 MB at a pace that `client` keeps up with, and return the last position."""
    for _ in range(12):
        orders.append_many(["x" * 50_000] * 20)
        until(lambda: client.events and client.events[-1].position == orders.head())
    return orders.head()


def assert_resumes_without_loss(visitor, server, orders, dropped, last):
    before = [event.position for event in dropped]
    assert len(before) < last
    rest = visitor.follow(server, path_of(orders), dropped.last_id)
    until(lambda: rest.events and rest.events[-1].position == last)
    assert before + [event.position for event in rest.events] == list(range(1, last + 1))


def test_a_client_that_stops_reading_loses_its_slot_and_can_resume(asgi, visitor):
    asgi.configure(LIVE_MAX_CLIENTS=2, STALLED_SECONDS=1)
    orders = a_stream()
    stalled, healthy = visitor.get(asgi, path_of(orders)), visitor.follow(asgi, path_of(orders))
    last = append_more_than_sockets_hold(orders, healthy)
    until(lambda: is_admitted(visitor, asgi, path_of(orders, after=last)))

    asgi.configure()
    assert_resumes_without_loss(visitor, asgi, orders, stalled, last)
    asgi.take_log()  # uvicorn logs the cancelled response as an error.
    assert [event.position for event in healthy.events] == list(range(1, last + 1))
    assert len(healthy.responses) == 1


def test_a_client_that_falls_1000_entries_behind_is_disconnected_and_can_resume(asgi, visitor):
    orders = a_stream()
    slow, healthy = visitor.get(asgi, path_of(orders)), visitor.follow(asgi, path_of(orders))
    append_more_than_sockets_hold(orders, healthy)
    for first in range(0, 1500, 500):
        orders.append_many(range(first, first + 500))
        healthy.wait_for(first + 499)

    assert_resumes_without_loss(visitor, asgi, orders, slow, orders.head())
    assert [event.position for event in healthy.events] == list(range(1, orders.head() + 1))
    assert len(healthy.responses) == 1
