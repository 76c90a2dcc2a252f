"""Move ("release") the jobs that wait for a rate limit to their queues, shortly before they may start."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from django_pgbus.rates import sql
from django_pgbus.rates.policy import Rate
from django_pgbus.rates.state import KeyState, save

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

# Returns the display name of a job's key and its current limit, given its task's path and its stored constraints (JSON).
# The limit is None if the job is no longer limited.
RateLookup = Callable[[str, str], tuple[str, Rate | None]]


def release(states: Mapping[str, KeyState], get_rate: RateLookup) -> list[Any]:
    """
    Queue the waiting jobs that their rate limit will soon allow to start, and return their new rows.

    Also set the time at which each key's next jobs are queued.

    The caller has locked `states` in an earlier statement, so this sees every job that was parked before the lock.

    Locks: rate_limits, blocked_executions (skipping).
    """
    if not states:
        return []
    rates = {row.key: get_rate(row.task, row.constraints) for row in sql.FIRST_WAITING.rows(keys=list(states))}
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
