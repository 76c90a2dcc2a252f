"""A starting worker warns about the queue names that nothing uses, and only about those."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus import schedule, signals, task
from django_pgbus.worker import inventory
from django_pgbus.worker.config import make_plan
from tests.support.factories import BlockedExecutionFactory

pytestmark = pytest.mark.django_db


@task(queue_name="newsletters")
def send():
    pass


def unused(queues, **options):
    """Return the nearest name for each pattern that the worker warns about."""
    found = {}

    def note(queue, nearest, **kwargs):
        found[queue] = nearest

    signals.queue_unused.connect(note)
    try:
        inventory.report_unused_queues(make_plan(queues=queues, **options).process)
    finally:
        signals.queue_unused.disconnect(note)
    return found


@pytest.mark.parametrize("pattern", ["newsletter", "NEWSLETTERS", "@newsletters", "newsletters_*"])
def test_a_misspelled_queue_gets_the_nearest_name(pattern):
    assert unused(pattern) == {pattern: "newsletters"}


def test_exclusions_are_checked_too():
    assert set(unused("*, !newsletter", excluded="Newsletters")) == {"newsletter", "Newsletters"}


@pytest.mark.parametrize("queues", ["*, @*", "newsletters", "news*", "*, !newsletters"])
def test_queues_in_the_code_cost_no_statement(queues, django_assert_num_queries):
    with django_assert_num_queries(0):
        assert unused(queues) == {}


def test_a_queue_of_the_backend_is_in_use(settings):
    settings.TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": ["default", "overflow"]}}
    assert unused("overflow") == {}


USES = {
    "ready": lambda queue: send.using(queue_name=queue).enqueue(),
    "delayed": lambda queue: send.using(queue_name=queue, run_after=timedelta(days=1)).enqueue(),
    "parked": lambda queue: BlockedExecutionFactory(queue=queue),
    "scheduled": lambda queue: schedule("hourly", send.using(queue_name=queue), every=3600),
}


@pytest.mark.parametrize("use", USES)
def test_a_queue_that_only_the_database_knows_is_in_use(use):
    assert "overflow" in unused("overflow")
    USES[use]("overflow")
    assert unused("overflow, overflows") == {"overflows": "overflow"}
