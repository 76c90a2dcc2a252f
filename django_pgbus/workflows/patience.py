"""
How long a run waits for work outside its steps, and when the job tries that work again.

Nothing tells a slow request from an endless background task, so both count as work for a limited time. A run that is
then suspended leaves a waiting sleep, which wakes the job. The next run deletes that row, and is twice as patient.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

UNFINISHED_STEP: Final = "(unfinished asyncio task)"
FIRST_SECONDS: Final = 60.0
MAX_SECONDS: Final = 3600.0
FIRST_DELAY_SECONDS: Final = 15.0
MAX_DELAY_SECONDS: Final = 86400.0
# The part of the job's timeout after which the run is suspended, so that a background task cannot fail the attempt.
TIMEOUT_SHARE: Final = 0.9
# The test helpers run one job at a time, so a task that awaits a lock, event or queue rarely has anything to wait for.
BLOCKED_IN_TEST_SECONDS: Final = 0.5

in_test: Final[ContextVar[bool]] = ContextVar("pgbus_workflow_in_test", default=False)


def seconds(earlier_runs: int) -> float:
    """Return how long a run waits after its last workflow call, if this many runs in a row have waited in vain."""
    return min(FIRST_SECONDS * 2.0 ** min(earlier_runs, 32), MAX_SECONDS)


def delay(earlier_runs: int) -> float:
    """Return the seconds until the next run. They grow faster than the patience, so an endless task costs ever less."""
    return min(FIRST_DELAY_SECONDS * 4.0 ** min(earlier_runs, 32), MAX_DELAY_SECONDS)
