"""Rewinding a group to a time or to expired entries, and naming its stream by the object."""

from datetime import date
from zoneinfo import ZoneInfo

import pytest

from django_pgbus import Entry, Stream
from django_pgbus.models import Cursor
from django_pgbus.streams import groups
from tests.support.factories import ConsumerGroupFactory
from tests.support.stream_rows import a_timed_stream, minute, on_log, undeclared

pytestmark = pytest.mark.django_db


@pytest.fixture
def group():
    return ConsumerGroupFactory(stream=a_timed_stream(30, partition_size=10), cursor__claimed=30)


@pytest.mark.parametrize(("at", "after"), [(-5, 0), (1, 0), (7, 6), (7.5, 7), (14, 11), (30, 29), (10**8, 30)])
def test_a_group_restarts_at_the_first_entry_since_a_time(group, at, after):
    on_log(group.stream, "DELETE FROM {log} WHERE position BETWEEN 12 AND 15")
    assert groups.rewind("ledger", "totals", minute(at).astimezone(ZoneInfo("Asia/Tokyo"))) == 30 - after
    assert Cursor.objects.get(group=group).claimed == after


def test_an_entry_whose_time_is_out_of_order_is_not_missed(group):
    on_log(group.stream, "UPDATE {log} SET appended_at = %s WHERE position = 3", minute(26))
    assert groups.rewind("ledger", "totals", minute(25)) == 28


def test_a_time_never_moves_a_group_forward(group):
    groups.rewind("ledger", "totals", 5)
    with pytest.raises(ValueError, match="2025-10-26"):
        groups.rewind("ledger", "totals", minute(20))
    assert Cursor.objects.get(group=group).claimed == 5


@pytest.mark.parametrize("target", [minute(1).replace(tzinfo=None), date(2025, 1, 1), "1h", True, -1])
def test_an_invalid_target_runs_no_query(target, django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(ValueError, match="position must"):
        groups.rewind("ledger", "totals", target)


@pytest.mark.parametrize("expire", ["DELETE FROM {log} WHERE position < 10", "DROP TABLE {log}_p0"])
@pytest.mark.parametrize(
    ("target", "warns"), [(0, True), (8, True), (9, False), (minute(5), True), (minute(11), False)]
)
def test_a_rewind_to_expired_entries_warns(group, expire, target, warns, caplog):
    on_log(group.stream, expire)
    assert groups.rewind("ledger", "totals", target)
    assert ("expired" in caplog.text) == warns


@pytest.mark.parametrize("target", [0, minute(-5)])
@pytest.mark.parametrize("is_empty", [False, True])
def test_a_full_replay_warns_for_an_emptied_stream_but_not_for_a_complete_one(group, target, is_empty, caplog):
    on_log(group.stream, "DELETE FROM {log} WHERE %s", is_empty)
    assert groups.rewind("ledger", "totals", target) == 30
    assert ("expired" in caplog.text) == is_empty


def test_a_stream_is_accepted_in_place_of_its_name(group):
    with undeclared("ledger"):
        ledger = Stream("ledger")
    assert Entry(stream=ledger).stream == "ledger"
    assert groups.pause(ledger, "totals")
    assert groups.resume(ledger, "totals")
    assert groups.rewind(ledger, "totals", 4) == 26
    assert groups.repair(ledger, "totals")[0] == 4
