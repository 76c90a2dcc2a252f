"""The body of every job. A run reports itself, and waits until the test names a function of `orders` in a file."""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from pathlib import Path

from tests.contract.project import journal
from tests.jobs import orders

TIMEOUT_SECONDS = 1.0
PAUSE_SECONDS = 0.02

logger = logging.getLogger(__name__)


def order_file(name, run_number):
    return Path(f"order-{name}-{run_number}")


def begin(name, pool):
    number = len(journal.read("run", name)) + 1
    logger.info("This is run %d.", number)
    journal.write("run", name, pool)
    return order_file(name, number)


def run(name):
    order = begin(name, "child" if threading.current_thread() is threading.main_thread() else "thread")
    while not order.exists():
        time.sleep(PAUSE_SECONDS)
    getattr(orders, order.read_text())(name)


async def arun(name):
    order = begin(name, "coroutine")
    while not order.exists():  # noqa: ASYNC110 (the order comes from another process)
        await asyncio.sleep(PAUSE_SECONDS)
    getattr(orders, order.read_text())(name)
