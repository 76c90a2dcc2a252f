"""Send the signals of a run. A receiver that raises or exits never changes the run's outcome."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

from asgiref.sync import sync_to_async

from django_pgbus import signals
from django_pgbus.tasks.execution import sentry
from django_pgbus.tasks.execution.failures import Described
from django_pgbus.tasks.execution.runnable import Call


def announce(part: str, error: BaseException) -> None:
    """Send `loop_failed`; if a receiver of that exits too, there is nobody left to tell."""
    with contextlib.suppress(BaseException):
        signals.loop_failed.send_robust(sender=None, part=part, exception=error)


def send_safely(say: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    """Call what sends a signal. Its receivers hear what a run has come to; one that exits does not change it."""
    try:
        return say(*args, **kwargs)
    except BaseException as left:  # send_robust() catches what is an Exception.
        announce(signals.RECEIVER, left)
        return None


async def asend_safely(saying: Awaitable[None]) -> None:
    """Await what sends a signal, as `send_safely` does; only being cancelled is no matter of the receivers."""
    try:
        await saying
    except asyncio.CancelledError:
        raise
    except BaseException as left:
        await sync_to_async(announce)(signals.RECEIVER, left)  # Who hears of it may use the database.


def report_failed_attempt(
    sender: type, call: Call, error: BaseException, failure: Described, delay: float | None
) -> None:
    """Send `event_failed` for a handler, or `attempt_failed` for a task that will be retried after `delay` seconds."""
    is_handler = call.delivery.topic is not None
    if is_handler or delay is not None:
        signal = signals.event_failed if is_handler else signals.attempt_failed
        send_safely(
            signal.send_robust,
            sender=sender,
            delivery=call.delivery,
            exception=error,
            delay=delay,
            traceback=failure.traceback,
            exc_info=failure.exc_info,
        )


def report_dead_letter(sender: type, call: Call, error: BaseException, failure: Described, reason: str) -> None:
    delivery, runnable = call.delivery, call.runnable
    with sentry.reported_once(failure.exc_info, sentry.about_job(delivery)):
        report_failed_attempt(sender, call, error, failure, None)
        by_django = runnable is not None and bool(send_safely(runnable.gives_up, call))
        send_safely(
            signals.task_dead_lettered.send_robust,
            sender=sender,
            delivery=delivery,
            exception=error,
            reason=reason,
            traceback=failure.traceback,
            exc_info=failure.exc_info,
            logged=by_django or delivery.topic is not None,
        )
