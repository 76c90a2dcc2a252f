"""Enqueue the jobs of the `rates` benchmark."""

from __future__ import annotations

from django_pgbus import enqueue_many
from tools.benchmarks.project import (
    driver,  # imported before `tasks`, because it sets Django up
    tasks,
)


def send_paced(count: int) -> int:
    """Enqueue jobs that record their start time, under the limit of 200 a second."""
    return len(enqueue_many(tasks.paced, [((number,), {}) for number in range(count)]))


def send_daily(count: int) -> int:
    """Enqueue jobs under a limit of one a day."""
    for start in range(0, count, driver.CHUNK):
        enqueue_many(tasks.daily, [((), {})] * min(driver.CHUNK, count - start))
    return count
