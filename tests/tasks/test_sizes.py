"""Bulk calls, keys and names have limits, and a bulk call is sent in pieces. The tests lower the limits."""

from __future__ import annotations

from itertools import repeat

import pytest
from django.db import DatabaseError, connection
from django.test.utils import CaptureQueriesContext

from django_pgbus import (
    Batch,
    InvalidPayload,
    Limit,
    Stream,
    enqueue_many,
    pause_queue,
    publish,
    publish_many,
    resume_queue,
    task,
)
from django_pgbus.concurrency.operations import discard_parked
from django_pgbus.exceptions import InvalidKey
from django_pgbus.models import Message
from django_pgbus.storage.formats import bulk
from django_pgbus.storage.postgres import keys, values
from django_pgbus.streams import exceptions, groups
from django_pgbus.tasks import lifecycle
from django_pgbus.uniqueness.keys import discard_lock
from tests.events.examples import many_handlers
from tests.streams.logs import made
from tests.support.queueing import COMMITTED

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("declared", "nobody_subscribed")]


@task
def store(value): ...


@task(limit=Limit(to=1, key=lambda length: "k" * length))
def keyed(length): ...


# Each has the call, and the function that makes one of its items from a value.
BULK_CALLS = {
    "rows": (lambda rows: enqueue_many(store, rows), lambda value: ([value], {})),
    "events": (publish_many, lambda value: ("orders.paid", value)),
    "payloads": (lambda payloads: Stream("ledger").append_many(payloads), lambda value: value),
}
CALLS_WITH_IDS = [
    lifecycle.discard,
    lifecycle.discard_dead,
    lifecycle.hand_back_running,
    lifecycle.redrive,
    lifecycle.run_now,
    exceptions.discard,
    exceptions.redrive,
]
TEXTS = [f"{number}{'x' * 1000}" for number in range(10)]


@pytest.fixture(autouse=True)
def small_limits(monkeypatch, settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MAX_PAYLOAD_BYTES": 5000}
    monkeypatch.setattr(bulk, "MAX_CHARACTERS", 20_000)
    monkeypatch.setattr(bulk, "MEASURE_ABOVE", 2000)
    monkeypatch.setattr(bulk, "MAX_ITERATED_ITEMS", 50)
    monkeypatch.setattr(values, "MAX_PIECE_CHARACTERS", 3000)
    monkeypatch.setattr(keys, "MAX_KEY_CHARACTERS", 1000)


@pytest.mark.parametrize("name", BULK_CALLS)
def test_a_bulk_call_over_the_limit_is_refused_before_any_sql(name, django_assert_num_queries):
    call, item = BULK_CALLS[name]
    endless = repeat(item(TEXTS[0]))
    # The invalid item is never reached, because a list is measured before most of it is encoded.
    listed = [*map(item, TEXTS), item({1j}), *map(item, TEXTS * 2)]
    for items in (endless, listed):
        with django_assert_num_queries(0), pytest.raises(InvalidPayload, match="20,000 characters") as caught:
            call(items)
        assert caught.value.path == name


@pytest.mark.parametrize("name", BULK_CALLS)
def test_an_iterator_of_too_many_small_items_is_refused_before_any_sql(name, django_assert_num_queries):
    call, item = BULK_CALLS[name]
    with django_assert_num_queries(0), pytest.raises(InvalidPayload, match="50 items") as caught:
        call(repeat(item(1), 51))
    assert caught.value.path == name


def test_only_an_input_without_a_length_has_a_limit_on_items():
    assert len(enqueue_many(store, repeat(([1], {}), 50))) == 50
    assert len(enqueue_many(store, [([1], {})] * 51)) == 51


def test_an_iterator_of_event_ids_is_limited(django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(ValueError, match="50 items"):
        publish_many([("orders.paid", 1)], event_ids=repeat("id", 51))


@pytest.mark.parametrize("call", CALLS_WITH_IDS)
def test_an_iterator_of_too_many_ids_is_refused_before_any_sql(call, django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(ValueError, match="50 items"):
        call(repeat(1, 51))


@pytest.mark.parametrize(
    "call", [*CALLS_WITH_IDS, lambda ids: discard_lock("k", ids[-1]), lambda ids: discard_parked("k", up_to=ids[-1])]
)
def test_an_id_outside_bigint_is_refused_before_any_sql(call, django_assert_num_queries):
    call([2**63 - 1])
    for id in (2**63, -(2**70), 10**5000):
        with django_assert_num_queries(0), pytest.raises(ValueError, match="bigint"):
            call([1, id])


def test_headers_count_for_each_event(django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(InvalidPayload, match="20,000 characters"):
        publish_many([("orders.paid", 1)] * 30, headers={"note": TEXTS[0]})


@COMMITTED
@pytest.mark.parametrize("name", ["rows", "events"])
def test_large_jobs_are_stored_in_pieces_and_all_or_none(name):
    call, item = BULK_CALLS[name]
    many_handlers(1, "orders.*")

    def fail_at_last_piece(execute, sql, params, many, context):
        return execute(*(("SELECT 1 / 0", None) if TEXTS[-1] in f"{sql}{params}" else (sql, params)), many, context)

    with connection.execute_wrapper(fail_at_last_piece), pytest.raises(DatabaseError):
        call(map(item, TEXTS))
    assert not Message.objects.exists()

    with CaptureQueriesContext(connection) as queries:
        assert len(call(map(item, TEXTS))) == len(TEXTS)
    assert max(query["sql"].count("x" * 1000) for query in queries) <= 2
    assert all(text in str(job.payload) for text, job in zip(TEXTS, Message.objects.order_by("id"), strict=True))


def test_large_entries_are_appended_in_pieces():
    ledger = made()
    texts = [*TEXTS, "\\" * 2000]  # The last one is larger than a piece.
    with CaptureQueriesContext(connection) as queries:
        assert ledger.append_many(texts) == len(texts)
    assert not any(TEXTS[0] in query["sql"] for query in queries)
    assert [entry.payload for entry in ledger.read()] == texts


def test_a_key_may_be_four_times_as_long_as_a_payload(django_assert_num_queries):
    keyed.enqueue(20_000)
    publish("orders.paid", event_id="k" * 20_000)
    with django_assert_num_queries(0):
        with pytest.raises(InvalidKey, match="at most 20,000"):
            keyed.enqueue(20_001)
        with pytest.raises(InvalidKey, match="at most 20,000"):
            Batch(key="k" * 20_001)
        with pytest.raises(ValueError, match="at most 20,000"):
            publish("orders.paid", event_id="k" * 20_001)


@pytest.mark.parametrize(
    ("action", "args"),
    [
        (pause_queue, ["default"]),
        (resume_queue, ["default"]),
        (groups.pause, ["ledger", "mail"]),
        (groups.resume, ["ledger", "mail"]),
        (groups.rewind, ["ledger", "mail", 0]),
        (exceptions.redrive, [[1]]),
        (exceptions.discard, [[1]]),
    ],
)
def test_the_name_of_an_operator_is_limited(action, args, django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(ValueError, match="at most 10,000"):
        action(*args, by="n" * 10_001)
