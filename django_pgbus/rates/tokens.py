"""Give rate-limited jobs their start times. A *token* is the right to start one attempt at an exact time."""

from __future__ import annotations

from typing import Final

from django_pgbus.queues.message import StartWindow
from django_pgbus.rates.policy import Rate
from django_pgbus.rates.state import KeyState, clock

# Jobs are given start times up to this many seconds ahead, so that one transaction can serve many jobs.
HORIZON_SECONDS: Final = 0.4
# A job may start late by this fraction of the delay that its rate limit tolerates (`Rate.allowance`). The rest covers
# clock error and the time between checking the clock and calling the task.
USABLE_ALLOWANCE: Final = 0.8
# A job's start time must be at least this long before the job expires, or it could expire while it is passed to a thread.
DEADLINE_MARGIN_SECONDS: Final = 0.02


def is_too_late(state: KeyState, rate: Rate, deadline: float | None, lead: float) -> bool:
    """
    Return whether a job expires before the next start time that its rate limit allows.

    A job whose deadline is further away than `HORIZON_SECONDS` may still wait.
    """
    if deadline is None:
        return False
    now = state.now + lead
    return deadline <= min(rate.token_at(state.next_at, now), now + HORIZON_SECONDS) + DEADLINE_MARGIN_SECONDS


def forgo(state: KeyState, job_id: int) -> None:
    """
    Give up the start that the rate limit had set aside for this job, so that the next waiting job gets it.

    The caller must save `state`.
    """
    if job_id in state.released:
        state.released.remove(job_id)
        if state.wake_at is not None:
            state.wake_at = state.now


def take(state: KeyState, rate: Rate, job_id: int, lead: float = 0.0) -> StartWindow | None:
    """
    Give a claimed job a start time under its rate limit, or return None if the job must wait outside its queue.

    While other jobs wait, only a job that has already waited its turn gets a start time, so that none overtakes them.
    `lead` is the time that the caller needs to commit. The caller must save `state`.
    """
    is_next = state.wake_at is None
    if job_id in state.released:
        state.released.remove(job_id)
        is_next = True
    window = _next_token(state, rate, lead, HORIZON_SECONDS) if is_next else None
    if window is None and state.wake_at is None:
        state.wake_at = state.now
    return window


def replace(state: KeyState, rate: Rate, missed: StartWindow, lead: float = 0.0) -> StartWindow | None:
    """
    Give a new start time to a job that missed its own, or return None if the rate limit allows none soon.

    The missed start time is given back if it was the last one assigned. Otherwise a slow rate would lose a whole
    interval. The caller must save `state`.
    """
    if abs(state.next_at - missed.next_at) < min(1e-5, rate.interval / 2):
        state.next_at -= rate.interval
    return _next_token(state, rate, lead, HORIZON_SECONDS)


def _next_token(state: KeyState, rate: Rate, lead: float, horizon: float) -> StartWindow | None:
    now = state.now + lead
    start = rate.token_at(state.next_at, now)
    if start > now + horizon:
        return None
    state.next_at = rate.advance(state.next_at, now)
    earliest = clock.monotonic(start)
    return StartWindow(earliest, earliest + rate.allowance * USABLE_ALLOWANCE, state.next_at)
