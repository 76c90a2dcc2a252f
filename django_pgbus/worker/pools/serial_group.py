"""
The queue group with a count of 1 in a process that has a process pool. It has no sibling.

Its one thread takes the jobs of both pools in order. When it claims ahead, the claim ends before the first job that
needs a free child, so the group neither overtakes that job nor has to requeue it.
"""

from __future__ import annotations

import contextlib

from django_pgbus.execution.runnable import load
from django_pgbus.queues.claimer import Pool
from django_pgbus.queues.message import Delivery
from django_pgbus.worker.pools.child_group import ChildGroup


class SerialGroup(ChildGroup):
    """Its one thread either runs a job or waits for the child that does, so sync jobs run in the order of their claims."""

    has_children = False

    @property
    def pool(self) -> Pool:
        """Return the pool that this group claims for."""
        return Pool.EITHER

    def close_idle_connections(self) -> None:
        """End the child and close the thread's connections, if they are idle."""
        super().close_idle_connections()
        self.threads.wake_idle()

    def _pass_on(self, delivery: Delivery) -> bool:
        """Keep every job. `execute()` sends those of `_own_tasks` to the child, and runs the others in this thread."""
        with contextlib.suppress(BaseException):  # `Executor.prepare` meets the same error, and fails the job with it.
            if self._needs_child(load(delivery)):
                self._own_tasks.add(delivery.task)
        return False
