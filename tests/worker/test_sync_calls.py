"""Sync calls of async jobs share asgiref's thread and its connection, and outlive a cancellation."""

from __future__ import annotations

import asyncio
import threading

import pytest
from asgiref.sync import sync_to_async
from django.contrib.auth.models import Group
from django.db import ProgrammingError, connections

from django_pgbus import task
from django_pgbus.runtime.execution import thread_calls
from django_pgbus.runtime.execution.executor import Requeued
from tests.support.queueing import state
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.worker.coroutines import CoroutineDeliveryFactory, put

inside, gate, awaited = threading.Event(), threading.Event(), threading.Event()
timed_out = []


@pytest.fixture(autouse=True)
def _fresh(monkeypatch):
    for event in (inside, gate, awaited, timed_out):
        event.clear()
    ended = thread_calls._started_calls
    monkeypatch.setattr(thread_calls, "_started_calls", lambda run: (run.calls and awaited.set()) or ended(run))
    yield
    gate.set()
    asyncio.run(sync_to_async(connections.close_all)())


def waits():
    inside.set()
    gate.wait(TIMEOUT_SECONDS)


@task
async def blocks(number):
    await sync_to_async(waits)()


@task(timeout=0.05)
async def blocks_for_too_long(number):
    # Block the loop until the call has begun, so that the timeout cannot cancel it earlier.
    asyncio.get_running_loop().call_soon(inside.wait, TIMEOUT_SECONDS)
    try:
        await sync_to_async(waits)()
    finally:
        timed_out.append(number)


def started(pool, name):
    job = CoroutineDeliveryFactory()
    job.task = f"{__name__}.{name}"
    put(pool, job)
    return job


def test_a_run_is_handed_back_only_once_its_call_has_ended(pool, outcomes):
    job = started(pool, "blocks")
    assert inside.wait(TIMEOUT_SECONDS)
    job.hand_back = True
    pool.cancel(job)
    until(lambda: outcomes or awaited.is_set())
    assert outcomes == []
    gate.set()
    until(lambda: not asyncio.all_tasks(pool._loop))
    assert type(outcomes[0]) is Requeued


def test_a_run_whose_call_outlasts_the_hard_limit_is_stuck_and_one_that_waited_behind_it_is_not(pool, outcomes):
    watch = pool.executor._watch
    stuck = started(pool, "blocks_for_too_long")
    assert inside.wait(TIMEOUT_SECONDS)
    assert awaited.wait(TIMEOUT_SECONDS)
    started(pool, "blocks_for_too_long")
    until(lambda: len(timed_out) == 2 and watch.interrupt(float("inf")) == [stuck])
    gate.set()
    until(lambda: not asyncio.all_tasks(pool._loop))
    assert ["TaskTimeout" in outcome.error for outcome in outcomes] == [True, True]
    assert watch.interrupt(float("inf")) == []


@task(max_attempts=1)
async def iterates():
    async for _ in Group.objects.aiterator(chunk_size=1):
        inside.set()
        await asyncio.to_thread(gate.wait, TIMEOUT_SECONDS)


@task
async def meets_an_error():
    with pytest.raises(ProgrammingError):
        await sync_to_async(execute)("SELECT nothing")


@pytest.mark.django_db(transaction=True, available_apps=["django_pgbus", "django.contrib.auth"])
@pytest.mark.parametrize("queues", ["*", "default: 2; mail: 2"])
def test_the_end_of_one_run_leaves_the_connection_to_those_that_still_run(queues, monkeypatch):
    monkeypatch.setattr("django_pgbus.worker.pools.coroutines.CLEANUP_INTERVAL_SECONDS", 0.0)
    Group.objects.bulk_create(Group(name=str(number)) for number in range(3))
    id = int(iterates.enqueue().id)
    with a_worker(queues):
        assert inside.wait(TIMEOUT_SECONDS)
        for _ in range(2):  # The second comes after the tidying of the first.
            other = int(meets_an_error.using(queue_name="mail").enqueue().id)
            until(lambda: state(other) == "succeeded")  # noqa: B023
        gate.set()
        until(lambda: state(id) != "running")
    assert state(id) == "succeeded"


async def fails():
    await asyncio.sleep(0)
    raise ValueError


@task(timeout=60)
async def fails_beside_a_call(number):
    await asyncio.gather(sync_to_async(inside.clear)(), fails())


def test_a_run_that_has_failed_does_not_wait_for_a_call_that_has_not_begun(pool, outcomes, monkeypatch):
    judged = threading.Event()
    monkeypatch.setattr("django_pgbus.runtime.execution.executor.outcome_if_stopped", lambda call: judged.set())
    started(pool, "blocks")
    assert inside.wait(TIMEOUT_SECONDS)
    started(pool, "fails_beside_a_call")
    judged.wait(TIMEOUT_SECONDS / 2)
    stuck = pool.executor._watch.interrupt(float("inf"))
    gate.set()
    until(lambda: not asyncio.all_tasks(pool._loop))
    assert (stuck, inside.is_set()) == ([], False), "and the call is left to take place"


@task
async def leaves_a_call_behind(number):
    left = asyncio.ensure_future(sync_to_async(waits)())
    await asyncio.to_thread(inside.wait, TIMEOUT_SECONDS)
    left.cancel()


def test_a_run_has_succeeded_only_once_its_call_has_ended(pool, outcomes):
    started(pool, "leaves_a_call_behind")
    until(lambda: outcomes or awaited.is_set())
    before = list(outcomes)
    gate.set()
    until(lambda: not asyncio.all_tasks(pool._loop))
    assert (before, len(outcomes)) == ([], 1)
