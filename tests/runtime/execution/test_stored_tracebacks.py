"""A stored traceback starts in the task's own code, whichever executor modules the call went through."""

import json
import re
from contextvars import copy_context

import pytest
from asgiref.sync import async_to_sync

from django_pgbus import task
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from tests.support.queueing import COMMITTED, claim_one

pytestmark = COMMITTED


@task
def plain():
    raise ValueError


@task(timeout=60, transactional=True)
def transactional():
    raise ValueError


@task
async def awaited():
    raise ValueError


@task(timeout=60)
async def awaited_with_timeout():
    raise ValueError


@pytest.mark.parametrize("failing", [plain, transactional, awaited, awaited_with_timeout], ids=lambda one: one.name)
def test_the_first_frame_is_the_task(failing):
    failing.enqueue()
    executor = Executor(worker="w", watch=TimeoutWatch())
    run = executor.prepare(claim_one())
    # In a copy of the context, or async_to_sync would leave this job as the current one for later tests.
    outcome = copy_context().run(async_to_sync(executor.arun), run) if run.runnable.is_async else run.sync()
    frames = re.findall(r'File ".*", line \d+, in (\w+)', json.loads(outcome.error)["traceback"])
    assert frames == [failing.func.__name__]
