"""A consumer group with `route_to` turns its entries into jobs."""

from __future__ import annotations

import json
import threading
import uuid
from typing import Any

import pytest

from django_pgbus import Entry, signals
from django_pgbus.models import Archived, DeadLetter, Message
from django_pgbus.storage.queues import wake
from tests.support.consumer_groups import (
    ALL_STREAMS,
    COMMITTED_WITH_AUTH,
    all_done,
    at_once,
    cursor,
    numbers,
)
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute, sessions
from tests.support.signals import record_signal
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), *COMMITTED_WITH_AUTH]


def test_a_burst_runs_jobs_that_it_routed_after_its_last_poll(monkeypatch):
    monkeypatch.setattr(wake, "notify", lambda notes: None)
    a_stream(entries=1)
    seen: list[Entry] = []
    line_was_empty = threading.Event()

    def handler(entry):
        seen.append(entry)

    routed(handler, route_to=lambda entry: line_was_empty.wait(TIMEOUT_SECONDS) and "mail")
    with a_worker("@mail", streams=("*",), burst=True, poll=60.0) as worker:
        consumer = worker.process._consumer
        until(
            lambda: (
                worker.process._listener.is_receiving is not None
                and not consumer._finder.unread_notifications
                and consumer.idle
            )
        )
        line_was_empty.set()
        until(lambda: worker.process._stream_loop.catch_up() or worker.code is not None)
    assert numbers(seen) == [1]


def test_route_to_a_queue_stores_one_message_for_each_entry_and_runs_it_as_a_job():
    a_stream(entries=5)
    seen: list[Entry] = []

    def handler(entry):
        seen.append(entry)

    routed(handler, route_to="mail")
    assert run_burst("@mail", **ALL_STREAMS) == 0
    until(lambda: len(seen) == 5)
    assert sorted(numbers(seen)) == [1, 2, 3, 4, 5]
    assert {(entry.stream, entry.attempt) for entry in seen} == {("ledger", 1)}
    assert Archived.objects.filter(queue="@mail", topic="ledger/totals").count() == 5
    all_done(5)


def routed(handler: Any, **options: Any) -> None:
    """Declare a group that routes, with its handler where jobs find it."""
    handler.__name__ = handler.__qualname__ = f"routed_{uuid.uuid4().hex}"
    globals()[handler.__name__] = handler
    a_group(handler, **options)


def test_route_to_a_function_chooses_the_queue_and_none_skips():
    a_stream(entries=6)
    routed(nobody, route_to=lambda entry: [None, "mail", "@print"][entry.payload["n"] % 3])
    with a_worker("nowhere", **ALL_STREAMS):
        until(lambda: cursor()[0] == 6)
    assert sorted(Message.objects.values_list("queue", flat=True)) == ["@mail", "@mail", "@print", "@print"]
    found = {json.loads(message.payload)["position"]: message.queue for message in Message.objects.all()}
    assert found == {1: "@mail", 2: "@print", 4: "@mail", 5: "@print"}
    all_done(6)


def nobody(entry: Entry) -> None: ...


@pytest.mark.parametrize("how", ["raises", "exits", "no name", "bad name"])
def test_an_entry_whose_route_function_fails_goes_to_a_fallback_queue(how):
    a_stream(entries=2)

    def route(entry):
        if entry.payload["n"] == 1:
            match how:
                case "raises":
                    raise KeyError("country")
                case "exits":
                    raise SystemExit
                case "no name":
                    return 7
                case _:
                    return "a,b"
        return "mail"

    routed(nobody, route_to=route)
    broken, _kept = record_signal(signals.route_broken)
    with a_worker("nowhere", **ALL_STREAMS):
        until(lambda: cursor()[0] == 2)
    assert sorted(Message.objects.values_list("queue", flat=True)) == ["@mail", "@unrouted"]
    assert [call["position"] for call in broken] == [1]


def test_a_routed_entry_retries_and_dead_letters_like_a_job_with_secrets_masked():
    stream = a_stream()
    stream.append({"n": 1, "card": "4111-1111"})

    def handler(entry):
        raise ValueError(f"refused {entry.payload}")

    routed(handler, route_to="mail", max_attempts=2, backoff=at_once, sensitive=("card",))
    assert run_burst("@mail", **ALL_STREAMS) == 1
    (letter,) = DeadLetter.objects.all()
    assert letter.attempts == 2
    assert "refused" in str(letter.errors)
    assert "4111" not in str(letter.errors)


def test_entries_above_a_gap_are_routed_at_once_and_only_once():
    stream = a_stream()
    routed(nobody, route_to="mail")
    with a_worker("nowhere", **ALL_STREAMS), sessions() as old:
        old.open()
        old.do(stream.append, {"n": 1})
        stream.append({"n": 2})
        until(lambda: Message.objects.count() == 1)
        assert cursor() == (0, 0)
        old.commit()
        until(lambda: cursor() == (2, 2))
        assert Message.objects.count() == 2
    assert execute("SELECT count(*) FROM pgbus_stream_routed") == [(0,)]
