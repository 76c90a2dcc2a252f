"""The state and lease operations shared by the code that claims stream entries and the code that stores their results."""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.streams.consuming import keys, leases
from django_pgbus.streams.consuming.leases import SPLIT_AFTER_CLAIMS, Range, StreamLease
from django_pgbus.streams.retry_entries import RetryEntry
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.loops.group_runner import GroupRunner, WorkItem

# Seconds between writes of each consumer group's progress: the position up to which all entries are handled.
PROGRESS_WRITE_SECONDS: Final = 1.0


@dataclass(slots=True, eq=False)
class StreamLoopState:
    """State that applies to all consumer groups of a process. Each `GroupRunner` holds the state of one group."""

    plan: ProcessPlan
    worker: uuid.UUID
    sender: type  # the sender of the stream signals
    on_progress: Callable[[], None]  # called after a handler's result was written or entries were enqueued as jobs
    idle: bool
    system: str = ""  # the identifier of the PostgreSQL cluster
    # Monotonic time of the next probe (the status query for all groups). 0 requests one in the next round.
    next_probe: float = 0.0
    next_progress_write: float = float("inf")
    failed: int = 0  # number of failed entries

    def schedule_progress_write(self, now: float) -> None:
        """Make sure that each consumer group's position in its stream is stored within `PROGRESS_WRITE_SECONDS`."""
        self.next_progress_write = min(self.next_progress_write, now + PROGRESS_WRITE_SECONDS)

    def start_lease(self, lease: StreamLease, sent: float) -> None:
        """Record that a lease began at `sent`, the monotonic time at which the claim was sent."""
        lease.confirmed_at, lease.lasts = sent, self.plan.lease

    def resume(self, runner: GroupRunner, found: Range, confirmed_at: float) -> None:
        """Pass previously claimed stream entries to the handler. If they keep crashing workers, retry them one by one."""
        self.start_lease(found, confirmed_at)
        known = keys.keys_of(runner.consumer, found.rows) if runner.consumer.key is not None else {}
        if found.reclaims >= SPLIT_AFTER_CLAIMS:
            held = {position: key for position, key in known.items() if key is not None}
            count = leases.split(found, held, "")
            signals.range_taken_apart.send_robust(sender=self.sender, **self.signal_args(runner, found), count=count)
            runner.on_range_split()
        else:
            runner.put(WorkItem(found, known))
        self.idle = False

    def release(self, runner: GroupRunner, lease: Range | RetryEntry, *, ended: bool) -> None:
        """Stop tracking a lease on stream entries. Send `range_lost` if it was lost before they were marked as done."""
        runner.drop(lease)
        if lease.recalled:
            self.next_probe = 0.0
        if not ended:
            signals.range_lost.send_robust(sender=self.sender, **self.signal_args(runner, lease))
        self.schedule_progress_write(time.monotonic())

    @staticmethod
    def signal_args(runner: GroupRunner, lease: StreamLease) -> dict[str, Any]:
        """Return the stream, group and positions of a lease, as arguments for the `range_*` signals."""
        low, high = lease.span
        return {"stream": runner.consumer.stream, "group": runner.consumer.group, "low": low, "high": high}
