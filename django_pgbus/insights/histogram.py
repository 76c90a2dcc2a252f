"""Sort durations into histogram buckets, and estimate percentiles from the bucket counts."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

# The inclusive upper bound of each bucket, in seconds. One extra bucket holds all longer durations.
BOUNDS: Final[tuple[float, ...]] = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800)
BUCKETS: Final = len(BOUNDS) + 1
EMPTY_HISTOGRAM: Final = (0,) * BUCKETS


def bucket(seconds: float) -> int:
    """Return the index of the bucket for a duration."""
    return bisect_left(BOUNDS, seconds)


def percentile(counts: Sequence[int], q: float, longest: float | None = None) -> float | None:
    """
    Estimate the percentile `q` (0 to 1) of a histogram in seconds, or return None if the histogram is empty.

    The estimate assumes that durations are spread evenly within a bucket. It never exceeds `longest`, if that is given.
    The last bucket has no upper bound, so without `longest` a percentile in that bucket is reported as the bucket's lower
    bound.
    """
    if not (total := sum(counts)):
        return None
    rank, below = min(max(q, 0.0), 1.0) * total, 0
    for number, count in enumerate(counts):
        if count and below + count >= rank:
            low = BOUNDS[number - 1] if number else 0.0
            high = BOUNDS[number] if number < len(BOUNDS) else low if longest is None else longest
            if longest is not None:
                low, high = min(low, longest), min(high, longest)
            return low + (high - low) * ((rank - below) / count)
        below += count
    raise AssertionError("unreachable")
