"""
The loop that enqueues scheduled jobs. It has its own thread and connection, so slow maintenance does not delay them.

It also writes the @recurring schedules of this process's code to the table (`deploys.py`), and moves back the schedules
whose next slot was computed while the database's clock was ahead (`clock.py`).
"""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from django_pgbus.runtime.plugins.loops import MAX_WAIT_SECONDS, ConnectedLoop, LoopPlan
from django_pgbus.schedules import clock
from django_pgbus.schedules.definition import Definition
from django_pgbus.schedules.deploys import CodeVersion
from django_pgbus.schedules.firing import Firer
from django_pgbus.storage.postgres.own_connection import IN_INDEX_ORDER

MIN_WAIT_WHEN_LOCKED_SECONDS: Final = 0.02
SYNC_RETRY_SECONDS: Final = 0.5
CLOCK_CHECK_SECONDS: Final = 60.0
# While nothing points to a wrong clock, a check reads only the schedules that are due last.
CLOCK_CHECK_SCHEDULES: Final = 1000
FULL_CLOCK_CHECK_SECONDS: Final = 3600.0


class Scheduler(ConnectedLoop):
    """
    Sleeps until a schedule is due, or for one poll interval at most, and enqueues the jobs of the due schedules.

    Every worker process runs one, but it connects only while the project has schedules. With `--burst` it fires what is due
    at its start and then stops.
    """

    part = "scheduler"

    def __init__(self, plan: LoopPlan, schedules_in_code: Sequence[Definition]) -> None:
        super().__init__()
        self._plan = plan
        self._version = CodeVersion(schedules_in_code, lease_seconds=plan.lease)
        self._firer = Firer(self._version.fingerprint)

        # Other threads write these to signal the loop.
        self._table_has_rows: bool | None = None  # None until the first heartbeat
        self._notified_since_heartbeat = False
        self._finished = False

        # Monotonic times, which only the loop's thread writes.
        self._next_sync = 0.0
        self._next_clock_check = math.inf  # The first check follows the first connection.
        self._next_full_clock_check = 0.0
        self._may_roll_back_at = 0.0  # Until then, it keeps newer code's schedules even if that code seems stopped.

        self._has_connected = False
        self._previous_database_time: datetime | None = None
        self._burst_began: datetime | None = None  # the database's time at the first step of `--burst`
        # With `--burst`, the worker does not exit before this monotonic time is set.
        self.burst_done_at: float | None = None

    def table_has_rows(self, has_rows: bool) -> None:  # noqa: FBT001
        """The heartbeat thread reports this after each heartbeat, so that an idle scheduler needs no connection."""
        # A notification overrides `has_rows=False`: the heartbeat may have read the table just before the first schedule
        # was committed.
        if self._notified_since_heartbeat:
            self._notified_since_heartbeat = False
            has_rows = True
        if has_rows != self._table_has_rows:
            self._table_has_rows = has_rows
            self.wake()

    def schedules_changed(self) -> None:
        """Wake the loop to look up the next run time again, because a schedule was created or changed."""
        self._notified_since_heartbeat = True
        self._table_has_rows = True
        self.wake()

    def drain(self) -> None:
        """Stop enqueuing scheduled jobs, because this process is shutting down."""
        self._finished = True
        self.wake()

    def step(self) -> float:
        """Enqueue the due scheduled jobs. If the project has no schedules, keep no database connection open."""
        if not self._finished and (self._version.definitions or self._table_has_rows):
            return super().step()
        self.disconnect()
        self.outage.leave(self)  # An outage ends when all loops have reconnected, and this one will not.
        # A burst cannot end before the first heartbeat has reported whether any schedule exists.
        if self._plan.burst and self._table_has_rows is not None:
            self._end_burst()
        return MAX_WAIT_SECONDS

    def connected(self) -> None:
        """Make the query planner prefer indexes, and have the @recurring schedules stored before the next enqueue."""
        # With stale statistics, the planner would otherwise read and sort all due schedules for each batch.
        IN_INDEX_ORDER.apply()
        # After a reconnect, wait one lease period before overwriting schedules that were written by newer code. The
        # workers that run the newer code may still be reconnecting.
        if self._has_connected:
            self._may_roll_back_at = time.monotonic() + self._plan.lease
        self._has_connected = True
        self._next_sync = 0.0
        self._next_clock_check = 0.0
        self._next_full_clock_check = 0.0

    def work(self) -> float:
        """Enqueue the jobs of one batch of due schedules, if any. Return the seconds until the next step."""
        self._sync_if_due()
        now, due_at = self._firer.next_due()
        stepped_back = self._previous_database_time is not None and now < self._previous_database_time
        self._previous_database_time = now
        if stepped_back or time.monotonic() >= self._next_clock_check:
            self._check_clock(stepped_back=stepped_back)
            now, due_at = self._firer.next_due()
        if self._plan.burst:
            return self._work_in_burst(now, due_at)
        wait = self._plan.poll
        if due_at is not None and due_at <= now:
            if self._fire():
                return 0.0
            # Another transaction has locked the due rows. Check again later, in case that transaction rolls back. The
            # longer the rows stay locked, the longer the wait between checks.
            wait = min(wait, max(MIN_WAIT_WHEN_LOCKED_SECONDS, (now - due_at).total_seconds()))
            now, due_at = self._firer.next_due(after=now)
        if due_at is not None:
            wait = min(wait, (due_at - now).total_seconds())
        return min(wait, self._next_sync - time.monotonic())

    def _sync_if_due(self) -> None:
        if (now := time.monotonic()) >= self._next_sync:
            no_row_was_locked = self._version.sync(may_roll_back=now >= self._may_roll_back_at)
            self._next_sync = time.monotonic() + (self._plan.beat if no_row_was_locked else SYNC_RETRY_SECONDS)

    def _check_clock(self, *, stepped_back: bool) -> None:
        self._next_clock_check = time.monotonic() + CLOCK_CHECK_SECONDS
        clock.shorten_leases(timedelta(seconds=self._plan.lease))
        needs_full_check = stepped_back or time.monotonic() >= self._next_full_clock_check
        if needs_full_check or clock.find_ahead(limit=CLOCK_CHECK_SCHEDULES):
            # After a wrong clock, the next check is a full one too, for the rows that are now locked or uncommitted.
            was_wrong = clock.rewind() or stepped_back
            self._next_full_clock_check = 0.0 if was_wrong else time.monotonic() + FULL_CLOCK_CHECK_SECONDS

    def _work_in_burst(self, now: datetime, due_at: datetime | None) -> float:
        # Fire only what was due at the start, so that a frequent schedule cannot keep the burst from ending.
        self._burst_began = self._burst_began or now
        if due_at is not None and due_at <= self._burst_began and self._fire(self._burst_began):
            return 0.0
        if self._version.awaits_roll_back:
            # This code is older than the code that last defined a schedule, and may replace that definition only once the
            # newer code has stopped. Any code counts as running for one lease after PostgreSQL's start, so wait that long.
            # Otherwise, if the database is started anew for each burst, the schedule would never fire.
            return self._next_sync - time.monotonic()
        self._end_burst()
        return 0.0

    def _end_burst(self) -> None:
        self._finished = True
        self.burst_done_at = self.burst_done_at or time.monotonic()

    def _fire(self, now: datetime | None = None) -> bool:
        try:
            return bool(self._firer.fire(now).schedules)
        finally:
            self.close_other_connections()  # A key function or a signal receiver may have used another database.
