"""Give rate-limited jobs their start times. A *token* is the right to start one attempt at an exact time."""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from django_pgbus.limits.rate import sql
from django_pgbus.limits.rate.policy import Rate, of_parked
from django_pgbus.queues.message import StartWindow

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
    window = _next_token(state, rate, lead) if is_next else None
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
    return _next_token(state, rate, lead)


def _next_token(state: KeyState, rate: Rate, lead: float) -> StartWindow | None:
    now = state.now + lead
    start = rate.token_at(state.next_at, now)
    if start > now + HORIZON_SECONDS:
        return None
    state.next_at = rate.advance(state.next_at, now)
    earliest = clock.monotonic(start)
    return StartWindow(earliest, earliest + rate.allowance * USABLE_ALLOWANCE, state.next_at)


# --- Lock, read and save the database rows of rate limit keys -----------------------------------------------

CLOCK_SAMPLE_SECONDS: Final = (
    5.0  # how long a measurement of the database's clock is used, so that drift stays negligible
)


@dataclass(slots=True, kw_only=True)
class KeyState:
    """A locked row of `pgbus_rate_limits`. `now` is the database's time when the row was read."""

    key: str
    name: str
    starts: int | None
    period: float | None
    burst: int | None
    next_at: float
    wake_at: float | None
    released: list[int]
    now: float

    @classmethod
    def from_row(cls, row: Any) -> KeyState:
        """Build the state from a row of LOCK or LOCK_DUE."""
        return cls(**row._asdict() | {"released": json.loads(row.released or "[]")})

    def describe(self, name: str, rate: Rate) -> None:
        """Record the key's display name and the limit being applied, for the admin."""
        self.name, self.starts, self.period, self.burst = name, rate.to, rate.seconds, rate.burst


class _DatabaseClock:
    """
    Converts the database's time to this process's monotonic time.

    A reply that was delayed makes the offset look larger than it is, so the smallest recent measurement is the best.
    """

    def __init__(self) -> None:
        self._sample = (0.0, float("-inf"))  # (offset, monotonic expiry time), one value because threads share it

    def measure(self, sent: float, database_time: float, received: float) -> None:
        """Record that the database's clock showed `database_time` between two monotonic times."""
        offset, expires = self._sample
        # Replace the stored offset between the two clocks if it is too old or outside these bounds. In the latter case,
        # either this measurement is more precise, or a clock was set or the server changed.
        if received > expires or not sent - database_time <= offset <= received - database_time:
            self._sample = (received - database_time, received + CLOCK_SAMPLE_SECONDS)

    def monotonic(self, database_time: float) -> float:
        """Return the monotonic time at which the database's clock has reached `database_time`."""
        return database_time + self._sample[0]


clock: Final = _DatabaseClock()


def lock(keys: Iterable[str]) -> dict[str, KeyState]:
    """Lock the rows of these keys, creating the missing ones, and return their states. Locks: rate_limits."""
    if not (wanted := sorted(set(keys))):
        return {}
    sent = time.monotonic()
    rows = sql.LOCK.rows(keys=wanted)
    clock.measure(sent, rows[0].now, time.monotonic())
    return {row.key: KeyState.from_row(row) for row in rows}


def lock_due(limit: int) -> dict[str, KeyState]:
    """
    Lock up to `limit` rate limit keys whose waiting jobs are due to be queued, and return their states.

    Locks: rate_limits (skipping).
    """
    return {row.key: KeyState.from_row(row) for row in sql.LOCK_DUE.rows(limit=limit)}


def save(states: Collection[KeyState]) -> None:
    """Write the states of keys that this transaction has locked. Locks: rate_limits."""
    if states:
        documents = [{name: getattr(state, name) for name in state.__slots__} for state in states]
        sql.SAVE.count(keys=[state.key for state in states], states=json.dumps(documents))


# --- Move ("release") the jobs that wait for a rate limit to their queues, shortly before they may start ----

