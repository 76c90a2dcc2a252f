"""The entries of one key are handled in order, and do not hold up those of other keys."""

from __future__ import annotations

import pytest
from django.contrib.auth.models import Group

from django_pgbus import signals
from django_pgbus.models import RangeLease
from tests.support.consumer_groups import (
    ALL_STREAMS,
    COMMITTED_WITH_AUTH,
    all_done,
    as_module_level,
    at_once,
    by_account,
    cursor,
    failed,
    numbers,
    run_consumer_groups,
)
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.signals import record_signal
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), *COMMITTED_WITH_AUTH]


@pytest.mark.parametrize("size", [None, 5, 100])
@pytest.mark.parametrize("transactional", [False, True])
def test_entries_of_a_key_are_done_in_order_also_where_one_fails(size, transactional):
    stream = a_stream()
    stream.append_many([{"n": n, "account": n % 4} for n in range(40)])
    runs: dict[int, int] = {}

    @as_module_level
    def handler(given):
        entries = [given] if size is None else given
        if len(entries) == 1:
            (entry,) = entries
            runs[entry.payload["n"]] = runs.get(entry.payload["n"], 0) + 1
            if entry.payload["n"] in {5, 6, 22} and runs[entry.payload["n"]] < 3:
                raise ValueError
        elif {5, 6, 22} & set(numbers(entries)):
            raise ValueError
        for entry in entries:
            Group.objects.create(name=f"{entry.payload['account']}-{entry.payload['n']}")

    a_group(
        handler,
        batch_size=size,
        key=by_account,
        transactional=transactional,
        max_attempts=5,
        backoff=at_once,
    )
    with a_worker(**ALL_STREAMS):
        until(
            lambda: (
                Group.objects.count() == 40 and cursor()[0] == 40 and not failed() and not RangeLease.objects.exists()
            )
        )
    done = [tuple(map(int, group.name.split("-"))) for group in Group.objects.order_by("id")]
    for account in range(4):
        assert [n for which, n in done if which == account] == list(range(account, 40, 4))
    assert execute("SELECT count(*) FROM pgbus_stream_keys") == [(0,)]
    all_done(40)


def test_with_continue_a_dead_letter_lets_the_others_of_its_key_pass():
    stream = a_stream()
    stream.append_many([{"n": n, "account": "a"} for n in range(6)])
    done = []

    @as_module_level
    def handler(entry):
        if entry.payload["n"] == 1:
            raise ValueError
        done.append(entry.payload["n"])

    a_group(handler, key=by_account, on_dead_letter="continue", max_attempts=2, backoff=at_once)
    with a_worker(**ALL_STREAMS):
        until(lambda: len(done) == 5 and not failed(status="ready") and not failed(status="running"))
    assert done == [0, 2, 3, 4, 5]
    ((letter,),) = [failed()]
    assert (letter.position, letter.key, letter.attempts) == (2, "a", 2)


def test_an_entry_that_waits_for_its_key_blocks_no_other_key():
    stream = a_stream()
    stream.append_many([{"n": n, "account": "ab"[n % 2]} for n in range(6)])
    done = []

    @as_module_level
    def handler(entry):
        if entry.payload["n"] == 0:
            raise ValueError
        done.append(entry.payload["n"])

    a_group(handler, key=by_account, backoff=lambda exception, entry: 3600)
    run_consumer_groups()
    assert done == [1, 3, 5]
    assert [(waits.position, waits.attempts, waits.key) for waits in failed()] == [
        (1, 1, "a"),
        (3, 0, "a"),
        (5, 0, "a"),
    ]
    assert cursor() == (6, 0)


@pytest.mark.parametrize("value", ["raises", "exits", "null", "surrogate", "list", "sql"])
def test_an_entry_whose_key_function_fails_waits_for_no_other(value):
    stream = a_stream()
    stream.append_many([{"n": n} for n in range(4)])
    done = []

    @as_module_level
    def handler(entry):
        done.append(entry.payload["n"])

    def key(entry):
        if entry.payload["n"] == 1:
            match value:
                case "raises":
                    raise KeyError("account")
                case "exits":
                    raise SystemExit
                case "null":
                    return "a\x00b"
                case "surrogate":
                    return "\ud800"
                case "sql":
                    return execute("SELECT 1 / 0")
                case _:
                    return [1, {"any": "thing"}]
        return "a"

    a_group(handler, key=key)
    broken, _kept = record_signal(signals.key_broken)
    assert run_consumer_groups() == 0
    assert sorted(done) == [0, 1, 2, 3]
    if value not in {"list", "null", "surrogate"}:
        assert [call["position"] for call in broken] == [2]
    all_done(4)


def test_a_key_is_none_or_the_string_of_the_returned_value():
    stream = a_stream()
    stream.append_many([{"n": 0, "account": 7}, {"n": 1, "account": "7"}, {"n": 2, "account": None}])

    @as_module_level
    def handler(entry):
        raise ValueError

    a_group(handler, key=by_account, backoff=lambda exception, entry: 3600)
    run_consumer_groups()
    assert [(waits.key, waits.attempts) for waits in failed()] == [("7", 1), ("7", 0), (None, 1)]
