"""How long the shop's jobs wait before a retry."""

from __future__ import annotations

from typing import Any

from shop import rows


def backoff_unless_invalid(error: BaseException, result: Any) -> float | None:
    """Retry after half a second, except for an invalid row, which is never retried."""
    return None if isinstance(error, rows.BrokenRowError) else 0.5


def short_backoff(error: BaseException, result: Any) -> float:
    """Return the retry delay in seconds: exponential backoff, capped at five seconds."""
    return float(min(0.2 * 2**result.attempts, 5.0))
