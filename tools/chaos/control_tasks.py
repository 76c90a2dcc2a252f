"""The tasks whose jobs are cancelled, expire, are rate-limited, ordered, debounced or replaced, or release their slots."""

from __future__ import annotations

import asyncio
import random
import time
from typing import Any, Final

from asgiref.sync import sync_to_async

from django_pgbus import (
    GiveUp,
    JobCancelled,
    Snooze,
    debounce,
    ensures_uniqueness,
    is_cancelled,
    limits_concurrency,
    limits_rate,
    task,
)
from tools.chaos.control_checks import AT_MOST, PER, RATES, RETRY_DELAY, WAIT
from tools.chaos.recording import note
from tools.chaos.tables import LAG
from tools.chaos.tasks import MOST, Expected, Run, _sleep, limit_key, unique_key

FAILS: Final = 0.25  # the share of runs that fail, so that retries meet cancellations, deadlines and rate limits
SNOOZES: Final = 0.1
GIVES_UP: Final = 0.1  # the share of the runs of ordered jobs that halt their key


def _retry_delay(exception: BaseException, result: Any) -> float:
    return RETRY_DELAY.total_seconds()


def _first(key: str, *args: Any) -> str:
    return key


chaos_task = task(takes_context=True, backoff=_retry_delay, max_attempts=MOST)


def _finish(run: Run) -> None:
    if (chance := random.random()) < FAILS:
        run.end("failed")
        raise Expected
    if chance < FAILS + SNOOZES:
        run.end("snoozed")
        raise Snooze(RETRY_DELAY)
    run.end()


def _cooperate(run: Run, seconds: float) -> None:
    run.begin()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if is_cancelled():
            run.end("cancelled")
            return
        time.sleep(0.02)
    _finish(run)


@chaos_task
def cooperative(context: Any, seconds: float) -> None:
    _cooperate(Run("cancelled", context, None, None, None), seconds)


@limits_concurrency(to=1, key=limit_key)
@chaos_task
def cooperative_limited(context: Any, limited: str, seconds: float) -> None:
    _cooperate(Run("cancelled", context, limited, 1, None), seconds)


@ensures_uniqueness(key=_first, on_conflict="discard")
@chaos_task
def cooperative_unique(context: Any, only: str, seconds: float) -> None:
    _cooperate(Run("cancelled", context, None, None, only), seconds)


@limits_concurrency(to=1, key=limit_key)
@chaos_task
def forced(context: Any, limited: str, seconds: float) -> None:
    """Never check for a cancellation, so that only `force=True` ends the run early."""
    run = Run("cancelled", context, limited, 1, None)
    try:
        run.begin()
        _sleep(seconds)
        _finish(run)
    except JobCancelled:
        run.end("cancelled")
        raise


@chaos_task
async def cancelled_async(context: Any, seconds: float) -> None:
    run = Run("cancelled", context, None, None, None)
    await sync_to_async(run.begin)()
    try:
        await asyncio.sleep(seconds)
    except asyncio.CancelledError:
        if is_cancelled():  # A shutdown and a lost lease also cancel the coroutine.
            await sync_to_async(run.end)("cancelled")
        raise
    await sync_to_async(_finish)(run)


def _run_timed(
    kind: str,
    context: Any,
    seconds: float,
    limited: str | None = None,
    only: str | None = None,
    argument: str | None = None,
) -> None:
    """Run, and record how long it took to record the start. That includes connecting and waiting for a restart."""
    started = time.monotonic()
    run = Run(kind, context, limited, 2 if limited else None, only).begin()
    note(LAG, time.monotonic() - started, argument, run.token)
    _sleep(seconds)
    _finish(run)


@chaos_task
def expiring(context: Any, seconds: float) -> None:
    _run_timed("expiring", context, seconds)


@limits_concurrency(to=2, key=limit_key)
@chaos_task
def expiring_limited(context: Any, limited: str, seconds: float) -> None:
    _run_timed("expiring", context, seconds, limited)


@limits_rate(per=PER, **RATES["rate_even"]._asdict())
@chaos_task
def rate_even(context: Any, seconds: float) -> None:
    _run_timed("rate_even", context, seconds)


@limits_rate(per=PER, **RATES["rate_burst"]._asdict())
@limits_concurrency(to=2, key=limit_key)
@chaos_task
def rate_burst(context: Any, limited: str, seconds: float) -> None:
    _run_timed("rate_burst", context, seconds, limited)


@limits_rate(per=PER, **RATES["rate_busy"]._asdict())
@chaos_task
def rate_busy(context: Any, seconds: float) -> None:
    _run_timed("rate_busy", context, seconds)


@debounce(key=_first, wait=WAIT, at_most=AT_MOST)
@chaos_task
def debounced(context: Any, key: str, argument: str, seconds: float) -> None:
    _run_timed("debounced", context, seconds, only=key, argument=argument)


def _work(run: Run, seconds: float) -> None:
    run.begin()
    _sleep(seconds)
    _finish(run)


@ensures_uniqueness(key=_first, strategy="while_executing", on_conflict="keep_last")
@chaos_task
def keep_last(context: Any, only: str, argument: str, seconds: float) -> None:
    _run_timed("keep_last", context, seconds, only=only, argument=argument)


@ensures_uniqueness(key=unique_key, strategy="while_executing", on_conflict="keep_last")
@limits_concurrency(to=2, key=limit_key, on_retry="release")
@chaos_task
def keep_last_releasing(context: Any, limited: str, only: str, argument: str, seconds: float) -> None:
    _run_timed("keep_last", context, seconds, limited, only, argument)


@limits_concurrency(to=1, key=limit_key, ordered=True)
@chaos_task
def ordered(context: Any, limited: str, seconds: float) -> None:
    run = Run("ordered", context, limited, 1, None)
    if random.random() < GIVES_UP:
        run.begin().end("failed")
        raise GiveUp("As planned.")
    _work(run, seconds)


@limits_concurrency(to=2, key=limit_key, on_retry="release")
@chaos_task
def releasing(context: Any, limited: str, seconds: float) -> None:
    _work(Run("releasing", context, limited, 2, None), seconds)
