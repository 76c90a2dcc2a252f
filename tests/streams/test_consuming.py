"""A worker consumes streams: what handlers receive, where a group begins, and how the worker stops."""

from __future__ import annotations

import asyncio
import contextlib
import time
from datetime import UTC, datetime, timedelta

import pytest
from django.db import transaction

from django_pgbus import Entry, signals
from django_pgbus.models import RangeLease
from tests.support.consumer_groups import (
    ALL_STREAMS,
    COMMITTED_WITH_AUTH,
    all_done,
    as_module_level,
    cursor,
    numbers,
    run_consumer_groups,
)
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute, sessions
from tests.support.signals import record_signal
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), *COMMITTED_WITH_AUTH]


# --- what a handler is given ----------------------------------------------------------------------------


def test_a_handler_of_batches_gets_lists_of_at_most_its_size_in_order():
    stream = a_stream(entries=25)
    seen = []

    @as_module_level
    def handler(entries):
        seen.append(numbers(entries))

    a_group(handler, batch_size=10)
    assert run_consumer_groups() == 0
    assert seen == [list(range(1, 11)), list(range(11, 21)), list(range(21, 26))]
    assert stream.lag("totals").entries == 0
    all_done(25)


def test_a_handler_of_entries_gets_one_after_the_other():
    stream = a_stream(entries=250)
    seen: list[Entry] = []

    @as_module_level
    def handler(entry):
        seen.append(entry)

    a_group(handler)
    assert run_consumer_groups() == 0
    assert numbers(seen) == list(range(1, 251))
    assert [entry.position for entry in seen] == list(range(1, 251))
    assert {(entry.stream, entry.attempt) for entry in seen} == {("ledger", 1)}
    assert seen[0].appended_at == stream.read(0, 1)[0].appended_at
    all_done(250)


@pytest.mark.parametrize("size", [None, 10])
def test_a_handler_may_be_async(size):
    a_stream(entries=25)
    seen = []

    @as_module_level
    async def handler(given):
        await asyncio.sleep(0)
        seen.extend(numbers([given] if size is None else given))

    a_group(handler, batch_size=size)
    assert run_consumer_groups() == 0
    assert seen == list(range(1, 26))
    all_done(25)


def test_groups_read_the_same_entries_independently():
    a_stream(entries=5)
    a_stream("other", entries=2)
    seen: dict[str, list[int]] = {"one": [], "two": [], "three": []}

    @as_module_level
    def one(entry):
        seen["one"].append(entry.payload["n"])

    @as_module_level
    def two(entry):
        seen["two"].append(entry.payload["n"])

    @as_module_level
    def three(entry):
        seen["three"].append(entry.payload["n"])

    a_group(one, group="one")
    a_group(two, group="two")
    a_group(three, stream="other", group="three")
    assert run_consumer_groups() == 0
    assert seen == {"one": [1, 2, 3, 4, 5], "two": [1, 2, 3, 4, 5], "three": [1, 2]}


def test_only_the_named_groups_are_consumed():
    a_stream(entries=3)
    seen = []

    @as_module_level
    def one(entry):
        seen.append("one")

    @as_module_level
    def two(entry):
        seen.append("two")

    a_group(one, group="one")
    a_group(two, group="two")
    assert run_burst(streams=("*/two",), poll=0.05) == 0
    assert seen == ["two"] * 3


def test_an_entry_appended_while_a_worker_runs_is_handled_at_once(long_server_uptime):
    stream = a_stream()
    seen: list[tuple[int, float]] = []

    @as_module_level
    def handler(entry):
        seen.append((entry.payload["n"], time.monotonic()))

    a_group(handler)
    with a_worker(streams=("*",), poll=5.0):
        until(lambda: execute("SELECT 1 FROM pg_stat_activity WHERE application_name = 'pgbus listen'"))
        for n in range(20):
            with transaction.atomic():
                stream.append({"n": n})
            time.sleep(0.02)
        until(lambda: len(seen) == 20)
    assert [n for n, _ in seen] == list(range(20))
    all_done(20)


