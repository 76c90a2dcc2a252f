"""Report to the supervisor which jobs this process holds. `reports.py` describes the messages."""

from __future__ import annotations

import time
from collections.abc import Iterable
from itertools import groupby
from operator import attrgetter
from typing import Any, Final

from django_pgbus.queues.heartbeat import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.execution.runnable import known
from django_pgbus.worker.ipc.reports import ClaimReport, Reports
from django_pgbus.worker.loops.base import Loop

# The interval between reports of started jobs. It can be long, because the supervisor reads the running jobs from the
# scoreboard. The reports cover a job that has ended without a stored outcome, and an incomplete scoreboard.
COLLECT_SECONDS: Final = 0.5


class Reporter(Loop):
    """
    Tells the supervisor which jobs were claimed, started and ended.

    Claimed and ended jobs are reported at once. Started jobs are reported within `COLLECT_SECONDS`, unless their
    outcomes are stored by then.
    """

    part = "reporter"

    def __init__(self, reports: Reports | None, held: HeldDeliveries) -> None:
        super().__init__()
        self._reports = reports
        self._held = held
        self._has_new_starts = False
        self._collecting = False

    def claimed(self, deliveries: Iterable[Delivery]) -> None:
        """Report claimed jobs. Call this before any of them starts."""
        claims: ClaimReport = {}
        for claimed_at, together in groupby(deliveries, attrgetter("claimed_at")):
            claims.setdefault(claimed_at, []).extend(
                [
                    (d.id, d.delivery, d.level.suspect, None if d.constraints is None else _constraint(d))
                    for d in together
                ]
            )
        self._send("claimed", claims)

    def started(self, delivery: Delivery) -> None:
        """Report that a job starts. If it was running during an earlier crash, report it at once, as it may crash again."""
        if self._reports is None:
            return
        if delivery.level.suspect:
            self._send("started", [delivery.id])
            return
        self._has_new_starts = True
        if not self._collecting:
            self._collecting = True
            self.wake()

    def ended(self, deliveries: Iterable[Delivery]) -> None:
        """Report that this process no longer holds these jobs, because their outcomes were stored or they were requeued."""
        self._send("ended", [d.id for d in deliveries])

    def timed_out(self, delivery: object) -> None:
        """Report the job or stream handler whose hard timeout is ending this process."""
        if not isinstance(delivery, Delivery):
            self._send("handler_timed_out", True)
            return
        runnable = known(delivery)
        ran_for = time.monotonic() - delivery.started_at
        max_attempts = runnable.policy.max_attempts if runnable else None
        self._send("timed_out", (delivery.id, max_attempts, ran_for, delivery.claimed_at))

    def state(self, **state: Any) -> None:
        """Report this process's status and counters."""
        self._send("state", state)

    def declared(self) -> None:
        """Tell the supervisor that the event subscriptions are stored, so that a replacement process can skip that."""
        self._send("declared", True)

    def leaving(self, code: int) -> None:
        """Report that this process is about to exit deliberately with this code."""
        self._send("leaving", code)

    def step(self) -> float:
        """Tell the supervisor which held jobs have started, if any has started since the last call."""
        if not self._has_new_starts:
            self._collecting = False
            return 0.0 if self._has_new_starts else 3600.0  # A job that started just now has not woken this thread.
        self._has_new_starts = False
        self._send("started", [d.id for d in self._held.all() if d.started])
        return COLLECT_SECONDS

    def _send(self, kind: str, content: Any) -> None:
        if self._reports is not None and (content or kind in {"state", "leaving"}):
            self._reports.send((kind, content))


def _constraint(delivery: Delivery) -> str:
    return "slot" if delivery.event is None else "event"
