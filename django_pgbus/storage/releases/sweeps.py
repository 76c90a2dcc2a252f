"""Record which releases still have workers, and delete old ones."""

from __future__ import annotations

from typing import Final

from django_pgbus.storage.queues.sweeps import MAX_ROWS_PER_SWEEP, Sweep
from django_pgbus.storage.releases import known, sql

KEPT_RELEASES: Final = known.MAX_RELEASES // 2


def mark_worked() -> int:
    """Note the time for each release that a worker runs, and return how many there are. Locks: releases (skipping)."""
    return sql.MARK_WORKED.execute(limit=known.MAX_RELEASES)


def purge() -> int:
    """Delete the releases that were used least recently, and return how many. Locks: releases (skipping)."""
    return sql.PURGE.execute(kept=KEPT_RELEASES, limit=MAX_ROWS_PER_SWEEP)


SWEEPS: Final = (
    Sweep("mark running releases", 120, mark_worked),
    Sweep("purge releases", 3600, purge, MAX_ROWS_PER_SWEEP),
)
