"""Workers that handle keyed entries step by step."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from django.db import transaction

from django_pgbus.models import EntryException
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import handling, keys, leases, retries
from django_pgbus.streams.consuming.handling import RangeOutcome
from django_pgbus.streams.consuming.leases import Range
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries

seen: list[int] = []
broken: set[int] = set()


@pytest.fixture
def _only_these(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(handling, "KEY_WAIT_SECONDS", 5.0)
    seen.clear()
    broken.clear()
    with empty_registries():
        yield


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let no range wait for a key."""
    monkeypatch.setattr(handling, "KEY_WAIT_SECONDS", -1.0)


def takes(entry: Any) -> None:
    if entry.position in broken:
        raise ValueError
    seen.append(entry.position)


def letter(entry: Any) -> Any:
    return entry.payload


class Around:
    """Surroundings of a run; `meanwhile` is what others do while it waits for the first time."""

    backoff_reason = ""

    def __init__(self, meanwhile: Any = None, patience: int = 1) -> None:
        self.meanwhile, self.patience = meanwhile, patience

    def stopping(self) -> bool:
        return False

    def wait(self) -> bool:
        self.patience -= 1
        if self.meanwhile is not None:
            self.meanwhile()
            self.meanwhile = None
        return self.patience >= 0

    def clean_up(self) -> None:
        pass

    def report_leases(self) -> None:
        pass

    @contextlib.contextmanager
    def interrupting(self, held: Any, timeout: float | None) -> Iterator[None]:
        yield

    with_hard_limit = interrupting


class Worker:
    """One that claims ranges of a group with a key, and handles them."""

    def __init__(self, consumer: Consumer, limit: int = 2) -> None:
        self.consumer = consumer
        self.claimer = Claimer(limit=limit)

    def claim(self, end: Any = None) -> Range:
        """Claim as the follower does: the range and its keys in one transaction, before whose end `end` is called."""
        self.claimer.probe()
        with transaction.atomic():
            held = leases.claim(
                self.claimer.group,
                self.claimer.fence,
                self.claimer.claimed,
                system=self.claimer.system,
                limit=self.claimer.limit,
                worker=self.claimer.worker,
                lease=30.0,
                token=uuid.uuid4(),
                is_first=True,
            ).range
            assert held is not None
            known = keys.keys_of(self.consumer, held.rows)
            keys.hold(self.claimer.group, held.lease, (key for key in known.values() if key is not None))
            if end is not None:
                end()
        return held

    def handle(self, held: Range, around: Around | None = None) -> RangeOutcome:
        """Handle a range, and commit it or hand back the rest."""
        done = handling.handle(self.consumer, held, around or Around(), keys.keys_of(self.consumer, held.rows))
        if not done.is_stored:
            handling.end_lease(held, done.upto, done.failures)
        return done

    def alone(self) -> list[int]:
        """Handle what is due on its own, and return what that was."""
        found = retry_entries.claim(self.claimer.group, limit=20, token=uuid.uuid4(), lease=30.0)
        for one in found:
            retries.handle_retry(self.consumer, one, Around())
        return [one.position for one in found]


def two_workers(letters: str, *, transactional: bool = False, **options: Any) -> tuple[Worker, Worker]:
    """Return two workers, and a log with an entry for each letter, which is its key."""
    stream = a_stream()
    stream.append_many(list(letters))
    consumer = a_group(takes, key=letter, transactional=transactional, backoff=at_once, max_attempts=3, **options)
    return Worker(consumer), Worker(consumer)


def at_once(exception: Any, entry: Any) -> float:
    return 0.0


def waiting() -> dict[int, tuple[str, str | None, int]]:
    return {
        position: (status, key, attempts)
        for position, status, key, attempts in EntryException.objects.values_list(
            "position", "status", "key", "attempts"
        )
    }
