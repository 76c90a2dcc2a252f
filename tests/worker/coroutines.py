"""A pool of coroutines outside a worker."""

from __future__ import annotations

import asyncio
import uuid

import pytest
from asgiref.sync import SyncToAsync

from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.worker.pools.coroutines import CoroutinePool
from tests.processes.support.harness import until
from tests.support.factories import DeliveryFactory


class CoroutineDeliveryFactory(DeliveryFactory):
    task = "tests.storage.jobs.anote"
    payload = '{"args": [1], "kwargs": {}}'


@pytest.fixture
def outcomes():
    return []


@pytest.fixture
def pool(outcomes):
    executor = Executor(worker=str(uuid.uuid4()), watch=TimeoutWatch())

    async def run(prepared):
        outcomes.append(await executor.arun(prepared))

    pool = CoroutinePool(run, "test", on_error=lambda prepared, error: outcomes.append(error))
    pool.executor = executor
    yield pool
    until(lambda: not asyncio.all_tasks(pool._loop))  # A run cleans up after it has reported its outcome.
    SyncToAsync.single_thread_executor.submit(int).result(30)
    pool.stop()
    until(lambda: not pool._loop.is_running())
    pool._loop.close()


def put(pool, job):
    pool.put(job, pool.executor.prepare(job))