# Waiting jobs are moved to their queues if their rate limit lets them start within this many seconds. This is less than
# `tokens.HORIZON_SECONDS`, so that such a job can be given its start time as soon as it is claimed.
LEAD_SECONDS: Final = 0.3
# Move more waiting jobs to their queues this long before the first start time that has no job yet.
WAKE_LEAD_SECONDS: Final = 0.2
MIN_WAKE_SECONDS: Final = 0.05
# While jobs that were moved to their queues remain unclaimed, check this often whether they still exist, since they may
# be discarded.
RECHECK_SECONDS: Final = 1.0
MAX_JOBS_PER_KEY: Final = 1000  # the most waiting jobs of one rate limit key that are queued at a time
MAX_KEYS: Final = 100  # the most rate limit keys that one transaction handles
MAX_EXPIRED: Final = 1000  # the most expired jobs that one transaction handles
# When waiting jobs are moved to their queues, skip those that expire less than this long after the last of them would
# start. In a backlog, the oldest unexpired job is always about to expire, so every start would otherwise go to a job that
# cannot use it.
MIN_SECONDS_LEFT: Final = 0.05


def release(states: Mapping[str, KeyState]) -> list[Any]:
    """
    Queue the waiting jobs that their rate limit will soon allow to start, and return their new rows.

    Also set the time at which each key's next jobs are queued.

    The caller has locked `states` in an earlier statement, so this sees every job that was parked before the lock.

    Locks: rate_limits, blocked_executions (skipping).
    """
    if not states:
        return []
    rates = {row.key: of_parked(row.task, row.constraints) for row in sql.FIRST_WAITING.rows(keys=list(states))}
    released = [id for key in rates for id in states[key].released]
    queued = {id for (id,) in sql.STILL_QUEUED.tuples(ids=released)} if released else set()
    counts, deadlines = {}, []
    for key, (name, rate) in rates.items():
        state = states[key]
        state.released = [id for id in state.released if id in queued]
        tokens = MAX_JOBS_PER_KEY
        if rate is not None:
            state.describe(name, rate)
            tokens = rate.tokens_within(LEAD_SECONDS, state.next_at, state.now)
        if (count := min(tokens - len(state.released), MAX_JOBS_PER_KEY)) > 0:
            counts[key] = count
            deadlines.append(_last_token(state, rate, count) + MIN_SECONDS_LEFT)
    rows = sql.RELEASE.rows(keys=list(counts), counts=list(counts.values()), deadlines=deadlines) if counts else []
    for row in rows:
        states[row.key].released.append(row.id)
    emptied = counts.keys() - {row.key for row in sql.FIRST_WAITING.rows(keys=list(counts))} if counts else set()
    for key, state in states.items():
        state.wake_at = _next_release(state, rates[key][1]) if key in rates and key not in emptied else None
    save(states.values())
    return rows


def _last_token(state: KeyState, rate: Rate | None, count: int) -> float:
    """Return when the last job would start if `count` more waiting jobs were moved to their queues."""
    if rate is None:
        return state.now
    return rate.token_at(rate.advance(state.next_at, state.now, len(state.released) + count - 1), state.now)


def lock_expired() -> list[int]:
    """Lock waiting jobs whose deadline has passed, and return their ids. Locks: blocked_executions (skipping)."""
    return [id for (id,) in sql.LOCK_EXPIRED.tuples(limit=MAX_EXPIRED)]


def _next_release(state: KeyState, rate: Rate | None) -> float:
    if rate is None:
        return state.now + MIN_WAKE_SECONDS
    next_at = rate.advance(state.next_at, state.now, len(state.released))
    wake_at = rate.token_at(next_at, state.now) - WAKE_LEAD_SECONDS
    if state.released:
        wake_at = min(wake_at, state.now + RECHECK_SECONDS)
    return max(wake_at, state.now + MIN_WAKE_SECONDS)


def next_release_in() -> float:
    """Return the seconds until jobs that wait for a rate limit must next be queued, or infinity if no job waits."""
    row = sql.NEXT_WAKE.row()
    return float("inf") if row is None else float(row.seconds)


def unplanned(keys: Sequence[str]) -> list[str]:
    """Return the rate limit keys that have no time set for moving waiting jobs to their queues."""
    return [key for (key,) in sql.UNPLANNED.tuples(keys=list(keys))] if keys else []


# --- Periodic cleanup of rate keys --------------------------------------------------------------------------

MAX_ROWS: Final = 1000


def delete_idle() -> int:
    """Delete the rows of keys that no longer restrict any job, and return the count. Locks: rate_limits (skipping)."""
    return sql.DELETE_IDLE.count(limit=MAX_ROWS)
