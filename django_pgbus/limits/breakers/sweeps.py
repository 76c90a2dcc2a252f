"""Delete the rows of circuit breakers that no job has used for a long time."""

from __future__ import annotations

from typing import Final

from django_pgbus.limits.breakers import sql, state
from django_pgbus.storage.queues.purging import Bookmark, next_batch
from django_pgbus.storage.queues.sweeps import Sweep

# A breaker without parked jobs is forgotten this long after its last failure or wait.
IDLE_SECONDS: Final = 3600
MAX_ROWS: Final = 1000


def delete_idle(bookmark: Bookmark | None = None) -> int:
    """
    Delete the breakers without a probe or parked job, an hour after their last failure or wait. Return the count.

    Locks: breakers (skipping).
    """
    deleted_rows = next_batch(sql.DELETE_IDLE, bookmark, seconds=IDLE_SECONDS, limit=MAX_ROWS)
    state.announce_closed(deleted_rows, reason="idle")
    return len(deleted_rows)


SWEEPS: Final = (Sweep("delete idle breakers", 300, delete_idle, MAX_ROWS, needs="breakers", resumes=True),)
