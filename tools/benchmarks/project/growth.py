"""The producer of a `sites.Site`."""

from __future__ import annotations

import itertools
import time

from django.db import transaction

from django_pgbus import Stream
from tools.benchmarks import turns
from tools.benchmarks.project import (
    driver,  # imported before the tasks, because it sets Django up
    growth_tasks,
)

_numbers = itertools.count()


def send(name: str, offsets: list[float], queues: int) -> list[tuple[int, float]]:
    """Enqueue a job at each offset in seconds, to the queues in rotation. Return each job's number and time of call."""
    began, calls = time.time(), []
    for offset, number in zip(offsets, _numbers, strict=False):
        task = getattr(growth_tasks, name).using(queue_name=f"tenant_{number % queues}")
        time.sleep(max(0, began + offset - time.time()))
        calls.append((number, time.time()))
        task.enqueue(number)
    return calls


def send_backlog(count: int) -> float:
    """Enqueue no-op jobs in one transaction, and return the time just before its commit."""
    with transaction.atomic():
        driver.send_many(count)
        return time.time()


def append(stream: str) -> tuple[int, float]:
    """Append a numbered entry. Return its number and the time of the call."""
    number = next(_numbers)
    called = time.time()
    Stream(stream).append(number)
    return number, called


def append_at(stream: str, offsets: list[float]) -> list[tuple[int, float]]:
    """Append an entry at each offset in seconds. Return each entry's number and time of call."""
    began, calls = time.time(), []
    for offset in offsets:
        time.sleep(max(0, began + offset - time.time()))
        calls.append(append(stream))
    return calls


def serve() -> None:
    turns.serve(send, send_backlog, append, append_at, driver.package_folder)
