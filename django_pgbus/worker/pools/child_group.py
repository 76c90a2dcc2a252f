"""
The queue group that runs jobs in the process pool. Its sibling serves the same queues with threads and coroutines.

It prefetches into the buffer that every group has, but only for the tasks that it has run lately and that may run again.
Any other job stays in its queue until a child is free, and so do the jobs behind it.
"""

from __future__ import annotations

import time
from functools import partial
from typing import Final

from django_pgbus.exceptions import TaskTimeout, WorkerLost
from django_pgbus.execution import sampling, scope
from django_pgbus.execution.executor import JobRun, Outcome, Requeued
from django_pgbus.execution.outcomes import outcome_if_skipped
from django_pgbus.execution.runnable import Runnable, known
from django_pgbus.execution.stop_signal import Grace
from django_pgbus.queues.claimer import Children, Claimed
from django_pgbus.queues.message import Delivery
from django_pgbus.worker.pools.processes import NotStarted, ProcessPool
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.pools.template import Starter

MAX_PREFETCH_TASKS: Final = 50  # Each claim sends their names.


class ChildGroup(QueueGroup):
    """Each of this group's threads waits for one child."""

    has_children = True
    cannot_start = False  # The latest job has found no child that could start.
    _prefetch_tasks: tuple[str, ...] = ()  # If two threads add a task at once, the next run adds the lost one.
    _prefetches = False  # The latest claim that met any job has met only those of `_prefetch_tasks`.

    def attach(self, sibling: QueueGroup | None, starter: Starter) -> None:
        """Complete the group. Call this before it gets a job."""
        if sibling is not None:
            self.sibling, sibling.sibling = sibling, self
        self._starter = starter
        self.children = ProcessPool(starter)

    def put(self, deliveries: list[Delivery], *, wake_each: bool = False) -> None:
        """Pass each job to a thread of its own."""
        super().put(deliveries, wake_each=True)

    def offer_children(self, reserved: int) -> Children:
        """Describe this group's children for a claim. It has yet to get `reserved` claimed jobs."""
        buffered = self.threads.buffered
        return Children(
            free=self.spec.threads - self.threads.busy - buffered - reserved,
            free_and_up=self.children.ready - buffered,
            prefetch_tasks=self._prefetch_tasks if self.buffer_size() else (),
        )

    def after_claim(self, claimed: Claimed) -> None:
        """Stop prefetching among jobs that need a free child, because such claims would return nothing."""
        if claimed.ran_out_of_children:
            self._prefetches = False
        elif claimed.deliveries:
            self._prefetches = all(job.task in self._prefetch_tasks for job in claimed.deliveries)

    def close_idle_connections(self) -> None:
        """End the idle children, whose connections may be persistent."""
        self.children.stop_idle()

    def buffer_size(self) -> int:
        """Return how many claimed jobs may wait for a child."""
        # A single child keeps the order of its jobs. A claim of rate-limited jobs cannot tell which of them may run again.
        if not self._prefetches or self.spec.threads == 1 or self.is_pacing:
            return 0
        # Children go on working during a claim, so topping up the buffer would take one small claim after another.
        size = super().buffer_size()
        return size if self.threads.buffered * 2 <= size else 0

    def execute(self, delivery: Delivery) -> None:
        """Run a job in a child, and report the outcome."""
        if delivery.task not in self._own_tasks or delivery.not_picked_up is not None:
            return super().execute(delivery)  # The executor ends the job without calling its function.
        began = time.monotonic()
        try:
            runnable = known(delivery)
            assert runnable is not None
            if not runnable.policy.at_most_once and delivery.task not in self._prefetch_tasks:
                self._prefetch_tasks = (delivery.task, *self._prefetch_tasks)[:MAX_PREFETCH_TASKS]
            outcome = outcome_if_skipped(delivery) or self._run_in_child(delivery, runnable)
        except BaseException as error:
            outcome = self._executor.outcome_after_internal_error(JobRun.unprepared(self._executor, delivery), error)
        return self._ended(outcome, busy_for=time.monotonic() - began)  # including the wait for a child to start

    def _run_in_child(self, delivery: Delivery, runnable: Runnable) -> Outcome:
        if delivery.draining:  # The children are exiting, so each job of the buffer would start a new one.
            return Requeued(delivery=delivery, ran_for=0.0)
        try:
            sampling.in_children.add(delivery)
            ended = self.children.run(delivery, runnable.policy, partial(self._begin, delivery, runnable))
        except NotStarted as error:
            self._undo_begin(delivery)
            if not self._starter.is_lost:
                self.cannot_start = True
                return self._back_off(JobRun.unprepared(self._executor, delivery), "start of a child", error)
            self._backoff_until = float("inf")  # This process is about to be replaced.
            ended = None
        finally:
            sampling.in_children.discard(delivery)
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
