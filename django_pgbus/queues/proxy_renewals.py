"""Let a worker process account for the leases that its supervisor renewed while a C call held the worker's GIL."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence


def _no_renewals() -> tuple[float, float]:
    return math.inf, -math.inf


# Returns two monotonic times for the supervisor's latest unbroken series of renewals: when the first was committed and
# when the last was sent. A supervised worker process replaces this default.
series: Callable[[], tuple[float, float]] = _no_renewals
# Reports a consumer group's stream leases to the supervisor, so that it can renew them. A supervised worker process
# replaces this default too.
report_ranges: Callable[[str, Sequence[object]], None] = lambda group, leases: None  # noqa: E731


def last_confirmed(confirmed_at: float, lease: float) -> float:
    """
    Return when a lease was last renewed, either by this process or by its supervisor.

    The supervisor's renewals count only if the first of them was committed before the lease expired.
    """
    first, last = series()
    return max(confirmed_at, last) if first <= confirmed_at + lease else confirmed_at
