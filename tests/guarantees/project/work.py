"""The body of every job. A run reports itself, and waits until the test names a function of `orders` in a file."""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from django_pgbus import current_job
from tests.guarantees.project import calls, journal
from tests.storage.jobs import orders

TIMEOUT_SECONDS = 1.0
PAUSE_SECONDS = 0.02

logger = logging.getLogger(__name__)
executor = ThreadPoolExecutor(2)


def order_file(name, run_number):
    return Path(f"order-{name}-{run_number}")


def begin(name, pool):
    number = len(journal.read("run", name)) + 1
    logger.info("This is run %d.", number)
    journal.write("run", name, pool)
    return order_file(name, number)


def sync_pool():
    return "child" if threading.current_thread() is threading.main_thread() else "thread"


def run(name):
    order = begin(name, sync_pool())
    while not order.exists():
        time.sleep(PAUSE_SECONDS)
    getattr(orders, order.read_text())(name)


async def arun(name, pool="coroutine"):
    order = begin(name, pool)
    while not order.exists():  # noqa: ASYNC110 (the order comes from another process)
        await asyncio.sleep(PAUSE_SECONDS)
    record = partial(journal.write, "call", name)
    match order.read_text():
        case "outlive":
            # The other pools run a coroutine with `asyncio.run()`, which itself waits for the default executor.
            await calls.outlive(
                record, partial(was_stopped, current_job().id), None if pool == "coroutine" else executor
            )
        case "keep_querying":
            await calls.keep_querying(record)
        case other:
            getattr(orders, other)(name)


def was_stopped(job_id):
    return any(entry.what != "succeeded" for entry in journal.read("outcome", job_id))
