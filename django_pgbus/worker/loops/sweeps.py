"""List the sweeps (periodic maintenance) that the dispatcher runs: the engine's own, and each feature's `SWEEPS`."""

from __future__ import annotations

from typing import Final

from django_pgbus import features
from django_pgbus.storage.queues import sweeps
from django_pgbus.storage.queues.sweeps import Sweep
from django_pgbus.storage.releases import sweeps as release_sweeps
from django_pgbus.worker import sequences, sql


def purge_unresponsive_workers() -> int:
    """Delete workers with no heartbeat for an hour and return how many. Locks: workers (skipping)."""
    return sql.DELETE_UNRESPONSIVE.execute(limit=sweeps.MAX_ROWS_PER_SWEEP)


SWEEPS: Final = (
    Sweep("find levels", 60, sweeps.find_levels),
    Sweep("advance sequences", 300, sequences.advance_all),
    # Sweeps that are due together run in this order. The frequent ones come first, because jobs wait for them.
    *sorted(features.collect("sweeps", "SWEEPS"), key=lambda sweep: sweep.interval),
    *release_sweeps.SWEEPS,
    Sweep("delete unused levels", 3600, sweeps.delete_unused_levels, sweeps.MAX_ROWS_PER_SWEEP),
    Sweep("purge archive", 60, sweeps.purge_archive, sweeps.MAX_ROWS_PER_SWEEP, resumes=True),
    Sweep("purge dead letters", 300, sweeps.purge_dead_letters, sweeps.MAX_ROWS_PER_SWEEP, resumes=True),
    Sweep("purge unresponsive workers", 300, purge_unresponsive_workers, sweeps.MAX_ROWS_PER_SWEEP),
)
