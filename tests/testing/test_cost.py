"""The helpers run no sweep for a feature that the test does not use."""

from __future__ import annotations

import pytest

from django_pgbus import publish
from django_pgbus.testing import deliver_published, run_enqueued
from tests.testing import handlers, tasks

pytestmark = pytest.mark.django_db

PER_JOB = 5  # the survey, the claim, a savepoint and its release, and the outcome
WITHOUT_JOBS = 2  # the survey, and the search for delayed jobs


def test_a_call_without_jobs_only_looks_for_them(django_assert_max_num_queries) -> None:
    with django_assert_max_num_queries(WITHOUT_JOBS):
        assert run_enqueued() == []


def test_the_results_of_all_jobs_are_read_together(django_assert_max_num_queries) -> None:
    for number in range(10):
        tasks.note.enqueue(number)
    with django_assert_max_num_queries(10 * PER_JOB + WITHOUT_JOBS + 1):
        results = run_enqueued()
    assert [result.return_value for result in results] == list(range(10))


def test_an_event_costs_as_much_as_a_task(django_assert_max_num_queries) -> None:
    for number in range(10):
        publish("helped.counted", number)
    with django_assert_max_num_queries(10 * PER_JOB + WITHOUT_JOBS):
        delivered = deliver_published()
    assert [item.event.payload for item in delivered] == list(range(10))
    handlers.seen.clear()
