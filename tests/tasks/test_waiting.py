"""Waiting for the result of a job."""

from __future__ import annotations

from datetime import timedelta
from unittest import mock

import pytest
from asgiref.sync import async_to_sync
from django.db import transaction
from django.db.transaction import TransactionManagementError

from django_pgbus import await_for_result, task, wait_for_result
from django_pgbus.compat import TaskResultDoesNotExist
from django_pgbus.runtime import control
from django_pgbus.testing import run_enqueued
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.waiting import TIMEOUT_SECONDS


@task
def double(number):
    return 2 * number


@task(max_attempts=1)
def divide(number):
    return 1 / number


@task(max_attempts=1)
def waits_for_another():
    wait_for_result(double.using(queue_name="default", run_after=timedelta(hours=1)).enqueue(1), timeout=0)


@task(max_attempts=1)
async def awaits_another():
    await await_for_result(await double.using(run_after=timedelta(hours=1)).aenqueue(1), timeout=0)


both = pytest.mark.parametrize("wait", [wait_for_result, async_to_sync(await_for_result)], ids=["sync", "async"])


class TestOutsideATransaction:
    pytestmark = COMMITTED

    def test_returns_successes_and_failures_and_refuses_inside_a_job(self):
        with a_worker():
            assert wait_for_result(double.enqueue(2), timeout=TIMEOUT_SECONDS).return_value == 4
            assert async_to_sync(await_for_result)(double.enqueue(3).id, TIMEOUT_SECONDS).return_value == 6
            failing = [divide.enqueue(0), waits_for_another.enqueue(), awaits_another.enqueue()]
            errors = [wait_for_result(one, timeout=TIMEOUT_SECONDS).errors[0].exception_class for one in failing]
        assert errors == [ZeroDivisionError, RuntimeError, RuntimeError]

    @both
    def test_timeout_leaves_the_job_alone(self, wait):
        result = double.enqueue(1)
        with pytest.raises(TimeoutError):
            wait(result, timeout=timedelta(milliseconds=20))
        result.refresh()
        assert result.status == "READY"

    def test_pauses_grow_up_to_a_limit_and_end_at_the_timeout(self):
        pauses = []
        with mock.patch.object(control, "time", sleep=pauses.append, monotonic=lambda: sum(pauses)):
            with pytest.raises(TimeoutError):
                wait_for_result(double.enqueue(1), timeout=3)
        assert pauses[:-1] == sorted(pauses[:-1])
        assert (pauses[0], max(pauses)) == (control.FIRST_PAUSE_SECONDS, control.MAX_PAUSE_SECONDS)
        assert sum(pauses) == pytest.approx(3)

    @both
    def test_waiting_is_refused_inside_atomic(self, wait):
        with transaction.atomic(), pytest.raises(TransactionManagementError, match="atomic"):
            wait(double.enqueue(1), timeout=0)


@pytest.mark.django_db
class TestInATestCase:
    @both
    def test_refused_until_run_enqueued_has_run_the_job(self, wait):
        result = double.enqueue(1)
        with pytest.raises(TransactionManagementError, match="run_enqueued"):
            wait(result, timeout=0)
        run_enqueued()
        assert wait(result, timeout=0).return_value == 2

    @pytest.mark.parametrize("id", ["", "x", "999999999", 0])
    def test_waiting_for_an_unknown_job_is_an_error(self, id):
        with pytest.raises(TaskResultDoesNotExist):
            wait_for_result(id, timeout=1)

    @pytest.mark.parametrize(
        ("job", "timeout", "error"),
        [(None, 1, TypeError), ("1", None, TypeError), ("1", -1, ValueError), ("1", float("nan"), ValueError)],
    )
    def test_invalid_arguments_are_refused(self, job, timeout, error, django_assert_num_queries):
        with django_assert_num_queries(0), pytest.raises(error):
            wait_for_result(job, timeout=timeout)

    def test_a_finished_result_of_another_backend_is_returned_and_a_pending_one_refused(self, settings):
        package = TaskResultDoesNotExist.__module__.rpartition(".")[0]
        settings.TASKS = {
            **settings.TASKS,
            "immediate": {"BACKEND": f"{package}.backends.immediate.ImmediateBackend"},
            "dummy": {"BACKEND": f"{package}.backends.dummy.DummyBackend"},
        }
        assert wait_for_result(double.using(backend="immediate").enqueue(4), timeout=0).return_value == 8
        with pytest.raises(ValueError, match="PgbusBackend"):
            wait_for_result(double.using(backend="dummy").enqueue(4), timeout=0)
