"""Format the failure messages of assertions."""

from __future__ import annotations


def times_of(count: int) -> str:
    """Return a count in words, such as "once" or "3 times"."""
    return {0: "not at all", 1: "once", 2: "twice"}.get(count, f"{count} times")
