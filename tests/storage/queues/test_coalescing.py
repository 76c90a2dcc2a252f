"""Which commits send a notification, at different rates and numbers of producers."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from django_pgbus.storage.queues.wake import COALESCE_SECONDS, MAX_KEYS, Coalescer, Send


def simulate(rate, producers, jobs=5000):
    """Count the decisions for random arrivals, and check that a busy notification covers each silent commit."""
    chance = random.Random(1)
    coalescers = [Coalescer() for _ in range(producers)]
    busy_at, counts, now = {}, Counter(), 1000.0
    for position in range(1, jobs + 1):
        now += chance.expovariate(rate)
        coalescer = chance.choice(coalescers)
        send = coalescer.decide("queue", position, now)
        if send is Send.BUSY:
            coalescer.record_busy("queue", now)
            busy_at[coalescer] = now
        elif send is Send.NOTHING:
            assert now - busy_at[coalescer] < COALESCE_SECONDS
        counts[send] += 1
    return counts


@pytest.mark.parametrize("producers", [1, 16])
@pytest.mark.parametrize("rate", [20, 100])
def test_everyday_traffic_is_not_coalesced(rate, producers):
    assert simulate(rate, producers) == {Send.CALM: 5000}


@pytest.mark.parametrize(
    ("rate", "producers", "most"), [(500, 1, 250), (2000, 1, 70), (500, 16, 2250), (2000, 16, 750)]
)
def test_heavy_traffic_is_coalesced(rate, producers, most):
    """Each of the 16 producers alone would be calm, with at most 125 jobs a second."""
    counts = simulate(rate, producers)
    assert counts[Send.CALM] + counts[Send.BUSY] <= most


def test_a_rare_producer_is_not_coalesced_beside_busy_ones():
    coalescer = Coalescer()
    assert {coalescer.decide("queue", 5000 * second, second) for second in range(1, 10)} == {Send.CALM}


def test_coalescing_ends_soon_after_a_burst():
    coalescer = Coalescer()
    assert [coalescer.decide("queue", position, 1.0) for position in range(1000)][-1] is Send.BUSY
    coalescer.record_busy("queue", 1.0)
    later = [coalescer.decide("queue", 1000 + n, 1.0 + 0.02 * n) for n in range(1, 6)]
    assert later == [Send.NOTHING] * 2 + [Send.CALM] * 3


def test_the_number_of_keys_is_bounded():
    coalescer = Coalescer()
    for key in range(MAX_KEYS + 10):
        coalescer.decide(key, 1, 1.0)
    assert len(coalescer.traffic) <= MAX_KEYS
