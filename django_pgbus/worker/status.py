"""
Say what a worker process is doing, and what is wrong with it.

Each heartbeat sends the status to two readers:

- The worker's row in the database, which `pgbus status` and the admin show. It names one shortage, such as of connections.
- The supervisor, which answers `/ready`. It gets all troubles: the reasons why the process is not ready.

The main thread also reads the status, to decide when and how the process exits.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Literal

from django_pgbus.runtime.execution.shortages import Shortage
from django_pgbus.runtime.execution.stop_signal import StopSignal

if TYPE_CHECKING:
    from django_pgbus.brokers.inbox.loop import InboxLoop
    from django_pgbus.storage.queues.leases import HeldDeliveries
    from django_pgbus.streams.consuming.loop import StreamLoop
    from django_pgbus.worker.background_threads import BackgroundThreads
    from django_pgbus.worker.broken_modules import BrokenModules
    from django_pgbus.worker.config import ProcessPlan
    from django_pgbus.worker.descriptor_health import DescriptorHealth
    from django_pgbus.worker.loops.completer import Completer
    from django_pgbus.worker.loops.dispatcher import Dispatcher
    from django_pgbus.worker.loops.listener import ListenLoop
    from django_pgbus.worker.pools.child_group import ChildGroup
    from django_pgbus.worker.pools.queue_group import QueueGroup
    from django_pgbus.worker.pools.throttle import Throttle


class ProcessStatus:
    """Collects the status from the parts of the process. Any thread may read it."""

    def __init__(
        self,
        *,
        plan: ProcessPlan,
        held: HeldDeliveries,
        groups: Sequence[QueueGroup],
        child_groups: Sequence[ChildGroup],
        completer: Completer,
        stream_loop: StreamLoop,
        inbox_loop: InboxLoop,
        listener: ListenLoop,
        dispatcher: Dispatcher,
        throttle: Throttle,
        threads: BackgroundThreads,
        descriptors: DescriptorHealth,
        broken_modules: BrokenModules,
    ) -> None:
        # The shutdown sets "draining" when it begins, and "stopping" before it stops the loops.
        self.state: Literal["running", "draining", "stopping"] = "running"
        self.work_stored_at = 0.0  # by the monotonic clock; 0 until the first outcome, of a job, a stream or an inbox

        self._plan = plan
        self._held = held
        self._groups = groups
        self._child_groups = child_groups
        self._completer = completer
        self._stream_loop = stream_loop
        self._inbox_loop = inbox_loop
        self._listener = listener
        self._dispatcher = dispatcher
        self._throttle = throttle
        self._threads = threads
        self._descriptors = descriptors
        self._broken_modules = broken_modules

    def is_busy(self) -> bool:
        """Return whether the process holds a claimed job, or any of its consumer groups has work in progress."""
        return bool(self._held) or bool(self._stream_loop.busy_group_count)

    def has_had_work(self) -> bool:
        """Return whether the process has finished or begun any work. If not, a replacement would meet the same problems."""
        return self.work_stored_at > 0 or self.is_busy()

    def has_burst_failed(self) -> bool:
        """Return whether any work has failed, or was left undone because a module, a thread or a child is broken."""
        return bool(
            self._count_failures()
            or self._broken_modules.postponed_job_count
            or self._threads.troubles
            or self._cannot_start_children()
        )

    def for_worker_row(self) -> dict[str, Any]:
        """Return the changing columns of the worker's row. A shortage takes the place of the state "running"."""
        if StopSignal.received:
            # The platform may kill the process during the grace period. If the row says "stopping" by then, its jobs are
            # requeued without using an attempt.
            return self._common_fields() | {"state": "stopping"}

        if self.state == "running" and (shortage := self._shortage()):
            return self._common_fields() | {"state": shortage.value}
        return self._common_fields()

    def for_supervisor(self, *, has_database: bool) -> dict[str, Any]:
        """Return the content of a "state" report. Without `has_database`, `/ready` fails with "database away"."""
        return {
            **self._common_fields(),
            "done": self._completer.done,
            # A burst's exit code depends on this number, so it then includes the failures of streams and inboxes.
            "failed": self._count_failures() if self._plan.burst else self._completer.failed,
            "database": has_database,
            "troubles": self._troubles(),
        }

    def _common_fields(self) -> dict[str, Any]:
        return {
            "running": sum(group.running for group in self._groups),
            "superseded": self._completer.superseded,
            "state": self.state,
            "listening": self._listener.is_receiving,
        }

    def _count_failures(self) -> int:
        return self._completer.failed + self._stream_loop.failed + self._inbox_loop.failed

    def _shortage(self) -> Shortage | None:
        """Return what the jobs lack, or None. The worker's row has room for one shortage, so the first one wins."""
        if shortage := self._throttle.shortage:
            return shortage
        if self._descriptors.are_scarce:
            return Shortage.NO_DESCRIPTORS
        if self._cannot_start_children():
            return Shortage.NO_CHILDREN
        if self._threads.was_start_refused:
            return Shortage.NO_THREADS

        # Work has finished, but the write that stores it keeps failing, either in the completer or in the run itself.
        if self._completer.delayed.is_lasting or self._throttle.has_delayed_writes:
            return Shortage.DELAYED_WRITES

        # Say a task has gained a limit or a uniqueness key, and applying it to a job has failed. That job is snoozed, and
        # the problem stays visible until its next try has had time to fail too.
        if time.monotonic() < self._completer.rules_not_stored_until:
            return Shortage.NEW_RULES
        if self._dispatcher.is_stalled(self._plan.lease):
            return Shortage.STALLED_SWEEP
        return None

    def _troubles(self) -> list[str]:
        return [
            *self._threads.troubles_of_loops(),
            *self._broken_modules.troubles(),
            *self._threads.troubles,
            *self._descriptors.troubles(),
            *self._troubles_of_process_pool(),
        ]

    def _troubles_of_process_pool(self) -> list[str]:
        if self._cannot_start_children():
            return ["a child of the process pool could not start"]
        if any(group.children.is_stalled for group in self._child_groups):
            return ["the children of the process pool are still starting"]
        return []

    def _cannot_start_children(self) -> bool:
        """Return whether, in any queue group, the latest job for the process pool has found no child that could start."""
        return any(group.cannot_start for group in self._child_groups)
