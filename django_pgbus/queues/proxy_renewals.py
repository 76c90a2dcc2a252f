"""What a worker process knows about leases that its supervisor renewed while a C call held the GIL."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence


def _never() -> tuple[float, float]:
    return math.inf, -math.inf


# Returns the latest unbroken series of renewals: when the first was committed and when the last was sent, by the
# monotonic clock. A supervised worker process replaces it.
series: Callable[[], tuple[float, float]] = _never
# Tells the supervisor which stream leases a group holds, so that it can renew them. Replaced likewise.
report_ranges: Callable[[str, Sequence[object]], None] = lambda group, leases: None  # noqa: E731


def last_confirmed(confirmed_at: float, lease: float) -> float:
    """Return when a lease was last renewed by anyone. The supervisor's renewals count only if they began in time."""
    first, last = series()
    return max(confirmed_at, last) if first <= confirmed_at + lease else confirmed_at
