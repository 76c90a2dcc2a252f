"""An entry whose handler fails, or leaves its connection in a bad state, does not affect the other entries."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from datetime import UTC, datetime, timedelta
from functools import wraps

import pytest
from django.contrib.auth.models import Group
from django.db import transaction
from django.test import override_settings

from django_pgbus import signals
from tests.support.consumer_groups import (
    ALL_STREAMS,
    COMMITTED_WITH_AUTH,
    all_done,
    as_module_level,
    at_once,
    cursor,
    effects,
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


UNREADABLE = "1" * 5000  # JSON, and longer than a number that Python reads


# --- what fails -----------------------------------------------------------------------------------------


def test_an_entry_that_fails_does_not_stop_the_others_and_is_tried_again():
    a_stream(entries=5)
    seen = []

    @as_module_level
    def handler(entry):
        seen.append((entry.payload["n"], entry.attempt))
        if entry.payload["n"] == 2 and entry.attempt < 3:
            raise ValueError("not yet")

    a_group(handler, max_attempts=3, backoff=at_once)
    calls, _kept = record_signal(signals.entry_failed)
    assert run_consumer_groups() == 1
    assert seen == [(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (2, 2), (2, 3)]
    assert [call["position"] for call in calls] == [2, 2]
    all_done(5)


def test_a_batch_that_fails_is_tried_entry_by_entry():
    a_stream(entries=5)
    seen = []

    @as_module_level
    def handler(entries):
        seen.append(numbers(entries))
        if 3 in numbers(entries):
            raise ValueError("three")

    a_group(handler, batch_size=10, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 1
    assert seen == [[1, 2, 3, 4, 5], [1], [2], [3], [4], [5], [3]]
    ((letter,),) = [failed()]
    assert (letter.position, letter.status, letter.attempts) == (3, "dead", 2)
    assert cursor() == (5, 5), "a dead letter keeps nothing of the log"


@pytest.mark.parametrize("attempts", [1, 2, 4])
def test_an_entry_out_of_attempts_is_a_dead_letter_with_a_copy_of_its_payload(attempts):
    stream = a_stream()
    stream.append({"n": 1, "text": "Zürich"})
    seen = []

    @as_module_level
    def handler(entry):
        seen.append(entry.attempt)
        raise KeyError("account")

    a_group(handler, max_attempts=attempts, backoff=at_once)
    calls, _kept = record_signal(signals.entry_dead_lettered)
    at = stream.read()[0].appended_at
    assert run_consumer_groups() == 1
    assert seen == list(range(1, attempts + 1))
    ((letter,),) = [failed()]
    assert (letter.status, letter.attempts, letter.exception) == ("dead", attempts, "builtins.KeyError")
    assert json.loads(letter.payload) == {"n": 1, "text": "Zürich"}
    assert letter.appended_at == at
    assert "KeyError: 'account'" in letter.traceback
    assert "in handler" in letter.traceback
    assert "handling.py" not in letter.traceback
    assert [call["position"] for call in calls] == [1]
    assert cursor() == (1, 1)


def test_the_default_number_of_attempts_is_the_setting():
    a_stream(entries=1)

    @as_module_level
    def handler(entry):
        raise ValueError

    a_group(handler, backoff=at_once)
    with override_settings(PGBUS={"MAX_ATTEMPTS": 3}):
        run_consumer_groups()
    ((letter,),) = [failed()]
    assert (letter.status, letter.attempts) == ("dead", 3)


def test_the_delay_of_a_custom_backoff_is_used_exactly():
    a_stream(entries=3)
    asked = []

    @as_module_level
    def handler(entry):
        raise ValueError(entry.payload["n"])

    def backoff(exception, entry):
        asked.append((str(exception), entry.position, entry.attempt))
        match entry.payload["n"]:
            case 1:
                return 3600
            case 2:
                return None
            case _:
                raise RuntimeError("no idea")

    a_group(handler, backoff=backoff)
    broken, _kept = record_signal(signals.backoff_broken)
    with override_settings(PGBUS={"BACKOFF_BASE": 100.0}):
        run_consumer_groups()
    assert asked == [("1", 1, 1), ("2", 2, 1), ("3", 3, 1)]
    first, second, third = failed()
    now = datetime.now(UTC)
    assert (first.status, second.status, third.status) == ("ready", "dead", "ready")
    assert timedelta(minutes=59) < first.due_at - now < timedelta(minutes=61)
    assert timedelta(seconds=80) < third.due_at - now < timedelta(seconds=120)
    assert [call["task"].rpartition(".")[2] for call in broken] == ["handler"]
    assert cursor() == (3, 0), "what is not done with keeps its entry"


@pytest.mark.parametrize(
    ("options", "waits"),
    [
        ({}, [0.001, 0.004, 0.016]),
        ({"key": lambda entry: "one"}, [0.001, 0.004, 0.016]),
        ({"key": lambda entry: "one", "on_dead_letter": "continue"}, [0.001, 0.002, 0.004]),
    ],
)
def test_the_default_wait_only_doubles_if_the_last_failure_frees_the_key(settings, options, waits):
    settings.PGBUS = {"BACKOFF_BASE": 0.001, "BACKOFF_FACTOR": 4, "BACKOFF_JITTER": 0}
    a_stream(entries=1)

    @as_module_level
    def handler(entry):
        raise ConnectionError

    a_group(handler, max_attempts=4, **options)
    calls, _kept = record_signal(signals.entry_failed)

    def is_dead():
        run_consumer_groups()
        return failed()[0].status == "dead"

    until(is_dead)
    assert [call["delay"] for call in calls] == pytest.approx(waits)


@pytest.mark.parametrize("ends", [SystemExit, KeyboardInterrupt, GeneratorExit, asyncio.CancelledError])
@pytest.mark.parametrize("size", [None, 10])
def test_a_handler_that_ends_its_thread_has_failed_and_others_go_on(ends, size):
    stream = a_stream(entries=3)
    seen = []

    @as_module_level
    def handler(given):
        for entry in [given] if size is None else given:
            if entry.payload["n"] == 2:
                raise ends
            seen.append(entry.payload["n"])

    a_group(handler, batch_size=size, max_attempts=2, backoff=at_once)
    with a_worker(**ALL_STREAMS):
        until(lambda: failed(status="dead"))
        stream.append({"n": 4})
        until(lambda: 4 in seen)
    assert {1, 3, 4} == set(seen)
    ((letter,),) = [failed()]
    assert (letter.position, letter.attempts) == (2, 2)
    assert letter.exception.endswith(ends.__name__)


@pytest.mark.parametrize("ends", [SystemExit, KeyboardInterrupt, asyncio.CancelledError])
def test_an_async_handler_that_ends_its_loop_has_failed_and_others_go_on(ends):
    a_stream(entries=3)
    seen = []

    @as_module_level
    async def handler(entry):
        await asyncio.sleep(0)
        if entry.payload["n"] == 2:
            raise ends
        seen.append(entry.payload["n"])

    a_group(handler, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 1
    assert seen == [1, 3]
    ((letter,),) = [failed()]
    assert (letter.position, letter.status, letter.attempts) == (2, "dead", 2)


@pytest.mark.parametrize("is_async", [False, True])
def test_an_entry_fails_even_if_its_handler_catches_the_timeout(is_async):
    a_stream(entries=1)

    @as_module_level
    def handler(entry):
        with contextlib.suppress(Exception):
            until(lambda: False)

    @as_module_level
    async def ahandler(entry):
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(20)

    a_group(ahandler if is_async else handler, timeout=0.1, max_attempts=1)
    run_consumer_groups()
    assert [letter.exception for letter in failed()] == ["django_pgbus.exceptions.TaskTimeout"]


@pytest.mark.parametrize("is_async", [False, True])
def test_timeout_ends_an_entry_and_the_others_go_on(is_async):
    a_stream(entries=3)
    seen = []

    @as_module_level
    def handler(entry):
        deadline = time.monotonic() + 20
        while entry.payload["n"] == 2 and time.monotonic() < deadline:
            time.sleep(0.01)
        seen.append(entry.payload["n"])

    @as_module_level
    async def ahandler(entry):
        await asyncio.sleep(20 if entry.payload["n"] == 2 else 0)
        seen.append(entry.payload["n"])

    a_group(ahandler if is_async else handler, timeout=0.3, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 1
    assert seen == [1, 3]
    ((letter,),) = [failed()]
    assert (letter.position, letter.attempts, letter.exception) == (2, 2, "django_pgbus.exceptions.TaskTimeout")


def test_an_unreadable_entry_fails_alone():
    stream = a_stream(entries=1)
    execute(f"INSERT INTO pgbus_stream_{stream.id()} (payload) VALUES ('{UNREADABLE}')")
    stream.append({"n": 3})
    seen = []

    @as_module_level
    def handler(entries):
        seen.append(numbers(entries))

    a_group(handler, batch_size=10, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 1
    assert seen == [[1, 3]]
    ((letter,),) = [failed()]
    assert (letter.position, letter.status, letter.exception) == (2, "dead", "django_pgbus.exceptions.InvalidPayload")
    assert execute("SELECT payload::text FROM pgbus_stream_exceptions") == [(UNREADABLE,)]
    assert UNREADABLE not in letter.traceback


@pytest.mark.parametrize("text", ["a\x00b", "\ud800", "x" * 100_000])
def test_an_unstorable_exception_fails_the_entry_like_any_other(text):
    a_stream(entries=2)
    seen = []

    @as_module_level
    def handler(entry):
        if entry.payload["n"] == 1:
            raise ValueError(text)
        seen.append(entry.payload["n"])

    a_group(handler, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 1
    assert seen == [2]
    ((letter,),) = [failed()]
    assert (letter.position, letter.attempts) == (1, 2)


def test_values_of_sensitive_keys_are_in_no_traceback():
    stream = a_stream()
    stream.append({"n": 1, "card": "4111-1111", "nested": [{"pin": "9876"}]})

    @as_module_level
    def handler(entry):
        raise ValueError(f"refused: {entry.payload}")

    a_group(handler, max_attempts=2, backoff=at_once, sensitive=("card", "pin"))
    run_consumer_groups()
    ((letter,),) = [failed()]
    assert "refused" in letter.traceback
    assert "4111" not in letter.traceback
    assert "9876" not in letter.traceback
    assert json.loads(letter.payload)["card"] == "4111-1111", "the copy is whole: it is to be redriven"


def test_an_async_handler_under_a_plain_decorator_is_awaited():
    a_stream(entries=1)

    def logged(function):
        @wraps(function)
        def wrapper(entry):
            return function(entry)

        return wrapper

    @logged
    @as_module_level
    async def handler(entry):
        ran.append(entry.position)

    ran = []
    a_group(as_module_level(handler), max_attempts=1)
    run_consumer_groups()
    assert (ran, list(failed())) == ([1], [])


# --- what a handler leaves behind -----------------------------------------------------------------------


@pytest.mark.parametrize("size", [None, 2])
@pytest.mark.parametrize("leaves", ["atomic", "autocommit", "begun"])
def test_a_transaction_that_a_handler_leaves_open_does_not_undo_other_entries(leaves, size):
    """It is rolled back with its connection; the next entry begins as if nothing had been."""
    a_stream(entries=4)

    @as_module_level
    def handler(given):
        for entry in [given] if size is None else given:
            n = entry.payload["n"]
            if n == 2:
                if leaves == "atomic":
                    transaction.atomic().__enter__()
                elif leaves == "autocommit":
                    transaction.set_autocommit(False)
                else:
                    execute("BEGIN")
            Group.objects.create(name=str(n))

    a_group(handler, batch_size=size, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 0
    # What was written inside the transaction that nobody ended is gone, as in a request; what came later is there.
    assert effects() == [1, 3, 4]
    all_done(4)


@pytest.mark.parametrize("leaves", ["atomic", "autocommit"])
def test_a_retry_entry_that_leaves_a_transaction_open_is_still_done(leaves):
    a_stream(entries=2)
    seen = []

    @as_module_level
    def handler(entry):
        seen.append((entry.payload["n"], entry.attempt))
        if entry.payload["n"] == 1 and entry.attempt == 1:
            raise ValueError
        if entry.payload["n"] == 1:
            if leaves == "atomic":
                transaction.atomic().__enter__()
            else:
                transaction.set_autocommit(False)

    a_group(handler, max_attempts=3, backoff=at_once)
    assert run_consumer_groups() == 1
    assert seen == [(1, 1), (2, 1), (1, 2)]
    all_done(2)


def test_a_connection_that_is_lost_fails_one_entry_and_not_the_rest_of_its_range():
    a_stream(entries=10)

    @as_module_level
    def handler(entry):
        if entry.payload["n"] == 3 and entry.attempt == 1:
            with contextlib.suppress(Exception):
                execute("SELECT pg_terminate_backend(pg_backend_pid())")
        Group.objects.create(name=str(entry.payload["n"]))

    a_group(handler, max_attempts=2, backoff=at_once)
    calls, _kept = record_signal(signals.entry_failed)
    assert run_consumer_groups() == 1
    assert [call["position"] for call in calls] == [3]
    assert effects() == list(range(1, 11))
    all_done(10)
