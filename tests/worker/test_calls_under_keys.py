"""Which calls in the event loop's default executor an async job waits for. The contracts cover each kind of work."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection

from django_pgbus import task
from django_pgbus.runtime.execution.executor import Requeued
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.jobs.outcomes import Success
from tests.support.queueing import COMMITTED
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.worker.coroutines import CoroutineDeliveryFactory

SHORT_SECONDS = 0.2

inside, gate, submitted = threading.Event(), threading.Event(), threading.Event()
made = []


@pytest.fixture(autouse=True)
def executor(pool):
    """Give the loop one thread, so that a second call must queue."""
    for each in (inside, gate, submitted, made):
        each.clear()
    with ThreadPoolExecutor(1) as executor:
        pool.event_loop.start().set_default_executor(executor)
        yield executor
        gate.set()


def waits(*arguments):
    inside.set()
    gate.wait(TIMEOUT_SECONDS)


@task
async def blocks(number):
    await asyncio.to_thread(waits)


@task
async def looks_up(number):
    await asyncio.get_running_loop().getaddrinfo("localhost", 80)


@task
async def leaves_a_call(number):
    asyncio.get_running_loop().run_in_executor(None, made.append, number)
    submitted.set()


def started(pool, function, *, holds_key):
    job = CoroutineDeliveryFactory()
    job.task = function.module_path
    prepared = pool.executor.prepare(job)
    job.constraints = Constraints(idempotent=holds_key).text()
    pool.put(job, prepared)
    return job


def hand_back(pool, job):
    job.hand_back = True
    pool.cancel(job)


def test_a_run_without_a_key_does_not_wait_for_its_call(pool, outcomes):
    job = started(pool, blocks, holds_key=False)
    assert inside.wait(TIMEOUT_SECONDS)
    hand_back(pool, job)
    until(lambda: outcomes, seconds=TIMEOUT_SECONDS / 2)
    assert type(outcomes[0]) is Requeued


@pytest.mark.parametrize("debug", [False, True])
def test_a_run_with_a_key_does_not_wait_for_a_dns_lookup(pool, outcomes, monkeypatch, debug):
    monkeypatch.setattr(socket, "getaddrinfo", waits)
    pool.event_loop.start().set_debug(debug)
    job = started(pool, looks_up, holds_key=True)
    assert inside.wait(TIMEOUT_SECONDS)
    hand_back(pool, job)
    until(lambda: outcomes, seconds=TIMEOUT_SECONDS / 2)
    assert type(outcomes[0]) is Requeued


def test_a_run_with_a_key_succeeds_only_after_its_queued_call(pool, outcomes, executor):
    executor.submit(waits)
    started(pool, leaves_a_call, holds_key=True)
    assert submitted.wait(TIMEOUT_SECONDS)
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0), pool.event_loop.start()).result(TIMEOUT_SECONDS)
    assert outcomes == []
    gate.set()
    until(lambda: outcomes)
    assert (type(outcomes[0]), made) == (Success, [1])


def test_a_stopped_run_with_a_key_drops_its_queued_call(pool, outcomes, executor):
    executor.submit(waits)
    job = started(pool, leaves_a_call, holds_key=True)
    assert submitted.wait(TIMEOUT_SECONDS)
    hand_back(pool, job)
    until(lambda: outcomes, seconds=TIMEOUT_SECONDS / 2)
    gate.set()
    executor.submit(int).result(TIMEOUT_SECONDS)
    assert (type(outcomes[0]), made) == (Requeued, [])


def after_the_timeout(pool):
    """Return once the event loop has run the timers of a job that has started."""
    asyncio.run_coroutine_threadsafe(asyncio.sleep(SHORT_SECONDS * 2), pool.event_loop.start()).result(TIMEOUT_SECONDS)


def queries_later():
    waits()
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        made.append("query")
    finally:
        connection.close()


@task(timeout=SHORT_SECONDS)
async def leaves_a_query(number):
    asyncio.get_running_loop().run_in_executor(None, queries_later)


@task(timeout=SHORT_SECONDS)
async def leaves_a_query_in_its_executor(number):
    asyncio.get_running_loop().run_in_executor(executor := ThreadPoolExecutor(1), queries_later)
    executor.shutdown(wait=False)
    inside.wait(TIMEOUT_SECONDS)


@COMMITTED
@pytest.mark.parametrize(("function", "holds_key"), [(leaves_a_query, True), (leaves_a_query_in_its_executor, False)])
def test_the_timeout_spares_the_queries_of_a_coroutine_that_has_returned(pool, outcomes, function, holds_key):
    started(pool, function, holds_key=holds_key)
    assert inside.wait(TIMEOUT_SECONDS)
    after_the_timeout(pool)
    gate.set()
    until(lambda: outcomes)
    assert (type(outcomes[0]), made) == (Success, ["query"])


@task(timeout=SHORT_SECONDS)
async def swallows_its_timeout(number):
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.to_thread(queries_later)


@COMMITTED
def test_a_run_whose_call_was_stopped_does_not_succeed(pool, outcomes):
    started(pool, swallows_its_timeout, holds_key=True)
    assert inside.wait(TIMEOUT_SECONDS)
    after_the_timeout(pool)
    gate.set()
    until(lambda: outcomes)
    assert made == []
    assert "TaskTimeout" in outcomes[0].error


def slow_step(name):
    time.sleep(SHORT_SECONDS)
    made.append(name)


@task
async def shields_its_steps(number):
    async def steps():
        try:
            await asyncio.to_thread(waits)
            await asyncio.to_thread(slow_step, "second")
        finally:
            await asyncio.to_thread(slow_step, "cleanup")

    try:
        await asyncio.shield(steps())
    finally:
        gate.set()


def test_a_stopped_run_with_a_key_waits_for_its_shielded_steps(pool, outcomes):
    job = started(pool, shields_its_steps, holds_key=True)
    assert inside.wait(TIMEOUT_SECONDS)
    hand_back(pool, job)
    until(lambda: outcomes)
    assert made == ["second", "cleanup"]


@task
async def shields_endless_steps(number):
    async def steps():
        while not submitted.is_set():
            await asyncio.to_thread(waits)
        await asyncio.to_thread(made.append, "last step")

    try:
        await asyncio.shield(steps())
    finally:
        gate.set()


def test_a_stopped_run_ends_beside_endless_steps_which_are_not_refused(pool, outcomes):
    job = started(pool, shields_endless_steps, holds_key=True)
    assert inside.wait(TIMEOUT_SECONDS)
    job.lease = SHORT_SECONDS
    hand_back(pool, job)
    until(lambda: outcomes)
    submitted.set()
    until(lambda: made)
    assert (type(outcomes[0]), made) == (Requeued, ["last step"])
