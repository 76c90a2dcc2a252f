"""Periodic cleanup of rate keys."""

from __future__ import annotations

from typing import Final

from django_pgbus.rates import sql

MAX_ROWS: Final = 1000


def delete_idle() -> int:
    """Delete the rows of keys that no longer restrict any job, and return the count. Locks: rate_limits (skipping)."""
    return sql.DELETE_IDLE.count(limit=MAX_ROWS)
