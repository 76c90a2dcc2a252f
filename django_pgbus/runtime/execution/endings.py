"""
Send the signals that report each ending. `concluding.py` decides whether and when these functions are called.

`error` is the original exception, and `failure` describes it for the log, with the job's sensitive values masked. `sender`
is the class of the executor or the completer, or None if neither has noticed the ending.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.exceptions import JobExpired, WorkerLost
from django_pgbus.runtime.execution.failures import FailureDescription, describe, path_of, while_handling
from django_pgbus.runtime.execution.reporting import asend_safely, reported_once
from django_pgbus.runtime.execution.runnable import Invocation
from django_pgbus.signals import send_safely
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks.results import history

# The job that is being reported, if it has logged its own failure. The signals have no argument to tell the log that.
_already_logged_job: Final[ContextVar[Delivery | None]] = ContextVar("pgbus_already_logged", default=None)


def succeeded(invocation: Invocation, value: Any) -> None:
    """Tasks and handlers have different signals for a success, so the runnable sends them."""
    assert invocation.runnable is not None
    send_safely(invocation.runnable.send_succeeded, invocation, value)


async def asucceeded(invocation: Invocation, value: Any) -> None:
    """Unlike `succeeded()`, this does not block the event loop."""
    assert invocation.runnable is not None
    await asend_safely(invocation.runnable.asend_succeeded(invocation, value))


def snoozed(sender: type, delivery: Delivery, seconds: float) -> None:
    """Report that the job continues later, without using an attempt."""
    send_safely(signals.task_snoozed.send_robust, sender=sender, delivery=delivery, delay=seconds)


def timed_out(sender: type | None, delivery: Delivery, *, hard: bool) -> None:
    """Report a timeout, which is `hard` if the job's process was killed. The failed attempt is reported separately."""
    send_safely(signals.task_timed_out.send_robust, sender=sender, delivery=delivery, hard=hard)


def failed(
    sender: type | None,
    invocation: Invocation,
    error: BaseException,
    failure: FailureDescription,
    delay: float | None,
    reason: str,
) -> None:
    """
    Report a failed attempt, which is retried after `delay` seconds.

    If `delay` is None, the job becomes a dead letter for this `reason`. That is logged, mailed and sent to Sentry once.
    """
    # Django logs sys.exc_info(), both for a failed task and for a receiver that raises. Make that the masked exception.
    while_handling(failure.exc_info, partial(_send_failed, sender, invocation, error, failure, delay, reason))


def _send_failed(
    sender: type | None,
    invocation: Invocation,
    error: BaseException,
    failure: FailureDescription,
    delay: float | None,
    reason: str,
) -> None:
    delivery = invocation.delivery
    with _noting_if_logged(delivery, is_failure_logged=invocation.is_failure_logged):
        if delay is not None:
            _send_attempt_failed(sender, invocation, error, failure, delay)
            return

        # If the run has logged the failure itself, the worker adds neither a mail nor a Sentry event.
        error_to_report = None if invocation.is_failure_logged else failure.exc_info
        with reported_once(error_to_report, _sentry_details(delivery)):
            _send_attempt_failed(sender, invocation, error, failure, delay=None)

            # Django logs a task's traceback when it gets `task_finished`, and the line for `event_failed` has a handler's.
            # The line for the dead letter need not repeat either.
            logged_by_django = False
            if invocation.runnable is not None:
                logged_by_django = bool(send_safely(invocation.runnable.send_final_failure, invocation))

            _send_dead_lettered(
                sender,
                delivery,
                reason,
                failure.traceback,
                exception=error,
                error_for_log=failure.exc_info,
                is_traceback_logged=logged_by_django or delivery.topic is not None,
            )


def expired(sender: type | None, invocation: Invocation, failure: FailureDescription | None) -> None:
    """Report that the job has missed its deadline. `failure` describes the attempt that has just failed, if any."""
    with _noting_if_logged(invocation.delivery, is_failure_logged=invocation.is_failure_logged):
        send_safely(
            signals.job_expired.send_robust,
            sender=sender,
            delivery=invocation.delivery,
            traceback=failure.traceback if failure else "",
            exc_info=failure.exc_info if failure else None,
        )

    # Say the job has run, and its retry or snooze would end after the deadline. Django's `task_started` was sent, so
    # `task_finished` must follow, with JobExpired as the error.
    runnable = invocation.runnable
    if invocation.has_reached_function and runnable is not None:
        error = JobExpired()
        runnable.record_failure(invocation, path_of(error), str(error))
        # Django's receiver logs sys.exc_info(), so send the signal as if that error were being handled.
        while_handling(error, lambda: send_safely(runnable.send_final_failure, invocation))


