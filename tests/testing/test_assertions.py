"""The assertions about enqueued jobs, and their failure messages."""

from __future__ import annotations

from datetime import timedelta
from unittest.mock import ANY
from uuid import UUID

import pytest
from django.test import TestCase

from django_pgbus import publish, task
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.testing import (
    PgbusTestMixin,
    aassert_enqueued,
    aassert_not_enqueued,
    aenqueued,
    assert_enqueued,
    assert_not_enqueued,
    assert_not_published,
    assert_published,
    enqueued,
    run_enqueued,
    subscribed,
)
from tests.testing import tasks

pytestmark = pytest.mark.django_db


def test_enqueued_jobs_are_found_by_task_arguments_and_queue():
    first = tasks.note.enqueue((1, 2))
    tasks.note.using(queue_name="slow", run_after=timedelta(days=1)).enqueue(3, loud=True)
    assert [result.id for result in assert_enqueued(tasks.note, args=[(1, 2)])] == [first.id]
    assert_enqueued(tasks.note, args=[[1, 2]], kwargs={}, queue="default", count=1)
    assert_enqueued(tasks.note, kwargs={"loud": True}, queue="slow")
    assert_enqueued("tests.testing.tasks.note", count=2)
    assert_enqueued(tasks.mail, count=0)
    assert_not_enqueued(tasks.mail)
    assert_not_enqueued(tasks.note, args=[4])
    assert [result.args for result in enqueued(tasks.note)] == [[[1, 2]], [3]]
    assert len(enqueued()) == 2


@task(takes_context=True)
def charge(context, order, cents=0, *, note=""):
    pass


@task
def collect(first, /, *rest, **options):
    pass


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    ("args", "kwargs", "partial"),
    [
        ([1, 500], {}, {"args": [1]}),
        ([1], {"cents": 2}, {"kwargs": {}}),
        ([], {"cents": 2, "order": 1}, {"kwargs": {"order": 1}}),
    ],
)
def test_a_match_that_ignores_an_argument_warns_with_the_exact_form(args, kwargs, partial):
    charge.enqueue(*args, **kwargs)
    assert_enqueued(charge, args=args)
    assert_enqueued(charge, kwargs=kwargs)
    assert_enqueued(charge, args=[1, ANY], kwargs={})
    with pytest.warns(UserWarning, match="'cents'") as warned:
        assert_enqueued(charge, **partial)
    assert f"args={args}, kwargs={kwargs}" in str(warned[0].message)
    assert warned[0].filename == __file__


def test_the_warning_masks_secrets():
    tasks.login.enqueue("ann", "s3cr3t-token")
    with pytest.warns(UserWarning, match="'token'") as warned:
        assert_enqueued(tasks.login, args=["ann"])
    assert "s3cr3t" not in str(warned[0].message)


def test_a_failed_assertion_lists_the_waiting_handlers():
    with subscribed("matched"):
        publish("matched", 1)
    with pytest.raises(AssertionError, match=r"nobody on matched.*deliver_published") as caught:
        assert_enqueued(tasks.note)
    assert "No jobs" not in str(caught.value)


@pytest.mark.filterwarnings("ignore:This assertion matches")
def test_an_argument_matches_by_position_or_by_name():
    calls = [([1, 2], {}), ([1], {"cents": 2}), ([], {"cents": 2, "order": 1})]
    for args, kwargs in calls:
        charge.enqueue(*args, **kwargs)
    for args, kwargs in calls:
        assert_enqueued(charge, args=args, kwargs=kwargs, count=3)
        assert_enqueued(charge.module_path, args=args, count=3)
        assert_enqueued(charge, kwargs=kwargs, count=3)
    assert_enqueued(charge, kwargs={"order": 1}, count=3)
    assert_not_enqueued(charge, args=[2])
    assert_not_enqueued(charge, args=[1], kwargs={})
    assert_not_enqueued(charge, kwargs={"order": 2})
    assert_not_enqueued(charge, kwargs={"note": ANY})


