"""An invalid consumer is refused when it is declared, with an error that names the remedy."""

from __future__ import annotations

import functools
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from django_pgbus import InvalidStream, Stream, consume, task
from django_pgbus.exceptions import InvalidHandler
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stream import streams
from tests.support.ranges import empty_registries


@pytest.fixture(autouse=True)
def _nothing_declared():
    with empty_registries():
        yield


def handler(entry: Any) -> None: ...


async def ahandler(entry: Any) -> None: ...


@task
def a_task(entry: Any) -> None: ...


def no_argument() -> None: ...


def two_arguments(entry: Any, more: Any) -> None: ...


def yields(entry: Any) -> Any:
    yield entry


async def ayields(entry: Any) -> Any:
    yield entry


async def akey(entry: Any) -> str:
    return "a"


class Handler:
    def method(self, entry: Any) -> None: ...

    def __call__(self, entry: Any) -> None: ...

    @staticmethod
    def static(entry: Any) -> None: ...


def refused(
    sentence: str, func: Any = handler, stream: Any = "ledger", kind: Any = InvalidHandler, **options: Any
) -> str:
    """Return what was said, a whole sentence; nothing was declared."""
    options.setdefault("group", "totals")
    with pytest.raises(kind, match=sentence) as caught:
        consume(stream, **options)(func)
    assert not consumers
    assert not streams
    assert str(caught.value)[-1] in ".)"
    return str(caught.value)


# --- what is declared -----------------------------------------------------------------------------------


def test_a_consumer_is_declared_under_its_stream_and_group_and_stays_a_function():
    assert consume("ledger", group="totals", batch_size=10, timeout=timedelta(minutes=1))(handler) is handler
    found = consumers["ledger", "totals"]
    assert (found.name, found.path, found.limit, found.timeout) == (
        "ledger/totals",
        f"{__name__}.handler",
        10,
        60.0,
    )
    assert "ledger" in streams, "it is made with the groups, if nobody else declares it"


def test_one_function_may_be_the_handler_of_several_groups():
    consume("ledger", group="one")(consume("ledger", group="two")(consume("other", group="one")(handler)))
    assert sorted(consumers) == [("ledger", "one"), ("ledger", "two"), ("other", "one")]


def test_a_static_method_is_a_function():
    consume("ledger", group="totals")(Handler.static)
    assert consumers["ledger", "totals"].path == f"{__name__}.Handler.static"


def test_a_stream_keeps_its_declared_options():
    Stream("ledger", retention=60)
    consume("ledger", group="totals")(handler)
    assert streams["ledger"].retention == timedelta(minutes=1)


def test_a_stream_may_be_given_instead_of_its_name():
    consume(Stream("ledger"), group="totals")(handler)
    assert consumers["ledger", "totals"].stream == "ledger"
    assert streams["ledger"].has_stream_object
    consume("orders", group="totals")(handler)
    assert not streams["orders"].has_stream_object


def test_declaring_the_same_function_again_replaces_its_options():
    """As when its module is loaded again."""
    consume("ledger", group="totals", batch_size=5)(handler)
    consume("ledger", group="totals", batch_size=6)(handler)
    assert consumers["ledger", "totals"].batch_size == 6


# --- names ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("stream", ["", "a/b", 7, None, "a" * 101])
def test_the_name_of_the_stream_is_checked(stream):
    rule = "1 to 100 ASCII letters" if isinstance(stream, str) else "must be a string"
    refused(rule, stream=stream, kind=InvalidStream)


@pytest.mark.parametrize("group", ["", "a/b", 7, None, "a" * 101, "a\nb", "a\x00"])
def test_the_name_of_the_group_is_checked(group):
    assert repr(group)[:100] in refused("group .*1 to 100", group=group)


def test_two_functions_are_two_groups():
    consume("ledger", group="totals")(handler)
    with pytest.raises(InvalidHandler, match=r"two handlers, .*handler and .*ahandler"):
        consume("ledger", group="totals")(ahandler)
    assert consumers["ledger", "totals"].func is handler


# --- functions ------------------------------------------------------------------------------------------


def test_a_task_is_rejected_as_a_handler():
    refused(r"a_task is a task, but a stream handler must be a plain function", a_task)


