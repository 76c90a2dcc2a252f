"""cancel() ends a waiting job at once, and tells a running one to stop."""

from __future__ import annotations

import asyncio
import contextlib
import queue
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from asgiref.sync import SyncToAsync, async_to_sync, sync_to_async
from django.contrib.auth.models import Group
from django.db import connections, transaction
from django.utils import timezone

from django_pgbus import (
    Batch,
    JobCancelled,
    acancel,
    cancel,
    ensures_uniqueness,
    is_cancelled,
    limits_concurrency,
    task,
)
from django_pgbus.models import Message
from django_pgbus.runtime.execution import timeouts
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.outcomes import Cancelled, HeldMessage
from django_pgbus.storage.queues import wake
from django_pgbus.testing import run_enqueued
from django_pgbus.worker.claiming import cancellations
from django_pgbus.worker.claiming.cancellations import Cancellations
from django_pgbus.worker.supervisor.exit_codes import HARD_TIMEOUT
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import COMMITTED, claim, claim_one, holding
from tests.support.running import a_worker
from tests.support.sessions import execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED]

here = SimpleNamespace()


@pytest.fixture(autouse=True)
def _events():
    here.started, here.finish, here.runs = threading.Event(), threading.Event(), 0
    yield
    here.finish.set()
    SyncToAsync.single_thread_executor.submit(connections.close_all).result(TIMEOUT_SECONDS)


def work_until(stop):
    here.runs += 1
    here.started.set()
    until(lambda: stop() or here.finish.is_set(), pause=0.002)


@task
def checks():
    work_until(is_cancelled)
    return "partial"


@task
def checks_in_a_thread():
    with ThreadPoolExecutor(1) as pool:
        pool.submit(work_until, is_cancelled).result()


@task
def checks_and_raises():
    work_until(is_cancelled)
    raise ValueError


@task(transactional=True)
def writes_and_checks():
    Group.objects.create(name="partial")
    work_until(is_cancelled)


@task
async def checks_in_a_sync_call():
    await sync_to_async(work_until)(is_cancelled)


@task
async def awaits():
    work_until(lambda: True)
    await asyncio.sleep(TIMEOUT_SECONDS)


@task
async def catches_the_cancellation():
    with contextlib.suppress(asyncio.CancelledError):
        await awaits.func()


@task
def returns_a_coroutine():
    return awaits.func()


@task
def never_checks():
    work_until(lambda: False)


@task(timeout=600)
def never_checks_with_a_timeout():
    work_until(lambda: False)


@task(transactional=True)
def writes_and_never_checks():
    Group.objects.create(name="partial")
    work_until(lambda: False)


@task
def catches_the_interrupt():
    with contextlib.suppress(JobCancelled):
        work_until(lambda: False)


@task
def blocks_in_c():
    try:
        here.started.set()
        here.released.get(timeout=TIMEOUT_SECONDS)
    except JobCancelled:  # On a busy machine, the interrupt can arrive before the thread has entered the C call.
        work_until(lambda: False)


@limits_concurrency(to=1, key=lambda name: "cancel")
@ensures_uniqueness(key=lambda name: name)
@task
def constrained(name):
    work_until(is_cancelled if name == "first" else lambda: True)


@task(takes_context=True, transactional=True)
def cancels_itself(context):
    Group.objects.create(name="partial")
    cancel(context.task_result)
    here.seen = is_cancelled()


def ended(result):
    until(lambda: result.refresh() or result.is_finished)
    return result.status, [error.exception_class for error in result.errors]


CANCELLED = ("FAILED", [JobCancelled])


def test_waiting_jobs_never_run():
    later = checks.using(run_after=timezone.now() + timedelta(hours=1)).enqueue()
    ready, parked = constrained.enqueue("first"), constrained.enqueue("second")
    assert [cancel(parked), cancel(later.id), async_to_sync(acancel)(int(ready.id))] == [True] * 3
    assert run_enqueued(include_delayed=True) == []
    assert [ended(result) for result in (later, ready, parked)] == [CANCELLED] * 3


def test_a_job_that_has_ended_is_left_unchanged():
    here.finish.set()
    done, dropped = checks.enqueue(), checks.enqueue()
    cancel(dropped)
    run_enqueued()
    assert not any(cancel(job) for job in (done, dropped, 10**12, "unknown", -1, 10**30))
    assert ended(done) == ("SUCCESSFUL", [])


@pytest.mark.parametrize("value", [None, True, 1.0, ["1"], checks])
def test_other_values_are_refused(value):
    with pytest.raises(TypeError):
        cancel(value)


def test_the_result_of_another_backend_is_refused(settings):
    result = checks.enqueue()
    dummy = type(result.status).__module__.removesuffix("base") + "backends.dummy.DummyBackend"
    settings.TASKS = {**settings.TASKS, "other": {"BACKEND": dummy}}
    with pytest.raises(ValueError, match="other"):
        cancel(replace(result, backend="other"))
    assert Message.objects.exists()


def test_is_cancelled_is_false_outside_a_job(django_assert_num_queries):
    with django_assert_num_queries(0):
        assert is_cancelled() is False


@pytest.mark.parametrize(
    ("function", "force"),
    [
        (checks, False),
        (checks_in_a_thread, False),
        (checks_and_raises, False),
        (writes_and_checks, False),
        (checks_in_a_sync_call, False),
        (awaits, False),
        (catches_the_cancellation, False),
        (returns_a_coroutine, False),
        (never_checks, True),
        (never_checks_with_a_timeout, True),
        (writes_and_never_checks, True),
        (catches_the_interrupt, True),
    ],
    ids=lambda value: getattr(value, "name", None),
)
def test_a_running_job_is_notified_and_ends_as_cancelled(function, force, monkeypatch):
    monkeypatch.setattr(cancellations, "POLL_SECONDS", 600)
    result = function.enqueue()
    with a_worker(threads=1, beat=600, lease=1800) as worker:
        assert here.started.wait(TIMEOUT_SECONDS)
        until(lambda: worker.process._listener.is_receiving)
        assert cancel(result, force=force)
        assert ended(result) == CANCELLED
    assert (here.runs, Group.objects.count()) == (1, 0)


