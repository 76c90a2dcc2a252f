"""Give rate-limited jobs their start times (tokens), and queue the jobs that wait for one."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from django_pgbus.jobs import parked
from django_pgbus.jobs.document import options_in
from django_pgbus.jobs.outcomes import ReadyRow
from django_pgbus.limits.rate import policy as rate_limits
from django_pgbus.limits.rate import tokens
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.postgres import atomically
from django_pgbus.postgres.timeouts import all_or_each, set_lock_timeout
from django_pgbus.queues import wake
from django_pgbus.queues.message import Delivery, StartWindow

# The most rate limit keys whose waiting jobs are queued after one commit. The periodic sweep handles the rest.
MAX_KEYS_PER_CALL: Final = 1000
# A rate-limited job's start time lies in the future by at least this many times the duration of one SQL statement,
# because the transaction that assigns it must end before the job can start.
STATEMENTS_UNTIL_START: Final = 3
MAX_LEAD_SECONDS: Final = 0.5


class TokenRequests:
    """
    Assigns start times (tokens) to the rate-limited jobs of one transaction.

    Creating it locks the rows of their rate limit keys. Locks: rate_limits.
    """

    def __init__(self, bound: Mapping[Delivery, BoundRate]) -> None:
        self._wanted = {
            delivery: (one, rate)
            for delivery, one in bound.items()
            if (rate := rate_limits.current(delivery.task, one)) is not None
        }
        self._states = tokens.lock(one.key for one, _ in self._wanted.values())

    def take(self, deliveries: Iterable[Delivery], lead: float) -> dict[Delivery, BoundRate]:
        """
        Give each job a start time (token) in `start` if its rate limit allows. Return the jobs that must wait.

        A job that would expire before it starts takes no token and does not wait. It is marked as `too_late`.
        """
        refused = {}
        for delivery in deliveries:
            if delivery in self._wanted:
                one, rate = self._wanted[delivery]
                self._states[one.key].describe(one.name, rate)
                if tokens.is_too_late(self._states[one.key], rate, deadline_of(delivery), lead):
                    tokens.forgo(self._states[one.key], delivery.id)
                    delivery.too_late = True
                    continue
                delivery.start = tokens.take(self._states[one.key], rate, delivery.id, lead)
                if delivery.start is None:
                    refused[delivery] = one
        tokens.save(self._states.values())
        return refused


def deadline_of(delivery: Delivery) -> float | None:
    """Return when the job expires, in seconds since 1970, or None if it never does."""
    return options_in(delivery.payload).deadline(delivery.enqueued_at)


def lead_after(statement_seconds: float) -> float:
    """Return the minimum seconds from now to a rate-limited job's start, given how long one SQL statement just took."""
    return min(statement_seconds * STATEMENTS_UNTIL_START, MAX_LEAD_SECONDS)


def replace_token(delivery: Delivery, bound: BoundRate) -> StartWindow | None:
    """
    Get a new start time for a claimed, rate-limited job that missed its own. Return None if none is available soon.

    Locks: rate_limits.
    """
    rate, missed = rate_limits.current(delivery.task, bound), delivery.start
    if rate is None or missed is None:
        return None

    def transition(keys: Sequence[str], lock_timeout: str | None) -> StartWindow | None:
        began = time.monotonic()
        set_lock_timeout(lock_timeout)
        lead = lead_after(time.monotonic() - began)
        states = tokens.lock(keys)
        if tokens.is_too_late(states[bound.key], rate, deadline_of(delivery), lead):
            return None
        window = tokens.replace(states[bound.key], rate, missed, lead)
        if window is not None:
            tokens.save(states.values())
        return window

    return next(all_or_each([bound.key], transition))[1]


def release_due() -> float:
    """
    Queue the waiting jobs that their rate limits will soon let start. Return the seconds until this is needed again.

    Locks: rate_limits (skipping), blocked_executions (skipping).
    """
    if (seconds := tokens.next_release_in()) > 0:  # Usually another worker has been faster.
        return seconds
    parked.announce(atomically(lambda: tokens.release(tokens.lock_due(tokens.MAX_KEYS))))
    return tokens.next_release_in()


def release_expired() -> int:
    """
    Queue the jobs that expired while they waited for a rate limit, and return the count.

    The worker that claims such a job archives it as expired.

    Locks: blocked_executions (skipping).
    """
    return parked.announce(atomically(lambda: parked.promote(tokens.lock_expired())))


def release_keys(keys: Iterable[str], *, even_planned: bool = False) -> int:
    """
    Start moving the jobs that wait for these rate limit keys to their queues, and return how many were moved at once.

    A key that already has a time set for moving its next job is left to the workers, unless `even_planned` is set. A
    key that stays locked is left to the periodic sweep. Each group of keys is handled in a separate transaction.

    Locks: rate_limits, blocked_executions (skipping).
    """

    def transition(subset: Sequence[str], lock_timeout: str | None) -> tuple[list[ReadyRow], bool]:
        set_lock_timeout(lock_timeout)
        states = {key: one for key, one in tokens.lock(subset).items() if even_planned or one.wake_at is None}
        rows = tokens.release(states)
        return rows, any(one.wake_at is not None for one in states.values())

    wanted, count = sorted(set(keys))[:MAX_KEYS_PER_CALL], 0
    for start in range(0, len(wanted), tokens.MAX_KEYS):
        for _, done in all_or_each(wanted[start : start + tokens.MAX_KEYS], transition):
            rows, planned = done or ([], False)
            count += parked.announce(rows)
            if planned:
                wake.once_committed(lambda: wake.notify([["rate"]]))
    return count
