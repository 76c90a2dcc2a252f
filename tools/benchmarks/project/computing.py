"""A task that only computes in Python, for the `gil` benchmark."""

from __future__ import annotations

import sys

import tools.benchmarks.project.driver  # noqa: F401  (It sets up Django.)
from django_pgbus import enqueue_many, task
from tools.benchmarks import counters

ROUNDS = 400_000


@task
def compute(gil: int) -> int:
    if getattr(sys, "_is_gil_enabled", lambda: True)() != bool(gil):
        raise RuntimeError(f"Expected the GIL to be {'on' if gil else 'off'}.")
    counters.hit()
    total = 0
    for number in range(ROUNDS):
        total += number * number % 7
    return total


def send(count: int, gil: int) -> None:
    """Enqueue jobs that refuse to run unless the GIL is in this state."""
    enqueue_many(compute, [((gil,), {})] * count)
