"""Compute how long a job waits before it is retried."""

from __future__ import annotations

import random
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.conf import get_settings
from django_pgbus.durations import as_seconds
from django_pgbus.exceptions import GiveUp, Snooze, TryLater
from django_pgbus.execution.failures import Scrub, describe
from django_pgbus.tasks.policy import MAX_BACKOFF_SECONDS, Backoff

# The waits after consecutive TryLater exceptions without a `delay`. The last one repeats. Jitter shortens each by up to a
# quarter.
TRY_LATER_SECONDS: Final = (1.0, 2.0, 4.0, 8.0, 16.0, 30.0)
# The shortest wait after TryLater, so that `delay=0` does not call a failing service in a tight loop.
MIN_TRY_LATER_SECONDS: Final = 0.05


def delay(
    backoff: Backoff | None,
    exception: BaseException,
    subject: Any,
    failures: int,
    *,
    path: str,
    scrub: Scrub | None = None,
) -> float | None:
    """
    Return the seconds to wait after `failures` failed attempts, or None if the job should not be retried.

    `backoff` is the function that the task or handler declares, if any. It is called with the exception and `subject`
    (the TaskResult or Event), and its result is neither capped nor jittered. If it raises, exits or returns an invalid
    value, the default delay applies and `backoff_broken` is sent, so that a bug in it cannot lose the job. `scrub` masks
    the job's secrets in that signal.
    """
    if isinstance(exception, GiveUp):
        return None
    if backoff is None or subject is None:
        return default_delay(failures)
    try:
        returned = backoff(exception, subject)
        return None if returned is None else _seconds(returned)
    except BaseException as error:  # Includes SystemExit, in case the backoff function calls sys.exit().
        signals.backoff_broken.send_robust(sender=None, task=path, exception=describe(error, scrub=scrub).exc_info)
        return default_delay(failures)


def default_delay(failures: int) -> float:
    """Return BACKOFF_BASE, doubled for each further failure up to BACKOFF_CAP, and varied by BACKOFF_JITTER."""
    settings = get_settings()
    doublings = min(max(failures - 1, 0), 64)
    wait = min(settings.BACKOFF_BASE * 2.0**doublings, settings.BACKOFF_CAP)
    return wait * random.uniform(1 - settings.BACKOFF_JITTER, 1 + settings.BACKOFF_JITTER)  # noqa: S311


def try_later_in(error: BaseException) -> TryLater | None:
    """Return `error` if it is a TryLater. For an exception group, return its TryLater with the longest delay, if any."""
    if isinstance(error, BaseExceptionGroup):
        found = [one for member in error.exceptions if (one := try_later_in(member)) is not None]
        return max(found, key=lambda one: one.seconds or 0.0, default=None)
    return error if isinstance(error, TryLater) else None


def delay_of(error: TryLater) -> float | None:
    """Return the seconds that a TryLater asks to wait, or None if it has no `delay`."""
    return None if error.seconds is None else max(error.seconds, MIN_TRY_LATER_SECONDS)


def try_later_delay(tries: int) -> float:
    """Return the default wait after `tries` consecutive TryLater exceptions."""
    wait = TRY_LATER_SECONDS[min(max(tries, 1), len(TRY_LATER_SECONDS)) - 1]
    return wait * random.uniform(0.75, 1.0)  # noqa: S311


def snooze_seconds(error: BaseException, deliveries: int) -> float | None:
    """Return how long Snooze or TryLater postpones a job that was claimed `deliveries` times. None for other errors."""
    if isinstance(error, Snooze):
        return error.seconds
    if (found := try_later_in(error)) is None:
        return None
    return delay_of(found) or try_later_delay(deliveries)


def _seconds(returned: object) -> float:
    seconds = as_seconds(returned)
    if seconds is None:
        raise TypeError(f"backoff must return seconds, a timedelta or None, got {type(returned).__name__}.")
    if not 0 <= seconds <= MAX_BACKOFF_SECONDS:
        raise ValueError(f"backoff must return between 0 and {MAX_BACKOFF_SECONDS:.0f} seconds, got {seconds!r}.")
    return float(seconds)
