"""What a worker does with a job."""

from __future__ import annotations

import asyncio
import json

import pytest

from django_pgbus import signals, task
from django_pgbus.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.worker.pools.threads import ThreadPool
from tests.storage import jobs
from tests.support.factories import DeliveryFactory
from tests.support.running import a_worker, run_burst
from tests.support.waiting import until

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture(autouse=True)
def _fresh():
    jobs.calls.clear()
    jobs.gates.clear()
    jobs.reached.clear()


def test_a_job_runs_and_its_result_is_kept():
    result = jobs.note.enqueue("hello")
    assert run_burst() == 0
    assert jobs.calls == ["hello"]
    result.refresh()
    assert result.return_value == "hello"
    assert not Message.objects.exists()
    assert Archived.objects.get().attempts == 1


def test_an_async_job_runs():
    result = jobs.anote.enqueue("hello")
    assert run_burst() == 0
    result.refresh()
    assert result.return_value == "hello"


def test_many_jobs_run_once_each():
    for n in range(300):
        (jobs.note if n % 2 else jobs.anote).enqueue(n)
    assert run_burst() == 0
    assert sorted(jobs.calls) == list(range(300))


def test_a_failing_job_is_tried_again_and_dead_letters_with_its_errors():
    result = jobs.fails.enqueue()
    with a_worker():
        until(DeadLetter.objects.exists)
    letter = DeadLetter.objects.get()
    assert len(jobs.calls) == letter.attempts == 3
    assert letter.reason == "exhausted"
    assert [error["attempt"] for error in letter.errors] == [1, 2, 3]
    assert "ValueError: no" in letter.errors[0]["traceback"]
    assert "django_pgbus" not in letter.errors[0]["traceback"]
    result.refresh()
    assert result.attempts == 3
    assert result.errors[0].exception_class is ValueError


def test_a_job_that_raises_system_exit_fails_and_the_worker_goes_on():
    jobs.exits.enqueue(3)
    jobs.note.enqueue(1)
    assert run_burst() == 1
    assert jobs.calls == [1]
    assert DeadLetter.objects.get().errors[0]["exception"] == "builtins.SystemExit"


def test_a_retry_knows_its_attempt():
    result = jobs.fails_once.enqueue()
    with a_worker():
        until(Archived.objects.exists)
    result.refresh()
    assert result.return_value == 2
    assert result.attempts == 2
    assert len(result.errors) == 1


def test_snooze_costs_no_attempt():
    jobs.snoozes.enqueue(60)
    assert run_burst() == 0
    delayed = Delayed.objects.get()
    assert (delayed.attempts, delayed.reason, delayed.delivery) == (0, "snoozed", 1)


def test_a_secret_quoted_by_an_exception_is_masked():
    jobs.login.enqueue("ann", token="s3cr3t-token")
    assert run_burst() == 1
    letter = DeadLetter.objects.get()
    assert "s3cr3t-token" not in json.dumps(letter.errors)
    assert "bad token" in json.dumps(letter.errors)


def test_an_idle_thread_reports_it_only_after_it_stops_counting_as_busy():
    """Whoever is told of an end while the thread still counts finds no room, and would not be told again."""
    told = []
    pool = ThreadPool(1, lambda delivery: None, "rests", on_idle=lambda is_last: told.append(pool.busy))
    pool.put([DeliveryFactory(id=1)])
    until(lambda: told)
    assert told == [0]


def test_a_thread_outlives_a_run_that_raises_and_reports_the_error():
    ran, told, board = [], [], []

    def run(delivery):
        ran.append(delivery.id)
        if delivery.id == 1:
            raise SystemExit(3)

    def hear(*, part, exception, **kwargs):
        told.append((part, type(exception)))

    signals.loop_failed.connect(hear)
    try:
        pool = ThreadPool(1, run, "goes on", set_running=lambda number, id: board.append(id))
        pool.put([DeliveryFactory(id=1), DeliveryFactory(id=2)])
        until(lambda: len(board) == 4)
    finally:
        signals.loop_failed.disconnect(hear)
    assert ran == [1, 2]
    assert board == [1, 0, 2, 0]
    assert told == [("thread of a pool", SystemExit)]


# --- what exits while a run is told of ----------------------------------------------------------------


def exit_now(*args, **kwargs):
    raise SystemExit(7)


async def for_a_command_line():
    exit_now()


@task(max_attempts=2, backoff=exit_now)
def exiting_backoff():
    raise ValueError("no")


@task(max_attempts=2, backoff=exit_now)
async def async_exiting_backoff():
    raise ValueError("no")


@task(max_attempts=2)
async def gathers_what_exits():
    await asyncio.gather(for_a_command_line())


@pytest.mark.parametrize("job", [exiting_backoff, async_exiting_backoff, gathers_what_exits], ids=lambda job: job.name)
def test_an_exit_after_a_run_retries_the_job_and_others_continue(job, settings):
    settings.PGBUS = {"BACKOFF_BASE": 600}  # The retry must not come due during the test.
    job.enqueue()
    with a_worker("*", threads=1):
        until(lambda: Delayed.objects.exists())
        jobs.note.enqueue(1)
        jobs.anote.enqueue(2)
        until(lambda: Archived.objects.count() == 2)
    assert sorted(jobs.calls) == [1, 2]
    delayed = Delayed.objects.get()
    assert (delayed.attempts, delayed.reason) == (1, "retry")
    assert not Message.objects.exists()
