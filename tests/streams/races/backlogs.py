"""Create, claim and handle the backlog behind a failed entry."""

from __future__ import annotations

import uuid
from dataclasses import replace
from typing import Any

import pytest

from django_pgbus.streams import retry_entries
from django_pgbus.streams.consuming import handling, retries
from django_pgbus.streams.retry_entries import RetryEntry
from tests.streams.races.keyed import Around, Worker, broken, seen, takes, two_workers

BOTH = pytest.mark.parametrize("transactional", [False, True], ids=["", "transactional"])


def claimed(worker: Worker) -> list[RetryEntry]:
    return retry_entries.claim(worker.claimer.group, limit=20, token=uuid.uuid4(), lease=30.0)


def handled(worker: Worker, alone: RetryEntry, func: Any = takes, around: Around | None = None, **options: Any) -> Any:
    outcome = retries.handle_retry(replace(worker.consumer, func=func, **options), alone, around or Around())
    if outcome.lost and alone.progress is not None:
        handling.release_lost(alone)  # as the stream loop does
    return outcome


def a_backlog(**options: Any) -> tuple[Worker, Worker]:
    """Return two workers; the entries 2 to 6 have waited behind the first, which is done by now."""
    one, other = two_workers("aaaaaa", **options)
    broken.add(1)
    for _ in range(3):
        one.handle(one.claim())
    broken.clear()
    assert one.alone() == [1]
    assert seen == [1], "a retry takes nobody along"
    seen.clear()
    return one, other
