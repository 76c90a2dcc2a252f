"""Tasks that catch their timeout and return."""

from __future__ import annotations

import asyncio
import contextlib
import time

from django.db import connection

from django_pgbus import task, workflows

OPTIONS = {"timeout": 0.3, "max_attempts": 1}


def skip_an_item():
    with contextlib.suppress(Exception):
        while True:
            time.sleep(0.01)


async def askip_an_item():
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(60)


@task(**OPTIONS)
def thread():
    skip_an_item()


@task(**OPTIONS)
def query():
    with contextlib.suppress(Exception), connection.cursor() as cursor:
        cursor.execute("SELECT pg_sleep(60)")


@task(**OPTIONS, transactional=True)
def transactional():
    skip_an_item()


@task(**OPTIONS, pool="process")
def child():
    skip_an_item()


@task(**OPTIONS)
async def coroutine():
    await askip_an_item()


@task(**OPTIONS)
def sync_decorator():
    return askip_an_item()


@task(**OPTIONS)
def step():
    with contextlib.suppress(Exception):
        workflows.step("items", skip_an_item)


@task(**OPTIONS)
async def async_step():
    with contextlib.suppress(Exception):
        await workflows.astep("items", askip_an_item)


ALL = (thread, query, transactional, child, coroutine, sync_decorator, step, async_step)
