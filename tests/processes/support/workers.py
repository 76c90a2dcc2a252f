"""Bring real workers into a known state."""

from __future__ import annotations

from django_pgbus import enqueue_many
from tests.processes.support import tasks
from tests.processes.support.harness import count, database_time, runs, until, when


def reported(name: str) -> None:
    """Wait until the start of a job has been told to the supervisor, which takes a moment after it."""
    until(lambda: runs(name, "began") and database_time() - when(name, "began", "max") > 0.1)


def warm_up(number: int = 20) -> None:
    """Let a worker learn that jobs are short, so that it buffers."""
    enqueue_many(tasks.nothing, [((n,), {}) for n in range(number)])
    until(lambda: count("pgbus_archive") == number)
