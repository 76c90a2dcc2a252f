"""A consumer group without a key and one with a key. Their handlers do the same as the task `slow`."""

from __future__ import annotations

from typing import Any, Final

from django_pgbus import consume
from tools.benchmarks.project.timed_tasks import slow

KEYS: Final = 50


@consume("entry", group="load")
def handle(entry: Any) -> None:
    slow.call(entry.payload)


@consume("keyed", group="load", key=lambda entry: entry.payload % KEYS)
def handle_by_key(entry: Any) -> None:
    slow.call(entry.payload)
