"""Let a worker process account for the leases that its supervisor renewed while a C call held the worker's GIL."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence


def _no_renewals() -> tuple[float, float]:
    return math.inf, -math.inf


# A hook that tells when the supervisor last renewed this worker's leases on its behalf. It describes the latest series
# of renewals during which the leases never expired, and returns two monotonic times: when the first renewal was
# committed and when the last one was sent. A supervised worker process replaces this default.
series: Callable[[], tuple[float, float]] = _no_renewals
# A hook that tells the supervisor which stream entries this process has leased for a consumer group, so that the
# supervisor can renew those leases. It does nothing until a supervised worker process replaces it.
report_ranges: Callable[[str, Sequence[object]], None] = lambda group, leases: None  # noqa: E731


def last_confirmed(confirmed_at: float, lease: float) -> float:
    """
    Return when a lease was last renewed, either by this process or by its supervisor.

    The supervisor's renewals count only if the first of them was committed before the lease expired.
    """
    first, last = series()
    return max(confirmed_at, last) if first <= confirmed_at + lease else confirmed_at