def found_exhausted(sender: type, delivery: Delivery, lost_invocation: Invocation, error: WorkerLost) -> None:
    """
    Report the dead letter of a job that had no attempt left when it was claimed.

    Say a worker crashed during the job's last attempt. Nobody has reported that, so the next worker does. `delivery` is
    its own claim, which runs nothing, and `lost_invocation` describes the last attempt.
    """
    failure = FailureDescription(path_of(error), _last_traceback(delivery), error)
    with reported_once(error, _sentry_details(delivery)):
        _send_attempt_failed(sender, lost_invocation, error, failure, delay=None)
        if lost_invocation.runnable is not None:  # Django's receiver of `task_finished` logs sys.exc_info().
            while_handling(error, partial(send_safely, lost_invocation.runnable.send_final_failure, lost_invocation))
        _send_dead_lettered(sender, delivery, "exhausted", failure.traceback)


def dead_lettered_outside_run(
    delivery: Delivery, error: BaseException, reason: str, *, is_failure_logged: bool = False
) -> None:
    """
    Report a dead letter without using its task, which may be what has made the normal handling fail.

    `error` is logged as it is, so the caller must pass one whose text does not reveal the job's arguments.
    """
    with (
        _noting_if_logged(delivery, is_failure_logged=is_failure_logged),
        reported_once(error, _sentry_details(delivery)),
    ):
        _send_dead_lettered(None, delivery, reason, describe(error).traceback, exception=error, error_for_log=error)


def discarded(sender: type | None, delivery: Delivery) -> None:
    """Report that a claimed job was archived because it was cancelled."""
    signals.task_discarded.send_robust(sender=sender, delivery=delivery)


def superseded(sender: type, delivery: Delivery) -> None:
    """Report that the run's outcome was not stored, because the job had lost its lease."""
    signals.task_superseded.send_robust(sender=sender, delivery=delivery)


def is_already_logged(delivery: Delivery) -> bool:
    """Tell the receivers in `runtime/log/engine.py` whether the run that is being reported has logged its own failure."""
    return _already_logged_job.get() is delivery


@contextlib.contextmanager
def _noting_if_logged(delivery: Delivery, *, is_failure_logged: bool) -> Iterator[None]:
    reset_token = _already_logged_job.set(delivery if is_failure_logged else None)
    try:
        yield
    finally:
        _already_logged_job.reset(reset_token)


def _send_attempt_failed(
    sender: type | None, invocation: Invocation, error: BaseException, failure: FailureDescription, delay: float | None
) -> None:
    """A task's final failure sends nothing here, because Django's `task_finished` reports it."""
    arguments = {
        "delivery": invocation.delivery,
        "exception": error,
        "delay": delay,
        "traceback": failure.traceback,
        "exc_info": failure.exc_info,
    }
    if invocation.delivery.topic is not None:
        send_safely(signals.event_failed.send_robust, sender=sender, **arguments)
    elif delay is not None:
        send_safely(signals.attempt_failed.send_robust, sender=sender, **arguments)


def _send_dead_lettered(
    sender: type | None,
    delivery: Delivery,
    reason: str,
    traceback: str,
    *,
    exception: BaseException | None = None,
    error_for_log: BaseException | None = None,
    is_traceback_logged: bool = False,
) -> None:
    send_safely(
        signals.task_dead_lettered.send_robust,
        sender=sender,
        delivery=delivery,
        exception=exception,
        reason=reason,
        traceback=traceback,
        exc_info=error_for_log,
        logged=is_traceback_logged,
    )


def _sentry_details(delivery: Delivery) -> dict[str, Any]:
    return {"task": delivery.task, "id": delivery.id, "queue": delivery.queue, "attempt": delivery.attempts}


def _last_traceback(delivery: Delivery) -> str:
    errors = history(delivery.errors).errors
    if not errors:
        return ""
    last_error = errors[-1]
    return f"{last_error.exception_class_path}: {last_error.traceback}"
