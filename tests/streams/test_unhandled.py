"""A group's first figure is the number of entries that it has still to handle, wherever an operator sees it."""

from __future__ import annotations

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus import Stream, consume
from django_pgbus.models import EntryException, RoutedEntry, StreamLog
from django_pgbus.operations.doctor import streams as doctor
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import exceptions, groups, stats
from django_pgbus.testing import consume_stream
from tests.support.factories import (
    ConsumerGroupFactory,
    DeadEntryFactory,
    EntryExceptionFactory,
    FailedEntryFactory,
    RangeLeaseFactory,
)
from tests.support.ranges import empty_registries
from tests.support.stream_rows import a_stream, append, on_log, skip
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def no_streams():
    StreamLog.objects.all().delete()
    with empty_registries():
        yield


def unhandled(stream):
    (group,) = stats.stream(stream.pk).groups
    return group.unhandled


def book(entry):
    entry.payload["cents"]


def test_every_report_counts_the_blocked_key_and_not_the_finished_entries_after_it(admin_client):
    ledger = Stream("ledger")
    ledger.ensure()
    consume(ledger, group="books", key=lambda entry: entry.payload["account"], backoff=300)(book)
    ledger.append_many([{"account": 0}, *({"account": number % 15, "cents": 1} for number in range(1, 375))])
    consume_stream(ledger, raise_failures=False)

    page = admin_client.get(reverse("admin:pgbus_streamlog_change", args=[ledger.id()])).context
    listed = admin_client.get(reverse("admin:pgbus_streamlog_changelist")).context
    overview = admin_client.get(reverse("admin:app_list", args=["pgbus"])).context
    for (row,) in (page["groups"]["rows"], listed["rows"], overview["streams"]["rows"]):
        assert row["unhandled"] == "25"
    assert page["cards"][3]["number"] == "25"
    assert any("25 entries" in str(finding) for finding in doctor.check())

    (group,) = document("status")["groups"]
    assert (group["name"], group["unhandled"]["number"], group["retrying"]["number"]) == ("ledger/books", 25, 1)
    assert pgbus("status").out.splitlines()[-1].split()[:4] == ["ledger/books", "25", "1", "0"]
    assert group["lag"] == ledger.lag("books").entries == 375

    groups.rewind(ledger, "books", 0)
    assert document("status")["groups"][0]["unhandled"]["number"] == 375


def test_leased_entries_count_unless_they_were_settled_ahead():
    stream = a_stream(entries=30)
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=28, cursor__committed=0)
    RangeLeaseFactory(group=group, low=2, high=7)
    RangeLeaseFactory(group=group, low=20, high=24)
    assert unhandled(stream) == Count(5 + 4 + 2)

    RoutedEntry.objects.bulk_create(RoutedEntry(group=group, position=position) for position in (5, 6))
    FailedEntryFactory(group=group, position=6)
    assert unhandled(stream) == Count(10)


def test_gaps_and_expired_entries_do_not_count():
    stream = a_stream(entries=5)
    skip(stream, 100)
    append(stream, {})
    on_log(stream, "DELETE FROM {log} WHERE position <= 3")
    ConsumerGroupFactory(stream=stream, cursor=None)
    assert unhandled(stream) == Count(3)


def test_a_group_before_a_last_gap_is_not_behind():
    stream = a_stream(entries=5)
    skip(stream)
    ConsumerGroupFactory(stream=stream, cursor__claimed=5)
    assert document("status")["groups"] == []


def test_a_routed_entry_is_handled():
    stream = a_stream(entries=5)
    group = ConsumerGroupFactory(stream=stream, routes=True, cursor__claimed=1)
    RoutedEntry.objects.create(group=group, position=4)
    assert unhandled(stream) == Count(3)


def test_a_dead_letter_counts_once_it_is_retried():
    stream = a_stream(entries=5)
    dead = DeadEntryFactory(group=ConsumerGroupFactory(stream=stream, cursor__claimed=5), position=2)
    assert document("status")["groups"] == []

    exceptions.redrive([dead.pk])
    (group,) = document("status")["groups"]
    assert (group["unhandled"]["number"], group["lag"], group["state"]) == (1, 0, "no_worker")
    EntryException.objects.update(status="running")
    assert unhandled(stream) == Count(1)


def test_the_groups_share_a_limit_and_the_lag_then_shows_the_backlog(monkeypatch):
    monkeypatch.setattr(stats.group_states, "UNHANDLED_ROW_BUDGET", 8)
    stream = a_stream(entries=20)
    ConsumerGroupFactory(stream=stream, name="unread")
    waiting = ConsumerGroupFactory(stream=stream, name="waiting", cursor__claimed=20, cursor__committed=10)
    for position in range(11, 21):
        EntryExceptionFactory(group=waiting, position=position, key="a")
    assert [group.unhandled for group in stats.stream(stream.pk).groups] == [Count(4, more=True)] * 2
    assert "4+ (lag 20)" in pgbus("status").out


def test_more_streams_take_no_more_queries():
    def queries():
        with CaptureQueriesContext(connection) as captured:
            assert all(stream.worst.unhandled == Count(2) for stream in stats.with_work())
        return len(captured)

    ConsumerGroupFactory(stream=a_stream("a", entries=2))
    with_one = queries()
    for name in "bc":
        ConsumerGroupFactory(stream=a_stream(name, entries=2))
    assert queries() == with_one


def test_status_looks_past_idle_streams_and_says_when_it_leaves_some_out(monkeypatch):
    monkeypatch.setattr(stats, "MAX_STREAMS", 1)
    ConsumerGroupFactory(stream=a_stream("a", entries=1), cursor__claimed=1)
    ConsumerGroupFactory(stream=a_stream("b", entries=1))
    assert not document("status")["more_groups"]

    ConsumerGroupFactory(stream=a_stream("c", entries=1))
    status = document("status")
    assert ([group["name"] for group in status["groups"]], status["more_groups"]) == (["b/totals"], True)


def test_status_reports_the_rest_if_a_stream_is_unreadable():
    stream = a_stream(entries=1)
    ConsumerGroupFactory(stream=stream)
    on_log(stream, "ALTER TABLE {log} RENAME appended_at TO renamed")
    assert document("status")["groups"] is None
    assert pgbus("status").code == 0
