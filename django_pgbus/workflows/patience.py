"""
How long a run waits for work outside its steps, and when the job tries that work again.

Nothing tells a slow request from an endless background task, so both count as work for a limited time. A run that is
then suspended leaves a waiting sleep, which wakes the job. The next run deletes that row, and waits twice as long.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

UNFINISHED_STEP: Final = "(unfinished asyncio task)"
# How long each run in a row waits after its last workflow call.
SECONDS: Final = (60.0, 120.0, 240.0, 480.0, 960.0, 1920.0, 3600.0)
# The seconds until the next run. They grow faster than those waits, so that an endless task costs ever less.
DELAYS: Final = (15.0, 60.0, 240.0, 960.0, 3840.0, 15360.0, 61440.0, 86400.0)
# The part of the job's timeout after which the run is suspended, so that a background task cannot fail the attempt.
TIMEOUT_SHARE: Final = 0.9
# The test helpers run one job at a time, so a task that awaits a lock, event or queue rarely has anything to wait for.
BLOCKED_IN_TEST_SECONDS: Final = 0.5

in_test: Final[ContextVar[bool]] = ContextVar("pgbus_workflow_in_test", default=False)


def after(earlier_runs: int, times: tuple[float, ...]) -> float:
    """Return the time that applies after this many runs have waited in vain. The last one repeats."""
    return times[min(earlier_runs, len(times) - 1)]
