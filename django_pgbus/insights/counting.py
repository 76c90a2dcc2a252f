"""Count job outcomes for the run statistics and write the sums periodically. Errors here never block storing outcomes."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Final

from django_pgbus import signals
from django_pgbus.insights.recording import RunOutcome, Tally
from django_pgbus.runtime.execution.executor import Committed, Outcome, Requeued, Superseded
from django_pgbus.storage.jobs.outcomes import EXPECTED, DeadLettered, Rescheduled, Success
from django_pgbus.storage.postgres import is_conflict, is_connection_loss
from django_pgbus.storage.queues.message import Delivery

PART: Final = "counting of runs"  # names this work in the `loop_failed` signal
FIRST_WRITE_SECONDS: Final = 1.0  # the shortest time from the first unwritten run to its write, except at shutdown
MAX_WRITE_INTERVAL_SECONDS: Final = 2.0  # so that the current rates follow a change within seconds
RETRY_SECONDS: Final = 60.0  # delay after a failed write; the table may not have been migrated yet

RUN_OUTCOMES: Final = {
    Success: RunOutcome.SUCCEEDED,
    Committed: RunOutcome.SUCCEEDED,
    Rescheduled: RunOutcome.FAILED,
    DeadLettered: RunOutcome.DEAD,
    Superseded: RunOutcome.SUPERSEDED,
    Requeued: RunOutcome.HANDED_BACK,
}


class Counter:
    """This process's unwritten run statistics. The thread that stores job outcomes writes them on its connection."""

    def __init__(self, interval: float) -> None:
        self._interval = min(max(interval, FIRST_WRITE_SECONDS), MAX_WRITE_INTERVAL_SECONDS)
        self._tally = Tally()
        self._next_write_at = 0.0
        self._written_at = float("-inf")
        self.flush_requested = False  # The completer sets this at shutdown, to have the counts written at once.

    def count(self, outcomes: Iterable[Outcome], overrides: Mapping[Delivery, RunOutcome | None]) -> None:
        """Add job outcomes to the statistics. `overrides` maps a job to another category, or to None to leave it out."""
        # The first run after a write schedules the next write, one interval after the last. If the worker has been idle,
        # that time has passed, so the write waits only briefly, to collect further runs.
        if not self._tally:
            self._next_write_at = max(self._written_at + self._interval, time.monotonic() + FIRST_WRITE_SECONDS)
        add = self._tally.add
        for outcome in outcomes:
            delivery = outcome.delivery
            run_outcome = overrides[delivery] if delivery in overrides else run_outcome_of(outcome)
            if run_outcome is not None:
                add(delivery, run_outcome, None if _has_not_run(outcome) else outcome.ran_for)

    @property
    def has_unwritten(self) -> bool:
        """Return whether any counts have not been written yet."""
        return bool(self._tally)

    def write_if_due(self) -> float:
        """Write the counts if they are due, and return the seconds until the next write. A lost connection is re-raised."""
        if not self._tally:
            self.flush_requested = False
            return float("inf")
        now = time.monotonic()
        if now < self._next_write_at and not self.flush_requested:
            return self._next_write_at - now
        # Clear the shutdown's request to flush the statistics before writing them. Shutdown then waits for only one
        # write, even if it fails.
        self.flush_requested = False
        self._next_write_at = now + self._interval
        try:
            self._tally.write()
        except Exception as error:
            if is_connection_loss(error):
                raise
            if not is_conflict(error):  # A lock conflict is not reported. The next write retries.
                self._next_write_at = now + RETRY_SECONDS
                signals.loop_failed.send_robust(sender=type(self), part=PART, exception=error)
        else:
            self._written_at = now
        return self._interval


def run_outcome_of(outcome: Outcome) -> RunOutcome:
    """Return the category under which an outcome is counted, unless the caller of `Counter.count()` overrides it."""
    # The job has raised an exception that its task declares as expected (Celery's `throws`), so it does not count as dead.
    if type(outcome) is DeadLettered and outcome.reason == EXPECTED:
        return RunOutcome.FAILED
    if type(outcome) is Rescheduled and outcome.counts_as_snooze:
        return RunOutcome.SNOOZED
    return RUN_OUTCOMES[type(outcome)]


def count_at_once(outcome: Outcome) -> None:
    """Count one outcome that the supervisor stored on behalf of a worker process. An error is reported, not raised."""
    tally = Tally()
    tally.add(outcome.delivery, run_outcome_of(outcome), None if _has_not_run(outcome) else outcome.ran_for)
    try:
        tally.write()
    except Exception as error:
        signals.loop_failed.send_robust(sender=Counter, part=PART, exception=error)


def _has_not_run(outcome: Outcome) -> bool:
    return type(outcome) is DeadLettered and outcome.not_run
