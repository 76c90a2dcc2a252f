"""Give a rate-limited job a new start time if it missed the first one while waiting for a thread."""

from __future__ import annotations

import time

from django_pgbus.jobs import constraints
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.execution.reporting import report_error


def replace_missed_token(delivery: Delivery) -> None:
    """
    If the job has missed its start time, get a new one from the rate limit and sleep until then (under half a second).

    Requeueing would not help on a worker whose threads are always busy, because the job would be late again. If the
    rate limit allows no start that soon, the job keeps its missed start time and the executor requeues it.
    """
    if delivery.start is None:
        return
    if (now := time.monotonic()) <= delivery.start.latest:
        if now < delivery.start.earliest:  # This happens only if the timer thread could not be started.
            time.sleep(delivery.start.earliest - now)
        return
    bound = constraints.readable(delivery.constraints).rate
    try:
        window = lifecycle.replace_token(delivery, bound) if bound is not None else None
    except Exception as error:
        report_error("replacement of a rate limit's token", error)
        return
    if window is not None:
        delivery.start = window
        time.sleep(max(0.0, window.earliest - time.monotonic()))
