"""
End a run between two steps of a workflow.

The workflow functions raise an exception and also save it in `Delivery.halt`. The executor takes the outcome from there,
so it does not matter whether the job's code catches, replaces or groups the exception.
"""

from __future__ import annotations

import time

from django_pgbus import signals
from django_pgbus.tasks.execution import expiry
from django_pgbus.tasks.execution.reporting import send_safely
from django_pgbus.tasks.execution.runnable import Call
from django_pgbus.tasks.outcomes import AwaitedStep, DeadLettered, Rescheduled


class Suspension(BaseException):
    """Ends the run of a workflow, which continues in a later run. `except Exception` does not catch it."""


class StepPending(Suspension):
    """The workflow waits at a step, for at most `seconds`."""

    def __init__(self, seconds: float, wait: AwaitedStep) -> None:
        super().__init__(f"The workflow waits at step {wait.step!r}.")
        self.seconds = seconds
        self.wait = wait


class WorkerStopping(Suspension):
    """The worker is stopping, so the workflow is requeued before its next step."""


def snoozed(sender: type, call: Call, seconds: float, wait: AwaitedStep | None = None) -> Rescheduled | DeadLettered:
    """Return the outcome of a run that asked to continue after `seconds`, and send its signal."""
    if (left := expiry.seconds_left(call)) is not None and seconds >= left:
        if left <= 0 or wait is None or wait.key is None:
            return expiry.expire(sender, call)
        seconds = left  # A message may wake the job in time. Otherwise the job expires at its deadline.
    ended = time.monotonic()
    send_safely(signals.task_snoozed.send_robust, sender=sender, delivery=call.delivery, delay=seconds)
    return Rescheduled(
        delivery=call.delivery,
        delay=seconds,
        reason="snoozed",
        error=None,
        ran_for=ended - call.began,
        ended=ended,
        wait=wait,
    )
