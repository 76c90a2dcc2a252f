"""Tasks that hold a key, and end while an asyncio task of theirs goes on in a thread."""

from __future__ import annotations

import asyncio
import threading
import time

from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection

from django_pgbus import limits_concurrency, task
from tests.processes.support.tasks import arecord

TIMEOUT_SECONDS = getattr(settings, "OVERDUE_TIMEOUT", None)
READ_SECONDS = getattr(settings, "OVERDUE_READ_SECONDS", 600)
_readers = set()


def _wait_for_message():
    deadline = time.monotonic() + READ_SECONDS
    while time.monotonic() < deadline:
        time.sleep(0.05)


async def _read():
    while True:
        await asyncio.to_thread(_wait_for_message)


async def fail_beside_reader(name):
    await arecord(name, "began")
    _readers.add(asyncio.create_task(_read()))
    await asyncio.sleep(0)
    raise LookupError(name)


@task(timeout=TIMEOUT_SECONDS, max_attempts=1)
@limits_concurrency(to=1, key="coroutine")
async def coroutine():
    await fail_beside_reader("coroutine")


@task(timeout=TIMEOUT_SECONDS, max_attempts=1)
@limits_concurrency(to=1, key="decorated")
def decorated():
    return fail_beside_reader("decorated")


@task(timeout=TIMEOUT_SECONDS, max_attempts=1, pool="process")
@limits_concurrency(to=1, key="pooled")
def pooled():
    return fail_beside_reader("pooled")


@task(max_attempts=1)
@limits_concurrency(to=1, key="shared thread")
async def blocks_the_shared_thread():
    loop = asyncio.get_running_loop()
    has_begun = asyncio.Event()

    def hang():
        loop.call_soon_threadsafe(has_begun.set)
        threading.Event().wait()

    _readers.add(asyncio.create_task(sync_to_async(hang)()))
    await has_begun.wait()
    raise LookupError


def _slow_statement():
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_sleep(600) AS left_behind")


@task(max_attempts=1)
@limits_concurrency(to=1, key="statement")
async def leaves_a_statement():
    _readers.add(asyncio.create_task(asyncio.to_thread(_slow_statement)))
    await asyncio.sleep(0)
    raise LookupError
