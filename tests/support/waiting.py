"""The polling loop with which tests wait for a condition."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

TIMEOUT_SECONDS = 20.0  # Seconds before a hanging test fails. No test should rely on this timeout to pass.


def until(
    condition: Callable[[], T],
    seconds: float = TIMEOUT_SECONDS,
    *,
    pause: float = 0.005,
    progress: Callable[[], object] = lambda: None,
) -> T:
    """
    Poll until `condition` returns a true value, and return that value.

    Fail once the value of `progress` has not changed for `seconds`. The test's own timeout ends progress that never stops.
    """
    seen = progress()
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if (current := progress()) != seen:
            seen = current
            deadline = time.monotonic() + seconds
        assert time.monotonic() < deadline, f"The condition is still false after {seconds} s without progress."
        time.sleep(pause)
    return result
