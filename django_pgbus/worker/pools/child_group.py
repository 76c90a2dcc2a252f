"""The queue group that runs jobs in the process pool. Its sibling serves the same queues with threads and coroutines."""

from __future__ import annotations

import time
from functools import partial

from django_pgbus.exceptions import TaskTimeout, WorkerLost
from django_pgbus.execution import scope
from django_pgbus.execution.executor import JobRun, Outcome, Requeued
from django_pgbus.execution.outcomes import outcome_if_skipped
from django_pgbus.execution.runnable import Runnable, known
from django_pgbus.execution.stop_signal import Grace
from django_pgbus.queues.message import Delivery
from django_pgbus.worker.pools.processes import NotStarted, ProcessPool
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.pools.template import Starter


class ChildGroup(QueueGroup):
    """Each of this group's threads waits for one child. It claims a job only for a free child."""

    has_children = True
    cannot_start = False  # The latest job has found no child that could start.

    def attach(self, sibling: QueueGroup | None, starter: Starter) -> None:
        """Complete the group. Call this before it gets a job."""
        if sibling is not None:
            self.sibling, sibling.sibling = sibling, self
        self._starter = starter
        self.children = ProcessPool(starter)

    def put(self, deliveries: list[Delivery], *, wake_each: bool = False) -> None:
        """Pass each job to a thread of its own."""
        super().put(deliveries, wake_each=True)

    @property
    def ready_children(self) -> int:
        """Return how many more jobs could start without waiting for a child to start."""
        return self.children.ready - self.threads.buffered

    def close_idle_connections(self) -> None:
        """End the idle children, whose connections may be persistent."""
        self.children.stop_idle()

    def _buffer_size(self) -> int:
        return 0

    def execute(self, delivery: Delivery) -> None:
        """Run a job in a child, and report the outcome."""
        if delivery.task not in self._own_tasks or delivery.not_picked_up is not None:
            return super().execute(delivery)  # The executor ends the job without calling its function.
        try:
            runnable = known(delivery)
            assert runnable is not None
            outcome = outcome_if_skipped(delivery) or self._run_in_child(delivery, runnable)
        except BaseException as error:
            outcome = self._executor.outcome_after_internal_error(JobRun.unprepared(self._executor, delivery), error)
        return self._ended(outcome)

    def _run_in_child(self, delivery: Delivery, runnable: Runnable) -> Outcome:
        try:
            ended = self.children.run(delivery, runnable.policy, partial(self._begin, delivery, runnable))
        except NotStarted as error:
            self._undo_begin(delivery)
            if not self._starter.is_lost:
                self.cannot_start = True
                return self._back_off(JobRun.unprepared(self._executor, delivery), "start of a child", error)
            self._backoff_until = float("inf")  # This process is about to be replaced.
            ended = None
        if ended is None:  # An idle child may have died before it read the job.
            self._undo_begin(delivery)
        if isinstance(ended, WorkerLost | TaskTimeout):
            return scope.fresh_context().run(self._executor.outcome_after_child_ended, delivery, ended)
        return ended or outcome_if_skipped(delivery) or Requeued(delivery=delivery, ran_for=0.0)

    def _begin(self, delivery: Delivery, runnable: Runnable) -> None:
        self.cannot_start = False
        delivery.started, delivery.started_at = True, time.monotonic()
        delivery.at_most_once = runnable.policy.at_most_once
        if runnable.policy.outlasts_grace:
            Grace.of(delivery).is_extended = True
        self._on_started(delivery)

    def _undo_begin(self, delivery: Delivery) -> None:
        delivery.started = False
        delivery.at_most_once = False
        Grace.of(delivery).is_extended = False
