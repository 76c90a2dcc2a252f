"""An async workflow that is cancelled during a step that finishes anyway."""

from __future__ import annotations

import asyncio
import threading

import pytest

from django_pgbus import cancel, task, workflows
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.waiting import until
from tests.workflows.families import SCRIPT, echo, state_of

pytestmark = [COMMITTED, pytest.mark.usefixtures("script")]


@task
async def reserving(atomic, registers):
    main = asyncio.current_task()

    def reserve():
        SCRIPT["started"].set()
        until(main.cancelling)
        return "seat"

    seat = await workflows.astep("reserve", reserve, atomic=atomic)
    if registers:
        await workflows.aon_cancel("release", (echo.using(queue_name="other"), [seat]))
    await asyncio.Event().wait()


@pytest.mark.parametrize(("atomic", "force", "registers"), [(False, False, 1), (True, True, 1), (False, False, 0)])
def test_the_job_reaches_its_next_await(atomic, force, registers):
    SCRIPT["started"] = threading.Event()
    job = reserving.enqueue(atomic, registers)
    with a_worker():
        assert SCRIPT["started"].wait(30)
        assert cancel(job, force=force)
        until(lambda: state_of(job) == {"discarded"})
    assert workflows.get_steps(job)[0].value == "seat"
    assert sum("enqueued_as" in step.value for step in workflows.get_steps(job)) == registers
