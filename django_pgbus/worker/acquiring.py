"""Acquire what claimed jobs need before they can start, so that an error in one job does not affect the others."""

from __future__ import annotations

from collections.abc import Callable

from django_pgbus.postgres.retrying import is_conflict
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.outcomes import PickedUp


def try_acquire(deliveries: list[Delivery], is_loss: Callable[[Exception], bool]) -> PickedUp:
    """
    Acquire the concurrency slots, uniqueness keys and idempotency records of all jobs at once, or one by one on error.

    A job that causes an error is marked so that `Executor.prepare` does not run it. The other jobs are unaffected.
    """
    try:
        return lifecycle.pick_up(deliveries)
    except Exception as error:
        if is_loss(error) or is_conflict(error):
            raise
        if len(deliveries) == 1:
            deliveries[0].not_picked_up = error
            return PickedUp(taken=deliveries)
    picked = PickedUp()
    for delivery in deliveries:
        picked.add(try_acquire([delivery], is_loss))
    return picked