def test_a_job_learns_without_notifications_and_can_be_forced_later(monkeypatch):
    monkeypatch.setattr(wake, "notify", lambda notifications: False)
    monkeypatch.setattr(cancellations, "POLL_SECONDS", 0.02)
    result = never_checks.enqueue()
    with a_worker(threads=1, beat=600, lease=1800) as worker:
        assert here.started.wait(TIMEOUT_SECONDS)
        (delivery,) = worker.process._held.all()
        cancel(result)
        until(lambda: delivery.discard)
        assert not delivery.ended
        cancel(result, force=True)
        assert ended(result) == CANCELLED
        here.finish.set()
        assert ended(checks.enqueue()) == ("SUCCESSFUL", [])  # The same thread runs the next job.


@fails_if(
    without_code(
        "job.cancel_seen = True\n    return True",
        "return True",
        fault="the worker forgets that the job saw its cancellation",
    )
)
def test_a_job_that_saw_the_flag_is_cancelled_although_it_returns():
    result = checks.enqueue()
    with a_worker():
        assert here.started.wait(TIMEOUT_SECONDS)
        assert cancel(result)
        assert ended(result) == CANCELLED


def test_a_job_that_never_saw_the_flag_succeeds():
    result = never_checks.enqueue()
    with a_worker() as worker:
        assert here.started.wait(TIMEOUT_SECONDS)
        (delivery,) = worker.process._held.all()
        assert cancel(result)
        until(lambda: delivery.discard)
        here.finish.set()
        assert ended(result) == ("SUCCESSFUL", [])


def test_a_forced_job_that_does_not_stop_ends_its_process(monkeypatch):
    monkeypatch.setattr(timeouts, "HARD_MARGIN_SECONDS", 0.05)
    result, here.released = blocks_in_c.enqueue(), queue.SimpleQueue()
    with a_worker() as worker:
        assert here.started.wait(TIMEOUT_SECONDS)
        cancel(result, force=True)
        until(lambda: worker.code is not None)
        here.released.put(None)
        here.finish.set()
    assert worker.code == HARD_TIMEOUT


def test_a_job_whose_row_is_locked_when_it_stops_does_not_wait_for_its_lease():
    result = never_checks.enqueue()
    with a_worker(beat=600, lease=1800) as worker, sessions() as caller:
        assert here.started.wait(TIMEOUT_SECONDS)
        (delivery,) = worker.process._held.all()
        cancel(result)
        until(lambda: delivery.discard)
        caller.open()
        assert caller.do(cancel, result)
        delivery.cancel_seen = True
        here.finish.set()
        until(
            lambda: execute(
                "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
            )
        )
        caller.commit()
        assert ended(result) == CANCELLED


def test_slot_key_and_batch_are_settled():
    with Batch() as batch:
        first = constrained.enqueue("first")
    second = constrained.enqueue("second")
    with a_worker():
        assert here.started.wait(TIMEOUT_SECONDS)
        cancel(first)
        assert (ended(first), ended(second)) == (CANCELLED, ("SUCCESSFUL", []))
        until(lambda: execute("SELECT 1 FROM pgbus_batches WHERE id = %s AND finished_at IS NOT NULL", [batch.id]))
    assert constrained.enqueue("first").status == "READY"


def test_a_claimed_job_does_not_start_once_the_request_has_committed():
    result = checks.enqueue()
    delivery, stopped = claim_one(), []
    requests = Cancellations(holding(delivery), stopped.append, stopped.append)

    def check():
        requests.notified = True
        requests.check_if_due()
        return stopped

    with sessions() as caller:
        caller.open()
        assert caller.do(cancel, result)
        assert check() == []
        caller.commit()
    assert check() == check() == [delivery]
    outcome = Executor(worker="w", watch=timeouts.TimeoutWatch()).prepare(delivery).sync()
    assert (type(outcome), here.runs) == (Cancelled, 0)


def test_a_job_that_was_just_claimed_costs_no_statement(django_assert_num_queries, monkeypatch):
    monkeypatch.setattr(cancellations, "MIN_AGE_SECONDS", 600)
    checks.enqueue()
    requests = Cancellations(holding(claim_one()), print, print)
    with django_assert_num_queries(0):
        requests.check_if_due()


def test_a_rollback_undoes_the_cancellation():
    running, waiting = checks.enqueue(), checks.enqueue()
    recover.requeue([d.token for d in claim()[1:]])
    with transaction.atomic():
        assert [cancel(running, force=True), cancel(waiting)] == [True, True]
        transaction.set_rollback(True)
    assert list(Message.objects.values_list("discard_requested", "interrupt_requested")) == [(False, False)] * 2


def test_the_cancellation_survives_a_worker_crash():
    result = checks.enqueue()
    delivery = claim_one()
    cancel(result, force=True)
    recover.reap([HeldMessage(id=delivery.id, delivery=delivery.delivery, started=True)])
    assert ended(result) == CANCELLED


def test_run_enqueued_honours_a_cancellation_during_the_run():
    cancels_itself.enqueue()
    (result,) = run_enqueued()
    assert (here.seen, ended(result), Group.objects.count()) == (True, CANCELLED, 0)