def test_entries_behind_a_gap_wait_only_for_its_transaction():
    stream = a_stream()
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])

    a_group(handler)
    with a_worker(**ALL_STREAMS), sessions(2) as (old, other):
        old.open()
        old.do(stream.append, {"n": 1})
        stream.append({"n": 2})
        other.open()
        other.sql("SELECT pg_current_xact_id()")
        time.sleep(0.3)
        assert seen == []
        old.commit()
        until(lambda: seen == [1, 2])
        other.commit()
    all_done(2)


def test_positions_that_were_rolled_back_are_passed():
    stream = a_stream()
    seen = []

    @as_module_level
    def handler(entries):
        seen.extend(numbers(entries))

    a_group(handler, batch_size=10)
    for n in range(6):
        with contextlib.suppress(ZeroDivisionError), transaction.atomic():
            stream.append_many([{"n": n}] * 30)
            assert 1 // (n % 2)
    with a_worker(**ALL_STREAMS):
        until(lambda: cursor()[0] == 180)
        until(lambda: not RangeLease.objects.exists())
    assert seen == [1] * 30 + [3] * 30 + [5] * 30
    all_done(180)


# --- where a group begins -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("start", "expected"),
    [
        ("beginning", [1, 2, 3, 4, 5, 6]),
        ("end", [6]),
        (1, [1, 2, 3, 4, 5, 6]),
        (4, [4, 5, 6]),
        (100, [6]),
        (datetime(2020, 1, 1, tzinfo=UTC), [1, 2, 3, 4, 5, 6]),
        (datetime(2100, 1, 1, tzinfo=UTC), [6]),
        ("since", [3, 4, 5, 6]),
    ],
)
def test_a_new_group_begins_at_its_declared_start(start, expected):
    stream = a_stream(entries=5)
    execute(f"UPDATE pgbus_stream_{stream.id()} SET appended_at = appended_at - interval '1 day' WHERE position < 3")
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])

    a_group(handler, start=datetime.now(UTC) - timedelta(hours=1) if start == "since" else start)
    stream.append({"n": 6})
    assert run_consumer_groups() == 0
    assert seen == expected


def test_a_group_keeps_its_start_when_it_is_declared_again():
    stream = a_stream(entries=3)
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])

    a_group(handler, start="end")
    stream.append({"n": 4})
    a_group(handler, start="beginning")
    assert run_consumer_groups() == 0
    assert seen == [4]


# --- how it ends ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("transactional", [False, True])
def test_a_worker_that_is_asked_to_end_finishes_its_entry_and_hands_the_rest_back(transactional):
    a_stream(entries=10)
    seen = []
    waits = [True]

    @as_module_level
    def handler(entry):
        seen.append(entry.payload["n"])
        while waits and entry.payload["n"] == 3:
            time.sleep(0.01)

    a_group(handler, transactional=transactional)
    with a_worker(**ALL_STREAMS) as worker:
        until(lambda: 3 in seen)
        worker.process._stream_loop.drain()
        waits.clear()
    assert seen == [1, 2, 3]
    (lease,) = RangeLease.objects.all()
    assert (lease.low, lease.high, lease.reclaims) == (3, 10, -1)
    assert lease.until < datetime.now(UTC)
    assert cursor() == (10, 3)
    reclaimed, _kept = record_signal(signals.range_reclaimed)
    assert run_consumer_groups() == 0
    assert seen == list(range(1, 11))
    assert reclaimed == [], "it was not lost, but given back"
    all_done(10)


def test_a_worker_that_has_ended_leaves_no_thread_or_session_behind():
    import threading

    a_stream(entries=3)

    @as_module_level
    def handler(entry):
        execute("SELECT 1")

    a_group(handler)
    run_consumer_groups()
    until(lambda: not [thread for thread in threading.enumerate() if thread.name.startswith("pgbus-ledger")])
