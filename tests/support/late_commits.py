"""A clock for claims, and jobs that commit below the floor."""

from __future__ import annotations

import pytest

from django_pgbus.storage.queues import claimer as claimer_module
from django_pgbus.storage.queues.claimer import FLOOR_DELAY_SECONDS
from tests.support.queueing import DEFAULT, claim


class Clock:
    """Stands for the `time` module in `storage/queues/claimer.py`. Its time passes only when the test advances it."""

    def __init__(self) -> None:
        self.now = 1000.0

    def monotonic(self) -> float:
        return self.now

    def advance(self, seconds: float) -> None:
        self.now += seconds


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(claimer_module, "time", clock)
    return clock


def claim_until_floor_passes(claimer, clock, claimed_above=1):
    """Claim what is there, and go on claiming until the floor has passed it."""
    claimed = claim(claimer)
    assert len(claimed) == claimed_above
    for _ in range(3):
        clock.advance(2 * FLOOR_DELAY_SECONDS)
        assert claim(claimer) == []
    assert claimer.floors[DEFAULT].floor == max(delivery.position for delivery in claimed)
    return claimed
