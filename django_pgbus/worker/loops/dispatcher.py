"""The loop that runs the maintenance sweeps. Only the elected leader among all workers runs them and holds a connection."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from django.db import DatabaseError

from django_pgbus import signals
from django_pgbus.plugins.loops import ConnectedLoop
from django_pgbus.postgres import retrying
from django_pgbus.postgres.own_connection import BY_INDEX
from django_pgbus.queues.purging import Bookmark
from django_pgbus.queues.sweeps import Sweep
from django_pgbus.worker import sql
from django_pgbus.worker.loops.sweeps import SWEEPS

# Seconds between checks of whether this process has been elected to run the maintenance.
ELECTION_CHECK_SECONDS: Final = 5.0


class Dispatcher(ConnectedLoop):
    """Runs each sweep (a periodic maintenance task) at its interval. A failing sweep does not stop the others."""

    part = "dispatcher"

    def __init__(self, is_elected: Callable[[], bool], sweeps: Sequence[Sweep] = SWEEPS) -> None:
        super().__init__()
        self._is_elected = is_elected
        self._sweeps = [
            sweep._replace(function=partial(sweep.function, Bookmark())) if sweep.resumes else sweep for sweep in sweeps
        ]
        self._began = time.monotonic()
        self._due = {sweep.name: 0.0 for sweep in sweeps}
        self._unfinished = set(self._due)
        self.swept_at: float | None = None  # monotonic time at which every sweep had once run out of rows

    def step(self) -> float:
        """Run the due maintenance tasks if this process is the elected leader. Otherwise close the connection."""
        if not self._is_elected():
            self.disconnect()
            self.outage.leave(self)
            return ELECTION_CHECK_SECONDS
        return super().step()

    def connected(self) -> None:
        """Make the planner use indexes regardless of table statistics."""
        BY_INDEX.hold()

    def work(self) -> float:
        """Run the maintenance tasks that are due, and return the seconds until the next one."""
        now = time.monotonic()
        due = [sweep for sweep in self._sweeps if self._due[sweep.name] <= now]
        unused = self._unused() if any(sweep.needs for sweep in due) else set()
        for sweep in due:
            if self.stopping or not self._is_elected():
                return 0.0
            more = self._sweep(sweep, is_needed=sweep.needs not in unused)
            self._due[sweep.name] = time.monotonic() + 0.1 if more else self._next_run_at(sweep)
            if not more:
                self._unfinished.discard(sweep.name)
        if self.swept_at is None and not self._unfinished:
            self.swept_at = time.monotonic()
        return max(0.0, min(self._due.values()) - time.monotonic())

    def _next_run_at(self, sweep: Sweep) -> float:
        """
        Return when a maintenance task runs next.

        The time is a multiple of the task's interval. Tasks then tend to be due together, and can share one query for the
        features in use (`IN_USE`).
        """
        return self._began + ((time.monotonic() - self._began) // sweep.interval + 1) * sweep.interval

    def _unused(self) -> set[str]:
        """
        Return the pgbus features that the project does not use, so that their maintenance tasks can be skipped.

        If the query fails, return an empty set. All sweeps then run and report their own errors.
        """
        try:
            return {feature for feature, is_used in sql.IN_USE.row()._asdict().items() if not is_used}
        except DatabaseError as error:
            if self.is_loss(error):
                raise
            return set()

    def _sweep(self, sweep: Sweep, *, is_needed: bool) -> bool:
        """Run one maintenance task and return whether it has more rows to process."""
        try:
            count = retrying(sweep.function) if is_needed else 0
        except Exception as error:
            if self.is_loss(error):
                raise
            signals.sweep_failed.send_robust(sender=type(self), name=sweep.name, exception=error)
            return False
        signals.sweep_done.send_robust(sender=type(self), name=sweep.name, count=count)
        return bool(sweep.batch) and count >= sweep.batch
