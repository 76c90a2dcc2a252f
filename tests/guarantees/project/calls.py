"""Calls in threads that are still running when their coroutine is stopped. Both contracts use them."""

from __future__ import annotations

import asyncio
import threading
import time

from asgiref.sync import sync_to_async
from django.db import connection

PAUSE_SECONDS = 0.02
CHECKS = 25  # A worker that does not wait for the call gets this many pauses in which to go on.


async def outlive(record, has_worker_gone_on, executor=None):
    """Make a call that outlasts this coroutine, and record whether the worker has waited for it."""
    has_left = threading.Event()

    def call():
        record("began")
        has_left.wait()
        for _ in range(CHECKS):
            time.sleep(PAUSE_SECONDS)
        record("overtaken" if has_worker_gone_on() else "awaited")

    try:
        await (asyncio.get_running_loop().run_in_executor(executor, call) if executor else asyncio.to_thread(call))
    finally:
        has_left.set()


def query():
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1")


@sync_to_async
def keep_querying(record):
    """Alternate between queries and other work, so that a timeout finds no statement to cancel."""
    record("began")
    try:
        while True:
            query()
            time.sleep(PAUSE_SECONDS * 10)
    finally:
        query()
        record("cleaned up")
