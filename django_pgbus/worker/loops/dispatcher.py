"""
The thread that runs the sweeps: periodic maintenance, such as deleting old results. `sweeps.py` lists them.

Every worker process has this thread, but only the one that the heartbeat has elected as the dispatcher runs the sweeps and
holds a connection for them. A sweep processes at most `batch` rows at a time, so that a large one does not hold up the
others. A `batch` of 0 means that it does not work in batches.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from django.db import DatabaseError

from django_pgbus import signals
from django_pgbus.runtime.plugins.loops import ConnectedLoop
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.own_connection import BY_INDEX
from django_pgbus.storage.queues.purging import Bookmark
from django_pgbus.storage.queues.sweeps import Sweep
from django_pgbus.worker import sql
from django_pgbus.worker.loops.sweeps import SWEEPS

ELECTION_CHECK_SECONDS: Final = 5.0
PAUSE_BETWEEN_BATCHES_SECONDS: Final = 0.1
# One batch of a sweep counts as stalled after the shorter of these two times.
STALLED_AFTER_SECONDS: Final = 120.0
STALLED_AFTER_LEASES: Final = 4


class Dispatcher(ConnectedLoop):
    """Runs each sweep at its interval. A failing sweep does not stop the others."""

    part = "dispatcher"

    def __init__(self, is_elected: Callable[[], bool], sweeps: Sequence[Sweep] = SWEEPS) -> None:
        super().__init__()
        self._is_elected = is_elected
        # A sweep that `resumes` gets a bookmark, in which each run notes where the next one is to continue.
        self._sweeps = [
            sweep._replace(function=partial(sweep.function, Bookmark())) if sweep.resumes else sweep for sweep in sweeps
        ]
        self._began = time.monotonic()
        self._due_at = {sweep.name: 0.0 for sweep in sweeps}
        self._advanced_at = float("inf")  # when the running step or its latest sweep began; infinity between steps

        # With `--burst`, the dispatcher exits only after every sweep has once run out of rows, or failed.
        self._sweeps_yet_to_finish = set(self._due_at)
        self.first_pass_done_at: float | None = None

    def step(self) -> float:
        """Run the due sweeps if this process is the dispatcher. Otherwise close the connection."""
        if not self._is_elected():
            self.disconnect()
            # After a database outage, the process logs its end once every loop has reconnected. This loop will not
            # reconnect, so nothing must wait for it.
            self.outage.leave(self)
            return ELECTION_CHECK_SECONDS

        self._advanced_at = time.monotonic()
        try:
            return super().step()
        finally:
            self._advanced_at = float("inf")

    def is_stalled(self, lease: float) -> bool:
        """
        Return whether one sweep, or what precedes the sweeps, has run far too long. Thread-safe.

        The process keeps its role all the same, because the next dispatcher would probably hang in the same place.
        """
        return time.monotonic() - self._advanced_at > min(STALLED_AFTER_SECONDS, STALLED_AFTER_LEASES * lease)

    def connected(self) -> None:
        """Make the sweeps use indexes on each new connection, whatever the table statistics say."""
        BY_INDEX.apply()

    def work(self) -> float:
        """Run one batch of each sweep that is due, and return the seconds until the next one is."""
        now = time.monotonic()
        due_sweeps = [sweep for sweep in self._sweeps if self._due_at[sweep.name] <= now]

        unused_features = self._unused_features() if any(sweep.needs for sweep in due_sweeps) else set()

        for sweep in due_sweeps:
            if self.stopping or not self._is_elected():
                return 0.0  # The loop ends, or its next `step()` closes the connection.
            self._advanced_at = time.monotonic()
            has_more_rows = self._run_sweep(sweep, is_needed=sweep.needs not in unused_features)
            if has_more_rows:
                self._due_at[sweep.name] = time.monotonic() + PAUSE_BETWEEN_BATCHES_SECONDS
            else:
                self._due_at[sweep.name] = self._next_run_at(sweep)
                self._sweeps_yet_to_finish.discard(sweep.name)

        if self.first_pass_done_at is None and not self._sweeps_yet_to_finish:
            self.first_pass_done_at = time.monotonic()  # A worker with `--burst` waits for this before it exits.
        return max(0.0, min(self._due_at.values()) - time.monotonic())

    def _next_run_at(self, sweep: Sweep) -> float:
        """
        Return the monotonic time at which a sweep runs next.

        The time is a multiple of the sweep's interval, counted from this loop's start. Sweeps then tend to be due together,
        and can share one query for the features in use (`IN_USE`).
        """
        intervals_passed = (time.monotonic() - self._began) // sweep.interval
        return self._began + (intervals_passed + 1) * sweep.interval

    def _unused_features(self) -> set[str]:
        """
        Return the pgbus features that the project does not use, so that their sweeps can be skipped.

        If the query fails, return an empty set. All sweeps then run and report their own errors.
        """
        try:
            is_used_by_feature = sql.IN_USE.row()._asdict()
            return {feature for feature, is_used in is_used_by_feature.items() if not is_used}
        except DatabaseError as error:
            if self.is_loss(error):  # The connection is lost, so no sweep could run either.
                raise
            return set()

    def _run_sweep(self, sweep: Sweep, *, is_needed: bool) -> bool:
        """
        Run one batch of a sweep, and return whether it may have more rows to process.

        A sweep that is not needed is only reported as done, with no rows. One that fails waits for its next interval.
        """
        try:
            row_count = retrying(sweep.function) if is_needed else 0
        except Exception as error:
            if self.is_loss(error):  # A lost connection is not this sweep's fault.
                raise
            signals.sweep_failed.send_robust(sender=type(self), name=sweep.name, exception=error)
            return False

        signals.sweep_done.send_robust(sender=type(self), name=sweep.name, count=row_count)
        return bool(sweep.batch) and row_count >= sweep.batch
