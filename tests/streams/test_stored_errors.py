"""The error of a handler can always be stored, and a group tolerates what a newer release wrote."""

from __future__ import annotations

import pytest

from django_pgbus.models import EntryException
from django_pgbus.storage.postgres import values
from django_pgbus.streams.consuming.keys import keys_of
from django_pgbus.testing import consume_stream
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

SECRET = "".join(f"s{n:05}" for n in range(5000))


@pytest.fixture(autouse=True)
def _only_these():
    with empty_registries():
        yield


class Unprintable(Exception):
    def __str__(self):
        raise RuntimeError


ERRORS = [
    ValueError("nul \x00 and half a pair \ud800"),
    ValueError("x" * 2_000_000),
    type("Odd", (Exception,), {"__qualname__": "nul\x00\ud800"})(),
    Unprintable(),
]


def raises(entry):
    raise ERRORS[entry.payload["n"] - 1]


@pytest.mark.parametrize("attempts", [1, 3], ids=["in a range", "as a retry"])
@pytest.mark.parametrize("sensitive", [(), ("card",)], ids=["readable", "masked"])
def test_any_error_becomes_a_dead_letter(attempts, sensitive):
    a_stream(entries=len(ERRORS))
    a_group(raises, max_attempts=attempts, sensitive=sensitive)
    consume_stream("ledger", include_delayed=True, raise_failures=False)
    assert list(EntryException.objects.values_list("status", "attempts")) == [("dead", attempts)] * len(ERRORS)


def quotes_its_secret(entry):
    raise ValueError(entry.payload.pop("token"))


@pytest.mark.parametrize("attempts", [1, 2], ids=["in a range", "as a retry"])
def test_a_long_secret_is_masked_although_the_handler_removed_it_from_the_payload(attempts, caplog):
    a_stream().append({"token": SECRET})
    a_group(quotes_its_secret, max_attempts=attempts, sensitive=["token"])
    consume_stream("ledger", include_delayed=True, raise_failures=False)
    text = EntryException.objects.get().traceback + caplog.text
    assert "quotes_its_secret" in text
    assert SECRET[:12] not in text
    assert SECRET[-12:] not in text


def test_a_key_is_escaped_where_the_database_lacks_its_characters(monkeypatch):
    a_stream()
    consumer = a_group(key=lambda entry: entry.payload)
    monkeypatch.setattr(values, "server_encoding", lambda: "LATIN1")
    keys = keys_of(consumer, [(1, 0, '"\\u65e5"'), (2, 0, '"\\u00e4"')])
    assert keys == {1: "\\u65e5", 2: "ä"}


def yields(entry):
    return (entry for _ in range(1))


def test_a_handler_that_returns_a_generator_fails():
    a_stream(entries=1)
    a_group(yields)
    with pytest.raises(AssertionError):
        consume_stream("ledger")
    assert EntryException.objects.get().exception == "builtins.TypeError"


def test_a_group_goes_on_beside_an_entry_with_an_unknown_status():
    stream = a_stream(entries=1)
    a_group()
    consume_stream("ledger")
    execute(
        "INSERT INTO pgbus_stream_exceptions (group_id, position, status) SELECT id, 1, 'held' FROM pgbus_stream_groups"
    )
    stream.append({})
    assert consume_stream("ledger", include_delayed=True) == 1
    assert stream.lag("totals").entries == 0
    assert set(EntryException.objects.values_list("status", flat=True)) == {"held"}