def test_variable_arguments_are_not_confused_with_parameters():
    collect.enqueue(1, 2, first=3)
    assert_enqueued(collect, args=[1, 2], kwargs={"first": 3})
    assert_not_enqueued(collect, args=[1])
    assert_not_enqueued(collect, kwargs={"first": 1})


def test_any_matches_a_value_at_any_depth():
    id = UUID(int=1)
    charge.enqueue({7: (id, "x")}, note="y")
    assert_enqueued(charge, args=[{7: (id, ANY)}], kwargs={"note": ANY})
    assert_enqueued(charge, args=ANY, kwargs=ANY)
    assert_not_enqueued(charge, args=[{7: (str(id), ANY)}])
    assert_not_enqueued(charge, args=[ANY, ANY])
    with subscribed("matched"):
        publish("matched", {"id": id, "at": 5})
    assert_published("matched", {"id": id, "at": ANY})
    assert_not_published("matched", {"id": ANY})
    publish("unmatched", 1)
    assert_published("unmatched", ANY)


def test_a_value_that_no_job_can_have_is_refused():
    cycle = [ANY]
    cycle.append(cycle)
    for value in (object(), cycle):
        with pytest.raises(InvalidPayload):
            assert_not_enqueued(charge, args=[ANY, value])


def test_a_failed_assertion_lists_the_enqueued_jobs():
    tasks.note.enqueue(1)
    tasks.login.enqueue("ann", token="s3cr3t-token")
    with pytest.raises(AssertionError) as caught:
        assert_enqueued(tasks.note, args=[2], queue="default")
    assert str(caught.value).splitlines() == [
        "tests.testing.tasks.note with args=[2], queue='default' is enqueued not at all.",
        "    Waiting:",
        "    tests.testing.tasks.note(1) in queue 'default'",
        "    tests.testing.tasks.login('ann', token='********') in queue 'default'",
    ]
    with pytest.raises(AssertionError, match=r"note is enqueued once, not 3 times\."):
        assert_enqueued(tasks.note, count=3)
    with pytest.raises(AssertionError, match=r"note is enqueued once\."):
        assert_not_enqueued(tasks.note)


def test_a_long_list_of_jobs_is_cut():
    for n in range(12):
        tasks.note.enqueue(n)
    with pytest.raises(AssertionError, match="and 2 more"):
        assert_not_enqueued(tasks.note)


def test_a_failed_assertion_says_when_no_job_is_enqueued():
    with pytest.raises(AssertionError, match=r"not at all\. No jobs are waiting\."):
        assert_enqueued(tasks.note)
    assert enqueued() == []


def test_a_finished_job_is_not_listed_but_a_retry_is():
    tasks.note.enqueue(1)
    tasks.fails_always.enqueue()
    run_enqueued(raise_failures=False)
    assert_not_enqueued(tasks.note)
    (retry,) = assert_enqueued(tasks.fails_always)
    assert retry.attempts == 1


def test_only_results_of_waiting_tasks_whose_code_is_gone_are_shown_as_stored():
    tasks.note.enqueue(1)
    from django_pgbus.models import Message

    Message.objects.update(task="gone.tasks.note")
    assert_enqueued("gone.tasks.note", args=[1])


class Mixed(PgbusTestMixin, TestCase):
    def test_the_mixin_has_the_assertions_as_methods(self) -> None:
        tasks.note.enqueue(1)
        self.assertEnqueued(tasks.note, args=[1])
        assert len(self.enqueued(tasks.note)) == 1
        self.run_enqueued()
        self.assertNotEnqueued(tasks.note)

    async def test_the_async_assertions_work(self) -> None:
        await tasks.note.aenqueue(1)
        await aassert_enqueued(tasks.note, args=[1])
        await aassert_not_enqueued(tasks.mail)
        assert len(await aenqueued(tasks.note)) == 1
