"""Tasks that hold a key, and return while their call in a thread hangs."""

from __future__ import annotations

import asyncio
import threading

from django_pgbus import limits_concurrency, task
from tests.processes.support.tasks import arecord

TIMEOUT_SECONDS = 2


async def abandon_call(name):
    await arecord(name, "began")
    asyncio.get_running_loop().run_in_executor(None, threading.Event().wait)


@task(timeout=TIMEOUT_SECONDS)
@limits_concurrency(to=1, key="coroutine")
async def coroutine():
    await abandon_call("coroutine")


@task(timeout=TIMEOUT_SECONDS)
@limits_concurrency(to=1, key="decorated")
def decorated():
    return abandon_call("decorated")
