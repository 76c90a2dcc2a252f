"""
The queue group with a count of 1 in a process that has a process pool. It has no sibling.

Such a group promises to run its sync jobs one at a time and in order, which two siblings could not do. So its one thread
takes the jobs of both pools: it runs a job itself, or waits for the child that does.

When the group claims ahead, the claim ends before the first job that needs a free child, so the group neither overtakes
that job nor has to requeue it.
"""

from __future__ import annotations

import contextlib

from django_pgbus.runtime.execution.runnable import load
from django_pgbus.storage.queues.claimer import Pool
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.worker.pools.child_group import ChildGroup


class SerialGroup(ChildGroup):
    """Runs its sync jobs in the order of their claims, whichever pool they need."""

    has_children = False  # Only some of this group's jobs run in children.

    @property
    def pool(self) -> Pool:
        """This group claims the jobs of both pools, so that they keep their order."""
        return Pool.EITHER

    def close_idle_connections(self) -> None:
        """End the child if it is idle, and wake the thread if it is idle, so that it closes its own connections."""
        super().close_idle_connections()
        self.threads.wake_idle()

    def _pass_to_other_pool(self, delivery: Delivery) -> bool:
        """
        Note whether the job's task needs the child. Always return False, because there is no sibling to pass it to.

        `execute()` sends the jobs of `pool_choice.own_tasks` to the child, and runs the others in this thread.
        """
        with contextlib.suppress(BaseException):  # `Executor.prepare` meets the same error, and fails the job with it.
            if self.pool_choice.needs_child(load(delivery)):
                self.pool_choice.own_tasks.add(delivery.task)
        return False
