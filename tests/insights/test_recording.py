"""How a worker process counts its runs, and the rows that it writes."""

from __future__ import annotations

import uuid

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from django_pgbus.insights.recording import BUCKETS, MAX_PAIRS, RunOutcome, Tally, bucket
from django_pgbus.models import RunCount
from tests.insights.rows import NUMBERS
from tests.support.factories import TimedDeliveryFactory

pytestmark = pytest.mark.django_db


def written(*added):
    """Return the rows that these (delivery, verdict, seconds) are written as, by task."""
    tally = Tally()
    for one in added:
        tally.add(*one)
    tally.write()
    return {row.task: row for row in RunCount.objects.all()}


def test_each_outcome_has_its_column():
    rows = written(*((TimedDeliveryFactory(task=verdict.name), verdict, 0.1) for verdict in RunOutcome))
    assert len(rows) == len(NUMBERS)
    for verdict in RunOutcome:
        assert {name: getattr(rows[verdict.name], name) for name in NUMBERS} == {
            **dict.fromkeys(NUMBERS, 0),
            verdict.name.lower(): 1,
        }


def test_durations_are_counted_and_added_up():
    row = written(
        (TimedDeliveryFactory(waited=1.0), RunOutcome.SUCCEEDED, 0.003),
        (TimedDeliveryFactory(waited=2.0), RunOutcome.FAILED, 0.2),
        (TimedDeliveryFactory(waited=4000.0), RunOutcome.DEAD, 7.0),
        (TimedDeliveryFactory(waited=0.0), RunOutcome.SNOOZED, 0.2),
    )["t"]
    assert (row.run_seconds, row.wait_seconds, row.longest) == pytest.approx((7.403, 4003.0, 7.0))
    assert {n: number for n, number in enumerate(row.run) if number} == {0: 1, bucket(0.2): 2, bucket(7): 1}
    assert {n: number for n, number in enumerate(row.wait) if number} == {
        0: 1,
        bucket(1): 1,
        bucket(2): 1,
        BUCKETS - 1: 1,
    }
    assert row.resolution == "raw"


@pytest.mark.parametrize("verdict", [RunOutcome.SUPERSEDED, RunOutcome.HANDED_BACK])
def test_a_run_without_an_outcome_adds_no_duration(verdict):
    row = written((TimedDeliveryFactory(waited=5.0), verdict, 9.0))["t"]
    assert (sum(row.run), sum(row.wait), row.run_seconds, row.wait_seconds, row.longest) == (0, 0, 0, 0, 0)


def test_a_job_that_did_not_run_is_counted_without_a_duration():
    row = written((TimedDeliveryFactory(waited=5.0), RunOutcome.DEAD, None))["t"]
    assert (row.dead, sum(row.run), sum(row.wait)) == (1, 0, 0)


@pytest.mark.parametrize("unknown", [{"waited": None}, {"started_at": 0.0}])
def test_a_wait_that_is_not_known_is_left_out(unknown):
    row = written((TimedDeliveryFactory(**unknown), RunOutcome.FAILED, 1.0))["t"]
    assert (sum(row.run), sum(row.wait)) == (1, 0)


def test_a_clock_that_was_set_back_makes_no_wait_negative():
    row = written((TimedDeliveryFactory(waited=-3.0), RunOutcome.SUCCEEDED, 1.0))["t"]
    assert (row.wait_seconds, row.wait[0]) == (0, 1)


def test_a_task_in_two_queues_and_a_handler_of_the_same_name_are_three_rows():
    tally = Tally()
    for delivery in (
        TimedDeliveryFactory(),
        TimedDeliveryFactory(queue="mail"),
        TimedDeliveryFactory(event=uuid.uuid4()),
        TimedDeliveryFactory(),
    ):
        tally.add(delivery, RunOutcome.SUCCEEDED, 0.1)
    assert tally.write() == 3
    assert set(RunCount.objects.values_list("queue", "event", "succeeded")) == {
        ("default", False, 2),
        ("mail", False, 1),
        ("default", True, 1),
    }


def test_tasks_beyond_the_limit_are_counted_together():
    tally = Tally()
    for n in range(MAX_PAIRS + 7):
        tally.add(TimedDeliveryFactory(task=f"t{n}", queue=f"q{n}"), RunOutcome.SUCCEEDED, 0.1)
    for n in range(MAX_PAIRS + 7):
        tally.add(TimedDeliveryFactory(task=f"t{n}", queue=f"q{n}"), RunOutcome.FAILED, 0.1)
    assert tally.write() == MAX_PAIRS + 1
    other = RunCount.objects.get(task="")
    assert (other.queue, other.succeeded, other.failed) == ("", 7, 7)
    assert sum(RunCount.objects.values_list("succeeded", flat=True)) == MAX_PAIRS + 7
    tally.add(TimedDeliveryFactory(task="anew"), RunOutcome.SUCCEEDED, 0.1)
    assert len(tally) == 1, "a write makes room"


def test_names_are_stored_unchanged():
    names = ['with "quotes" and \\', "{a,b}", "NULL", "ünï ☃", "100%s", " "]
    assert set(written(*((TimedDeliveryFactory(task=name), RunOutcome.SUCCEEDED, 0.1) for name in names))) == set(names)


def test_an_empty_recorder_runs_no_query():
    with CaptureQueriesContext(connection) as asked:
        assert Tally().write() == 0
    assert not asked.captured_queries


def test_counts_are_written_only_once():
    tally = Tally()
    tally.add(TimedDeliveryFactory(), RunOutcome.SUCCEEDED, 0.1)
    assert (tally.write(), tally.write(), len(tally)) == (1, 0, 0)
    assert RunCount.objects.get().succeeded == 1
