"""Percentiles computed from histogram buckets agree with the actual durations."""

from __future__ import annotations

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from django_pgbus.insights.recording import BOUNDS, BUCKETS, EMPTY_HISTOGRAM, bucket, percentile

DURATIONS = st.lists(st.floats(min_value=0, max_value=5000) | st.sampled_from(BOUNDS), min_size=1, max_size=200)
SHARES = st.floats(min_value=0, max_value=1)


def counted(durations):
    counts = [0] * BUCKETS
    for seconds in durations:
        counts[bucket(seconds)] += 1
    return counts


@pytest.mark.parametrize(("number", "bound"), list(enumerate(BOUNDS)))
def test_a_bucket_includes_its_upper_bound(number, bound):
    assert bucket(bound) == number
    assert bucket(math.nextafter(bound, math.inf)) == number + 1


def test_there_are_buckets_for_zero_and_for_overflow():
    assert (bucket(0.0), bucket(1e9), BUCKETS) == (0, len(BOUNDS), len(EMPTY_HISTOGRAM))


@given(DURATIONS, SHARES)
def test_a_percentile_lies_in_the_bucket_of_the_duration_at_its_rank(durations, q):
    """The one at rank q * n, counted from below, is what a percentile of so many durations is."""
    exact = sorted(durations)[max(1, math.ceil(q * len(durations))) - 1]
    number = bucket(exact)
    found = percentile(counted(durations), q, max(durations))
    low = BOUNDS[number - 1] if number else 0.0
    high = BOUNDS[number] if number < len(BOUNDS) else math.inf
    assert low <= found <= high
    assert found <= max(durations)


@given(DURATIONS, SHARES, SHARES)
def test_percentiles_are_monotonic(durations, one, other):
    counts, longest = counted(durations), max(durations)
    one, other = sorted([one, other])
    assert percentile(counts, one, longest) <= percentile(counts, other, longest)
    assert percentile(counts, one) <= percentile(counts, other)


@given(DURATIONS)
def test_the_top_percentile_is_at_most_the_longest_duration(durations):
    assert percentile(counted(durations), 1.0, max(durations)) == pytest.approx(max(durations))


def test_a_percentile_is_interpolated_within_its_bucket():
    counts = [*EMPTY_HISTOGRAM]
    counts[bucket(0.2)] = 100  # between 0.1 and 0.25
    assert percentile(counts, 0.5) == pytest.approx(0.175)
    assert percentile(counts, 0.5, 0.2) == pytest.approx(0.15), "they end at the longest"


def test_an_empty_histogram_has_no_percentile():
    assert percentile(EMPTY_HISTOGRAM, 0.95, 0.0) is None


def test_in_the_overflow_bucket_the_percentile_is_the_longest_duration():
    counts = [*EMPTY_HISTOGRAM]
    counts[-1] = 2
    assert percentile(counts, 0.95) == 1800
    assert percentile(counts, 1.0, 4000.0) == 4000
    assert percentile(counts, 0.5, 4000.0) == pytest.approx(2900)


@pytest.mark.parametrize(("q", "same"), [(-1, 0), (2, 1)])
def test_shares_outside_zero_to_one_are_clamped(q, same):
    counts = counted([0.2, 3])
    assert percentile(counts, q, 3.0) == percentile(counts, same, 3.0)
