"""A clock for claims, and jobs that commit below the floor."""

from __future__ import annotations

import pytest

from django_pgbus.queues import claimer as line_module
from django_pgbus.queues.claimer import FLOOR_DELAY_SECONDS
from tests.support.queueing import DEFAULT, claim


class Clock:
    """The monotonic clock of the line, turned on by hand."""

    def __init__(self) -> None:
        self.now = 1000.0

    def monotonic(self) -> float:
        return self.now

    def pass_(self, seconds: float) -> None:
        self.now += seconds


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(line_module, "time", clock)
    return clock


def passed_over(line, clock, claimed_above=1):
    """Claim what is there, and go on claiming until the floor has passed it."""
    claimed = claim(line)
    assert len(claimed) == claimed_above
    for _ in range(3):
        clock.pass_(2 * FLOOR_DELAY_SECONDS)
        assert claim(line) == []
    assert line.floors[DEFAULT].floor == max(delivery.position for delivery in claimed)
    return claimed
