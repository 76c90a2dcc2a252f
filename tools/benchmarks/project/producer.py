"""The producer of a `sites.Site`."""

from __future__ import annotations

import itertools
import time

from django_pgbus import Stream
from tools.benchmarks import turns
from tools.benchmarks.project import (
    driver,  # imported before the tasks, because it sets Django up
    timed_tasks,
)

_numbers = itertools.count()


def send(name: str, offsets: list[float]) -> list[tuple[int, float]]:
    """Enqueue a job at each offset in seconds. Return each job's number and time of call."""
    began, calls = time.time(), []
    for offset, number in zip(offsets, _numbers, strict=False):
        task = getattr(timed_tasks, name)
        time.sleep(max(0, began + offset - time.time()))
        calls.append((number, time.time()))
        task.enqueue(number)
    return calls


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
    turns.serve(send, append, append_at, driver.package_folder)
