"""The sweeps, run by the one process of the cluster that is elected; it connects only while it is."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Final

from django.db import DatabaseError

from django_pgbus import signals
from django_pgbus.postgres import retrying
from django_pgbus.postgres.own_connection import BY_INDEX
from django_pgbus.worker import sql
from django_pgbus.worker.loops.connected import ConnectedLoop
from django_pgbus.worker.loops.sweeps import SWEEPS, Sweep

NOT_ELECTED: Final = 5.0  # seconds between looks at the election


class Dispatcher(ConnectedLoop):
    """Runs each sweep when its time has come; one that fails never stops the others."""

    part = "dispatcher"

    def __init__(self, elected: Callable[[], bool], sweeps: Sequence[Sweep] = SWEEPS) -> None:
        super().__init__()
        self._elected = elected
        self._sweeps = sweeps
        self._began = time.monotonic()
        self._due = {sweep.name: 0.0 for sweep in sweeps}

    def step(self) -> float:
        """Sweep if elected."""
        if not self._elected():
            self.disconnect()
            self.outage.leave(self)
            return NOT_ELECTED
        return super().step()

    def connected(self) -> None:
        """Let rows be found by their indexes, whatever the statistics say."""
        BY_INDEX.hold()

    def work(self) -> float:
        """Run the sweeps that are due; return the seconds until the next."""
        now = time.monotonic()
        due = [sweep for sweep in self._sweeps if self._due[sweep.name] <= now]
        unused = self._unused() if any(sweep.of for sweep in due) else set()
        for sweep in due:
            if self.stopping or not self._elected():
                return 0.0
            more = self._sweep(sweep, is_needed=sweep.of not in unused)
            self._due[sweep.name] = time.monotonic() + 0.1 if more else self._next_turn(sweep)
        return max(0.0, min(self._due.values()) - time.monotonic())

    def _next_turn(self, sweep: Sweep) -> float:
        """Return the next multiple of its interval: sweeps that are due together share one look at what is in use."""
        return self._began + ((time.monotonic() - self._began) // sweep.interval + 1) * sweep.interval

    def _unused(self) -> set[str]:
        """Return what the project has none of; nothing where that cannot be told, and each sweep says what is wrong."""
        try:
            return {what for what, is_used in sql.IN_USE.row()._asdict().items() if not is_used}
        except DatabaseError as error:
            if self.is_loss(error):
                raise
            return set()

    def _sweep(self, sweep: Sweep, *, is_needed: bool) -> bool:
        """Run one and return whether there is more to do."""
        try:
            count = retrying(sweep.function) if is_needed else 0
        except Exception as error:
            if self.is_loss(error):
                raise
            signals.sweep_failed.send_robust(sender=type(self), name=sweep.name, exception=error)
            return False
        signals.sweep_done.send_robust(sender=type(self), name=sweep.name, count=count)
        return bool(sweep.batch) and count >= sweep.batch
