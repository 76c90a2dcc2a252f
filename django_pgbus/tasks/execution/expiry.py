"""
Decide whether a claimed job has expired, and end it if so.

A job is checked before each run, and when a retry or a snooze would delay it past its deadline. A run is never interrupted.
"""

from __future__ import annotations

import json
import time
from typing import Any

from django_pgbus import signals
from django_pgbus.exceptions import JobExpired
from django_pgbus.tasks.execution.failures import FailureDescription, path_of, while_handling
from django_pgbus.tasks.execution.reporting import send_safely
from django_pgbus.tasks.execution.runnable import Call
from django_pgbus.tasks.job_options import options_in
from django_pgbus.tasks.outcomes import EXPIRED, DeadLettered


def expires_within(call: Call, delay: float) -> bool:
    """Return whether the job's deadline has passed, or will have passed in `delay` seconds."""
    left = seconds_left(call)
    return left is not None and delay >= left


def seconds_left(call: Call) -> float | None:
    """Return the seconds until the job's deadline, zero or less if it has passed, or None if the job has none."""
    delivery = call.delivery
    deadline = options_in(delivery.payload).deadline(delivery.enqueued_at)
    if deadline is None:
        return None
    if delivery.too_late:
        return 0.0
    # `claimed_at` comes from the database's clock. This machine's clock only measures the time since the claim. The
    # heartbeat writes `claim_sent_at` before `confirmed_at` when it renews the lease, so read them in the opposite
    # order.
    elapsed = time.monotonic() - min(call.began, delivery.confirmed_at, delivery.claim_sent_at)
    return deadline - (delivery.claimed_at / 1e6 + elapsed)


def expire(
    sender: type, call: Call, failure: FailureDescription | None = None, entry: dict[str, Any] | None = None
) -> DeadLettered:
    """
    Send the signals for an expired job, and return the outcome that archives it.

    `failure` and its stored `entry` describe an attempt that has just failed. Without them, no attempt is counted.
    """
    ended, expired = time.monotonic(), JobExpired()
    traceback, exc_info = ("", None) if failure is None else (failure.traceback, failure.exc_info)
    send_safely(
        signals.job_expired.send_robust, sender=sender, delivery=call.delivery, traceback=traceback, exc_info=exc_info
    )
    if (
        call.delivery.started and (runnable := call.runnable) is not None
    ):  # `task_started` was sent, so send `task_finished`.
        runnable.remember(call, path_of(expired), str(expired))
        while_handling(expired, lambda: send_safely(runnable.send_final_failure, call))
    return DeadLettered(
        delivery=call.delivery,
        reason=EXPIRED,
        error=None if entry is None else json.dumps(entry),
        ran_for=ended - call.began,
        ended=ended,
        not_run=entry is None,
    )
