"""Wait for a condition without limiting the total time, which depends on the load of the machine."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def poll(true: Callable[[], T], *, seconds: float, pause: float, progress: Callable[[], object] = lambda: None) -> T:
    """
    Poll until `true` returns a true value, and return that value.

    Fail once the value of `progress` has not changed for `seconds`. The test's own timeout ends progress that never stops.
    """
    seen, deadline = progress(), time.monotonic() + seconds
    while not (result := true()):
        if (current := progress()) != seen:
            seen, deadline = current, time.monotonic() + seconds
        assert time.monotonic() < deadline, f"The condition is still false after {seconds} s without progress."
        time.sleep(pause)
    return result
