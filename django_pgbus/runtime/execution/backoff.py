"""
Compute how long a job waits before it is retried. Tasks, handlers and steps all use this.

After a failure, the wait comes from the `backoff` function that the task or handler declares, or else from the `BACKOFF_*`
settings. A job that raises `TryLater`, to say that a service is down, uses no attempt and has a shorter series of waits.

Jitter keeps jobs that have failed together from all returning together.
"""

from __future__ import annotations

import random
import sys
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.conf import get_settings
from django_pgbus.exceptions import GiveUp, Snooze, TryLater
from django_pgbus.runtime.execution.failures import Scrub, describe
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks.policy import MAX_BACKOFF_SECONDS, Backoff
from django_pgbus.utils.durations import as_seconds

# The waits after consecutive TryLater exceptions without a `delay`. The last one repeats. Jitter shortens each by up to a
# quarter.
TRY_LATER_SECONDS: Final = (1.0, 2.0, 4.0, 8.0, 16.0, 30.0)
# The shortest wait after TryLater, so that `delay=0` does not call a failing service in a tight loop.
MIN_TRY_LATER_SECONDS: Final = 0.05
# The wait of an urgent job grows by at most this factor.
URGENT_FACTOR: Final = 2.0


def delay(
    backoff: Backoff | None,
    exception: BaseException,
    result_or_event: Any,
    failures: int,
    *,
    path: str,
    scrub: Scrub | None = None,
    is_urgent: bool = False,
) -> float | None:
    """
    Return the seconds to wait after `failures` failed attempts, or None if the job should not be retried.

    backoff: the function that the task or handler declares, if any. Its result is neither capped nor jittered.
    result_or_event: the TaskResult, Event or Entry to pass to that function. It is None if the payload is invalid.
    path, scrub: the name of the task or handler, and the function that masks the job's secrets, for `backoff_broken`.
    is_urgent: as for `default_delay()`.
    """
    if isinstance(exception, GiveUp):
        return None
    if backoff is None or result_or_event is None:
        return default_delay(failures, is_urgent=is_urgent)

    try:
        returned = backoff(exception, result_or_event)
        return None if returned is None else _validated_seconds(returned)
    except BaseException as error:
        # The function has raised, called sys.exit() or returned an invalid value. A bug in it must not lose the job.
        signals.backoff_broken.send_robust(sender=None, task=path, exception=describe(error, scrub=scrub).exc_info)
        return default_delay(failures, is_urgent=is_urgent)


def default_delay(failures: int, *, is_urgent: bool = False) -> float:
    """
    Return the wait for a job that has no usable backoff function. The first failure waits about BACKOFF_BASE.

    By default the wait grows fourfold, so that five attempts outlast an outage of five minutes. If the job `is_urgent`, it
    only doubles.
    """
    settings = get_settings()
    factor = min(settings.BACKOFF_FACTOR, URGENT_FACTOR) if is_urgent else settings.BACKOFF_FACTOR
    try:
        growth = factor ** max(failures - 1, 0)
    except OverflowError:
        growth = sys.float_info.max
    wait = min(settings.BACKOFF_BASE * growth, settings.BACKOFF_CAP)
    return wait * random.uniform(1 - settings.BACKOFF_JITTER, 1 + settings.BACKOFF_JITTER)  # noqa: S311


def is_urgent(job: Delivery, *, is_step: bool = False) -> bool:
    """
    Return whether long waits would do harm: the job could expire, or other jobs wait until its last attempt has failed.

    This reads only what is stored with the job, so it also works in the supervisor. With `is_step`, only a step of the
    job's workflow has failed.
    """
    if options_in(job.payload).expires is not None:
        return True
    rules = parse_or_empty(job.constraints).rules
    return any(rule.needs_short_waits(is_event=job.event is not None, is_step=is_step) for rule in rules)


def try_later_in(error: BaseException) -> TryLater | None:
    """Return `error` if it is a TryLater. For an exception group, return its TryLater with the longest delay, if any."""
    if not isinstance(error, BaseExceptionGroup):
        return error if isinstance(error, TryLater) else None

    candidates = (try_later_in(member) for member in error.exceptions)
    try_laters = [try_later for try_later in candidates if try_later is not None]
    return max(try_laters, key=lambda try_later: try_later.seconds or 0.0, default=None)


def delay_of(error: TryLater) -> float | None:
    """Return the seconds that a TryLater asks to wait, or None if it has no `delay`."""
    return None if error.seconds is None else max(error.seconds, MIN_TRY_LATER_SECONDS)


def try_later_delay(tries: int) -> float:
    """Return the wait after `tries` consecutive TryLater exceptions that name no `delay`."""
    try_number = min(max(tries, 1), len(TRY_LATER_SECONDS))
    wait = TRY_LATER_SECONDS[try_number - 1]
    return wait * random.uniform(0.75, 1.0)  # noqa: S311  (jitter, not cryptography)


def snooze_seconds(error: BaseException, deliveries: int) -> float | None:
    """Return how long Snooze or TryLater postpones a job that was claimed `deliveries` times. None for other errors."""
    if isinstance(error, Snooze):
        return error.seconds

    try_later = try_later_in(error)
    if try_later is None:
        return None

    requested_delay = delay_of(try_later)
    if requested_delay is not None:
        return requested_delay

    # TryLater uses no attempt, so the number of the job's claims serves as the number of its tries.
    return try_later_delay(deliveries)


def _validated_seconds(returned: object) -> float:
    seconds = as_seconds(returned)
    if seconds is None:
        raise TypeError(f"backoff must return seconds, a timedelta or None, got {type(returned).__name__}.")
    if not 0 <= seconds <= MAX_BACKOFF_SECONDS:
        raise ValueError(f"backoff must return between 0 and {MAX_BACKOFF_SECONDS:.0f} seconds, got {seconds!r}.")
    return float(seconds)
