"""The format of broker messages."""

from __future__ import annotations

import json
from datetime import UTC, date, datetime

import pytest

from django_pgbus.brokers import envelope
from django_pgbus.brokers.envelope import InvalidMessage, parse


def test_optional_members_may_be_missing_or_null_and_unknown_ones_are_ignored():
    assert parse(b'{"task": "a.b", "args": null, "topic": null, "new": 1}') == envelope.JobMessage("a.b", [], {}, {})
    assert parse(b'{"stream": "ledger"}') == envelope.EntryMessage("ledger", None)


def test_typed_values_and_times_are_restored():
    event = parse(b'{"topic": "a.b", "payload": "2030-01-31", "types": [[["payload"], "date"]]}')
    job = parse(b'{"task": "a.b", "run_after": "2030-01-31T10:00:00+01:00"}')

    assert event.payload == date(2030, 1, 31)
    assert job.run_after == datetime(2030, 1, 31, 9, tzinfo=UTC)


def test_the_deepest_payload_that_can_be_appended_is_accepted():
    text = "[" * 100 + "]" * 100

    assert parse(envelope.entry_body("ledger", text)).payload == json.loads(text)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"secret",
        b'"secret\xff"',
        b'["secret"]',
        b'{"payload": "secret"}',
        b'{"task": "a.b", "stream": "c"}',
        b'{"task": "a"}',
        b'{"task": ["a.b"]}',
        b'{"task": "a.b", "args": "secret"}',
        b'{"task": "a.b", "kwargs": ["secret"]}',
        b'{"task": "a.b", "args": [NaN]}',
        b'{"task": "a.b", "priority": true}',
        b'{"task": "a.b", "queue": 7}',
        b'{"task": "a.b", "max_attempts": 0}',
        b'{"task": "a.b", "timeout": 1e999}',
        b'{"task": "a.b", "run_after": "2030-01-31T09:00"}',
        b'{"task": "a.b", "expires_at": 7}',
        b'{"task": "a.b", "context": []}',
        b'{"task": "a.b", "args": ["secret"], "types": [[["args", 0], "uuid"]]}',
        b'{"task": "a.b", "types": [[["task"], "str"]]}',
        b'{"task": "a.b", "types": [[["args"], "decimal"]]}',
        b'{"topic": "a.*"}',
        b'{"topic": "a", "headers": "secret"}',
        b'{"stream": "a b"}',
        pytest.param(b'{"stream": "a", "payload": %s}' % (b"9" * 5000), id="long integer"),
        pytest.param(b'{"stream": "a", "payload": %s}' % (b"[" * 103 + b"]" * 103), id="deep"),
        pytest.param(b"[" * 500_000, id="very deep"),
        pytest.param(b'{"stream": "a", "payload": "%s"}' % (b"secret" * 200_000), id="large"),
    ],
)
def test_a_malformed_body_is_refused_without_being_quoted(body):
    with pytest.raises(InvalidMessage) as raised:
        parse(body)

    assert "secret" not in f"{raised.value!r} {raised.value.__context__!r}"


@pytest.mark.parametrize("id", [None, "", "a\x00", "é", "a" * 401, "(inbox) 1"])
def test_an_id_that_cannot_be_stored_is_refused(id):
    with pytest.raises(InvalidMessage):
        envelope.checked_id(id)


def test_an_invalid_typed_value_is_blamed_on_the_message():
    with pytest.raises(InvalidMessage, match=r"types\[0\]") as raised:
        parse(b'{"task": "a.b", "args": ["x"], "types": [[["args", 0], "uuid"]]}')

    assert "stored" not in str(raised.value)


def test_the_longest_id_of_a_relay_is_accepted():
    id = envelope.message_id("o" * 63, "s" * 100, "g" * 100, 2**63, 2**63)

    assert envelope.checked_id(id) == id


def test_only_trace_headers_are_kept():
    assert envelope.trace_headers({"Traceparent": "00-1", "Authorization": "x"}) == {"traceparent": "00-1"}
