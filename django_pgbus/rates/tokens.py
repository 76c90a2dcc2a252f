"""Take tokens. A token is the right to start one attempt at an exact time."""

from __future__ import annotations

from typing import Final

from django_pgbus.queues.message import StartWindow
from django_pgbus.rates.policy import Rate
from django_pgbus.rates.state import KeyState, clock

# Tokens are handed out up to this many seconds ahead, so that one transaction can serve many starts.
HORIZON_SECONDS: Final = 0.4
# A job may use this share of the rate's allowance. The rest covers clock error and the way from the check to the call.
USABLE_ALLOWANCE: Final = 0.8
# A token must lie this long before the job's deadline, or the job could expire on its way to a thread.
DEADLINE_MARGIN_SECONDS: Final = 0.02


def is_too_late(state: KeyState, rate: Rate, deadline: float | None, lead: float) -> bool:
    """Return whether a job expires before the next token. A job whose deadline is beyond the horizon may still wait."""
    if deadline is None:
        return False
    now = state.now + lead
    return deadline <= min(rate.token_at(state.next_at, now), now + HORIZON_SECONDS) + DEADLINE_MARGIN_SECONDS


def forgo(state: KeyState, job_id: int) -> None:
    """Leave the token of a released job to the next waiting job. The caller must save `state`."""
    if job_id in state.released:
        state.released.remove(job_id)
        if state.wake_at is not None:
            state.wake_at = state.now


def take(state: KeyState, rate: Rate, job_id: int, lead: float = 0.0) -> StartWindow | None:
    """
    Take a token for a claimed job and return when the job may start, or return None if the job must be parked.

    While other jobs wait, only a released job gets a token, so that none overtakes them. `lead` is the time that the
    caller needs to commit. The caller must save `state`.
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
    Take a token for a job that missed its start time, or return None if none is due soon. The caller must save `state`.

    The missed token is given back if it was the last one taken. Otherwise a slow rate would lose a whole interval.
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
