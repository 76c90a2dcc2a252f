"""
Renew the leases of a worker process whose heartbeat thread cannot run because a C call holds the GIL.

When a heartbeat is late, the supervisor sends the process a signal. Python handles it in two steps: a C handler writes
a byte at once (the echo), and a Python handler runs when the GIL is free (the answer).

- No echo: the process is frozen, and loses its leases.
- Echo and answer: Python runs, so the heartbeat cannot reach the database. The process loses its leases.
- An echo without an answer: the process is busy, and the supervisor renews its leases.
"""

from __future__ import annotations

import threading
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import ClassVar, Final

from django_pgbus.plugins.loops import ConnectedLoop
from django_pgbus.postgres.own_connection import PIN_PLANS, STATEMENT_TIMEOUT
from django_pgbus.queues import leases
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.streams.consuming import leases as range_leases
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.shared_memory import Vitals
from django_pgbus.worker.supervisor.reported_state import HeldJob
from django_pgbus.worker.supervisor.worker_process import SupervisedProcess

LATE_AFTER_INTERVALS: Final = 1.25  # A heartbeat counts as late after this many heartbeat intervals.
MIN_PROBE_SECONDS: Final = 0.1


@dataclass(frozen=True, slots=True, kw_only=True)
class Renewal:
    """A request to renew the leases of a busy worker process. `asked_at` is when the process was found to be busy."""

    worker: uuid.UUID
    jobs: list[HeldJob]
    ranges: list[range_leases.LeaseId]
    vitals: Vitals
    asked_at: float


class Prober:
    """
    Finds out why a worker process's heartbeat is late.

    If a C call holds the GIL, the process cannot renew its leases, so this asks `LeaseRenewer` to renew them.
    """

    def __init__(self, supervised: SupervisedProcess, beat: float, renew: Callable[[Renewal], None]) -> None:
        self._supervised = supervised
        self._beat = beat
        self._renew = renew
        self._probe_seconds = max(MIN_PROBE_SECONDS, beat / 20)
        self._probed_at: float | None = None
        self._next = 0.0

    def check(self, now: float) -> float:
        """Signal the process if its heartbeat is late, or evaluate its response. Return the time of the next check."""
        supervised = self._supervised
        if now < (late_at := supervised.heartbeat_at + LATE_AFTER_INTERVALS * self._beat):
            self._probed_at = None
            return late_at
        if now < self._next:
            return self._next
        self._next = now + self._beat / 4
        if self._probed_at is None:
            if len(supervised.reported) or supervised.reported.ranges:
                self._probed_at, self._next = now, now + self._probe_seconds
                supervised.probe()
        elif not supervised.has_echoed():
            self._next = now + self._probe_seconds
        else:
            if supervised.vitals.answered_at < self._probed_at and not supervised.is_suspended:
                ranges = [held for group in supervised.reported.ranges.values() for held in group]
                self._renew(
                    Renewal(
                        worker=supervised.id,
                        jobs=supervised.held(),
                        ranges=ranges,
                        vitals=supervised.vitals,
                        asked_at=now,
                    )
                )
            self._probed_at = None
        return self._next


class LeaseRenewer(ConnectedLoop):
    """
    A supervisor thread that renews the leases of worker processes in which a C call holds the GIL.

    It keeps a database connection only while it has leases to renew.
    """

    part: ClassVar[str] = "supervisor"

    def __init__(self, plan: ProcessPlan) -> None:
        super().__init__(connect_timeout=3, tcp_user_timeout=int(plan.renewal_timeout * 1000))
        self._plan = plan
        self._waiting: dict[uuid.UUID, Renewal] = {}
        self._needed_until = 0.0
        self._thread: threading.Thread | None = None

    def submit(self, renewal: Renewal) -> None:
        """Queue a request to renew a worker's leases. A failure is not retried: the next check of that worker asks again."""
        self._waiting[renewal.worker] = renewal
        self._needed_until = renewal.asked_at + self._plan.beat
        if self._thread is None:
            self._thread = threading.Thread(target=self.run, name="pgbus-stand-in", daemon=True)
            self._thread.start()
        self.wake()

    def step(self) -> float:
        """Renew the leases as requested, or disconnect if there was no request during the last heartbeat interval."""
        if time.monotonic() < self._needed_until:
            return super().step()
        self.disconnect()
        return 3600.0

    def connected(self) -> None:
        """Apply the same session settings as the heartbeat thread."""
        PIN_PLANS.hold()
        STATEMENT_TIMEOUT.hold(milliseconds=str(int(self._plan.renewal_timeout * 1000)))

    def work(self) -> float:
        """Renew the leases of each worker process for which a request is pending."""
        for worker in list(self._waiting):
            renewal, sent = self._waiting.pop(worker), time.monotonic()
            # Skip a request that is older than one heartbeat interval. By now the worker process may be able to renew its
            # own leases.
            if sent < renewal.asked_at + self._plan.beat:
                renew(renewal, self._plan.lease)
                renewal.vitals.renewed(sent, time.monotonic(), self._plan.lease)
        return self._plan.beat


def renew(renewal: Renewal, lease: float) -> None:
    """
    Renew a worker process's leases on jobs, concurrency slots, events and stream entries.

    The worker process learns of lost leases and discard requests from its own next heartbeat.
    Locks: messages, semaphore_slots, processed_events, stream_leases, stream_exceptions (all with SKIP LOCKED).
    """
    held = leases.HeldDeliveries()
    held.add(_as_delivery(job) for job in renewal.jobs)
    leases.renew(held, lease)
    if renewal.ranges:
        range_leases.renew(renewal.ranges, lease)


def _as_delivery(job: HeldJob) -> Delivery:
    """Build a `Delivery` (a claimed job) with only the fields that are needed to renew its lease."""
    return Delivery(
        id=job.id,
        delivery=job.delivery,
        claimed_at=job.claimed_at or 0,
        started=job.started,
        constraints=None if job.constraint is None else "",
        event=uuid.UUID(int=0) if job.constraint == "event" else None,
        ended=job.started and job.running is False,
        position=0,
        level=Level("", 0),
        attempts=0,
        task="",
        backend="",
        payload="",
        errors=None,
        enqueued_at=datetime.now(UTC),
        confirmed_at=0.0,
    )