@pytest.mark.parametrize(
    "func", [None, 7, "handler", Handler, Handler(), Handler().method, functools.partial(handler), print]
)
def test_a_handler_must_be_a_function(func):
    refused(r"consume\(\) must decorate a function", func)


def test_a_function_inside_a_function_cannot_be_imported():
    def inner(entry):
        pass

    refused("Define the handler at the top level of a module", inner)
    refused("Define the handler at the top level of a module", lambda entry: None)


@pytest.mark.parametrize("func", [no_argument, two_arguments])
def test_a_handler_takes_one_argument(func):
    assert func.__name__ in refused("one argument", func)


@pytest.mark.parametrize("func", [yields, ayields])
def test_a_generator_handler_is_refused(func):
    refused("is a generator function", func)


# --- options --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [0, -1, 100_001, 1.5, "10", True])
def test_batch_size_is_checked(size):
    assert repr(size) in refused("batch_size .*1 to 100,000", batch_size=size)


@pytest.mark.parametrize("start", ["now", "", 0, -1, True, 1.5, None, timedelta(1)])
def test_start_is_checked(start):
    refused('start must be "beginning", "end", a position of 1 or more, or a datetime', start=start)


def test_a_naive_start_datetime_is_rejected():
    refused("start must be a datetime with a time zone", start=datetime(2026, 1, 1))


@pytest.mark.parametrize("start", ["beginning", "end", 1, 10**12, datetime(2026, 1, 1, tzinfo=UTC)])
def test_valid_start_positions_are_accepted(start):
    consume("ledger", group="totals", start=start)(handler)
    assert consumers["ledger", "totals"].start == start


@pytest.mark.parametrize("key", [["account"], 7, akey])
def test_key_must_be_a_function(key):
    refused("key must be a synchronous function that takes an entry", key=key)


@pytest.mark.parametrize("name", ["key", "route_to"])
def test_key_and_route_functions_must_take_one_entry(name):
    refused(f"{name} must be callable with one argument, the entry", **{name: lambda: "a"})
    refused(f"{name} must be callable with one argument, the entry", **{name: lambda entry, more: "a"})


@pytest.mark.parametrize("route", [7, akey, ("mail",)])
def test_route_to_is_a_name_or_a_function(route):
    refused("route_to must be a synchronous function that takes an entry", route_to=route)


@pytest.mark.parametrize("route", ["", "a,b", "*", "@", "a" * 200])
def test_the_name_of_a_queue_is_checked(route):
    refused("route_to: ", route_to=route)


@pytest.mark.parametrize("route", ["mail", "@mail"])
def test_a_route_to_queue_is_an_event_queue(route):
    consume("ledger", group="totals", route_to=route)(handler)
    assert consumers["ledger", "totals"].route_to == "@mail"


@pytest.mark.parametrize(("name", "value"), [("batch_size", 10), ("key", lambda entry: "a"), ("transactional", True)])
def test_options_without_meaning_for_route_to_are_refused(name, value):
    refused(f"{name} cannot be combined with route_to", route_to="mail", **{name: value})


def test_an_async_handler_cannot_be_transactional():
    refused("Django's transactions are synchronous", ahandler, transactional=True)


@pytest.mark.parametrize("value", ["yes", 1, None])
def test_transactional_is_checked(value):
    refused("transactional must be True or False", transactional=value)


@pytest.mark.parametrize("value", [0, -1, 1.5, "3", True])
def test_max_attempts_is_checked(value):
    refused("max_attempts must be a positive integer", max_attempts=value)


@pytest.mark.parametrize("value", [0, -1, "3", True, timedelta(0)])
def test_timeout_is_checked(value):
    refused("timeout must be a positive number of seconds or a timedelta", timeout=value)


@pytest.mark.parametrize("value", [True, "10", akey, lambda: 10, lambda exception: 10])
def test_backoff_is_checked_with_an_error_that_names_the_option(value):
    refused(r"backoff must be a function \(exception, entry\)", backoff=value)


@pytest.mark.parametrize("value", ["card", 7, None])
def test_sensitive_is_a_tuple(value):
    refused("sensitive must be a tuple of payload keys", sensitive=value)


def test_sensitive_holds_names():
    refused("sensitive must contain payload keys as strings, got 7", sensitive=("card", 7))
