"""Lock, read and save the database rows of rate limit keys."""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, Final

from django_pgbus.rates import sql
from django_pgbus.rates.policy import Rate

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
