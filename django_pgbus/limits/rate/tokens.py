"""
The state of a rate limit key, and its tokens. A *token* is the right to start one attempt in a short period.

The key's row stores the limit under which `next_at` was computed, so a worker with another limit can derive the last
start.
"""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from django_pgbus.limits.rate import sql
from django_pgbus.limits.rate.policy import MAX_BURST, Override, Rate
from django_pgbus.postgres import Statement

# A token lets one job start. It becomes *due* at a set time, and expires shortly afterwards.
CLAIM_AHEAD_SECONDS: Final = 0.07  # a waiting job is claimed this long before its token is due
BATCH_SECONDS: Final = 0.04  # the same claim also takes the tokens that are due up to this much later
MAX_AHEAD_SECONDS: Final = 1.5  # no worker, including one of 0.2.0, takes a token that is due later than this
OLD_WORKER_WAKE_SECONDS: Final = 0.2  # a worker of 0.2.0 moves a job to its queue this long before its token
# A job may start late by this fraction of the delay that its rate limit tolerates (`Rate.allowance`). The rest covers
# clock error and the time between checking the clock and calling the task.
USABLE_ALLOWANCE: Final = 0.8

# A job's token must be due at least this long before the job expires, or it could expire while it is passed to a thread.
DEADLINE_MARGIN_SECONDS: Final = 0.02
# A job is given up early if it would expire before its token is due. That check covers only near deadlines: up to this
# many seconds after the last token that a claim could take now.
DEADLINE_LOOKAHEAD_SECONDS: Final = 0.3

# At thousands of starts per second, a token can expire before its job starts. To prevent that, a key that uses only part
# of its limit gives out *long* tokens, which let their jobs start later.
#
# Those late starts must fit into the *reserve*, the time that each period leaves unused (`Rate.reserve`). A long token's
# extra time is N times the reserve, where N = LONG_TOKEN_INTERVALS. But long tokens are also N times as far apart as
# ordinary ones, so no more jobs start late than the reserve has room for.
# In round figures, at 5,000 starts per second:
#
#   the reserve       0.04 s, with an ordinary token every 0.2 ms: room for 200 starts
#   the extra time    0.32 s, with a long token every 1.6 ms: at most 200 late starts
LONG_TOKEN_INTERVALS: Final = 8

MAX_CLOCK_DRIFT: Final = 0.0005  # seconds per second, the most that NTP slews a clock
MAX_RELEASED: Final = 200  # how many earlier job ids `KeyState.released` keeps when one is added
MAX_EXPIRED: Final = 1000  # the most expired jobs that one transaction handles
MAX_GIVEN_BACK: Final = MAX_BURST  # the most expired tokens that a process remembers for one key
ROUNDING_SECONDS: Final = 1e-5  # storing a time in the database changes it by less than this

# A token is due at least this many round trips after it is taken, because its transaction must end first.
ROUND_TRIPS_UNTIL_START: Final = 6
# The commit may also wait for a disk or a standby. For that wait, this multiple of a recent commit's duration is added.
COMMITS_UNTIL_START: Final = 1.25
MAX_LEAD_SECONDS: Final = 0.5  # the most time that a token leaves for those round trips and the commit
# A token is postponed until after its commit if that commit would take more than this fraction of the token's valid time.
MAX_COMMIT_FRACTION: Final = 0.25
# The weight of a new measurement in the moving average of round trips. The average rises quickly and falls slowly, because
# an estimate that is too low lets tokens expire.
RISING_WEIGHT: Final = 1 / 2
FALLING_WEIGHT: Final = 1 / 8
MAX_ROUND_TRIP_SECONDS: Final = MAX_LEAD_SECONDS / 4  # a slower round trip counts as this long
COMMITS_REMEMBERED: Final = 8


class Token(NamedTuple):
    """
    The right to start one job between the monotonic times `earliest` and `latest`.

    at: the same moment as `earliest`, by the database's clock.
    next_at: the time of the key's next token, as stored just after this one was taken. `give_back()` needs it.
    """

    earliest: float
    latest: float
    at: float
    next_at: float
    key: str
    rate: Rate
    override: Override = None  # the key's override when the token was taken


class _DatabaseClock:
    """
    Converts the database's time to this process's monotonic time, and measures how long a statement takes.

    The conversion is `monotonic time = database time + offset`. The database reads its clock after a statement is sent and
    before the reply is received, so each statement gives a lower and an upper bound for the offset. The highest recent
    lower bound is used. The upper bound is less precise, because a thread that waits for the GIL reads every reply late.
    """

    def __init__(self) -> None:
        self._sample = (float("-inf"), 0.0)  # (offset, when it was measured), one value because threads share it
        self._round_trip = 0.0  # the estimated duration of a short statement
        self._commit = 0.0  # the estimated duration of a commit
        self._commits = [0.0] * COMMITS_REMEMBERED  # the durations of the latest commits

    def measure(self, sent: float, database_time: float, received: float) -> None:
        """Record that the database's clock showed `database_time` between two monotonic times."""
        offset, measured_at = self._sample
        offset -= (received - measured_at) * MAX_CLOCK_DRIFT  # The clocks may have drifted apart since then.
        lowest = sent - database_time
        highest = received - database_time
        # Keep the stored offset only if it is within the new bounds. If it is too low, the new lower bound is more precise.
        # If it is too high, it is wrong: a clock was set, or another server has taken over.
        if not lowest <= offset <= highest:
            self._sample = (lowest, received)

    def time_round_trip(self, seconds: float) -> None:
        """Record the duration of a short statement."""
        change = min(seconds, MAX_ROUND_TRIP_SECONDS) - self._round_trip
        self._round_trip += change * (RISING_WEIGHT if change > 0 else FALLING_WEIGHT)

    def time_commit(self, seconds: float) -> None:
        """Record the duration of a commit that has stored tokens."""
        self._commits = [*self._commits[1:], seconds]
        self._commit = sorted(self._commits)[-2]  # the second longest, so that one slow commit delays no job

    def monotonic(self, database_time: float) -> float:
        """Return the monotonic time at which the database's clock has reached `database_time`."""
        offset, _ = self._sample
        return database_time + offset

    @property
    def lead(self) -> float:
        """Return the *lead time*: the estimated seconds from taking a token to the end of its transaction."""
        return min(self._round_trip * ROUND_TRIPS_UNTIL_START + self._commit * COMMITS_UNTIL_START, MAX_LEAD_SECONDS)

    @property
    def commits_outlast_lead(self) -> bool:
        """Return whether commits are so slow that a token may expire before its own commit has ended."""
        return self._round_trip + self._commit * COMMITS_UNTIL_START > MAX_LEAD_SECONDS

    @property
    def claim_ahead(self) -> float:
        """Return how many seconds before its token a waiting job is claimed."""
        return CLAIM_AHEAD_SECONDS + 2 * self.lead


clock: Final = _DatabaseClock()


def _seconds_claimable_ahead(ahead: float) -> float:
    """Return how many seconds into the future a claim may take tokens, including `ahead` extra seconds."""
    return min(clock.claim_ahead + BATCH_SECONDS + ahead, MAX_AHEAD_SECONDS)


def _stored_rate(row: Any) -> Rate | None:
    """Return the limit that was last applied to a key's row, or None if there is none yet."""
    return None if row.starts is None else Rate(to=row.starts, per=row.period, burst=row.burst)


def next_at_under(rate: Rate, row: Any) -> float:
    """
    Return the time of a key's next token (`next_at`), converted from the limit stored in its row to `rate`.

    For example, if the interval between starts drops from 60 s to 10 s, the next token is due 10 s after the last start.
    """
    if (stored := _stored_rate(row)) is None or stored.interval == rate.interval:
        return float(row.next_at)
    last_start = row.next_at - stored.interval
    if last_start > row.now + MAX_AHEAD_SECONDS:
        # A burst has used several tokens in advance, each of which now costs the new interval.
        last_start = row.now + (last_start - row.now) * rate.interval / stored.interval
    return float(last_start + rate.interval)


def max_next_at(rate: Rate, now: float) -> float:
    """Return the latest `next_at` that is possible under `rate`. A later one means that the limit or clock changed."""
    return now + MAX_AHEAD_SECONDS + rate.burst * rate.interval


@dataclass(slots=True, kw_only=True)
class KeyState:
    """A locked row of `pgbus_rate_limits`. `now` is the database's time when the row was read. Changes must be saved."""

    key: str
    name: str
    # The limit under which `next_at` was computed, or None if no limit has been applied to the key yet.
    starts: int | None
    period: float | None
    burst: int | None
    next_at: float  # when the next token is due, ignoring `burst`
    wake_at: float | None  # when workers should read the key again, or None if no job waits
    released: list[int]  # the ids of jobs that were moved to their queues, and still need a token
    now: float
    override: Override = None
    is_below_limit: bool = False  # set by `adopt()` if the next token was already due

    def adopt(self, name: str, rate: Rate) -> None:
        """Make `rate` the key's limit and `name` its display name. If the limit has changed, adjust `next_at` to it."""
        if (self.starts, self.period, self.burst) != (rate.to, rate.seconds, rate.burst):
            self.next_at = next_at_under(rate, self)
            self.starts = rate.to
            self.period = rate.seconds
            self.burst = rate.burst
        if self.next_at <= self.now:
            self.is_below_limit = True
        self.name = name
        # Without this cap, setting the database's clock back would stall the key until the clock caught up.
        self.next_at = min(self.next_at, max_next_at(rate, self.now))

    def has_token(self, rate: Rate, ahead: float = 0.0) -> bool:
        """Return whether the next token is due soon enough to be taken. `ahead` allows that many seconds more."""
        return rate.token_at(self.next_at, self.now) <= self.now + _seconds_claimable_ahead(ahead)

    def tokens_expected(self, ahead: float) -> int:
        """Return an estimate, at least 1, of how many tokens can be taken."""
        rate = _stored_rate(self)
        if rate is None:  # The key's limit is not known yet, so assume the largest burst.
            return MAX_BURST
        # Estimate high, as if the next token were due now. `has_token()` makes the exact decision for each job.
        return rate.tokens_within(_seconds_claimable_ahead(ahead), next_at=self.now, now=self.now) + 1

    def is_too_late(self, rate: Rate, deadline: float | None) -> bool:
        """
        Return whether a job expires before the next token.

        Only a deadline in the near future counts. A job with a later one keeps waiting, even if the token is later still.
        """
        next_token_at = rate.token_at(self.next_at, self.now + clock.lead)
        end_of_near_future = self.now + _seconds_claimable_ahead(DEADLINE_LOOKAHEAD_SECONDS)
        start = min(next_token_at, end_of_near_future)
        return deadline is not None and deadline <= start + DEADLINE_MARGIN_SECONDS

    def take(self, rate: Rate) -> Token:
        """
        Take the next token, which is a time window in which one job may start, and advance `next_at`.

        An ordinary token lasts for most of `rate.allowance`, the delay that the limit tolerates in every start. A key
        with tokens to spare may trade several for one *long* token, which is less likely to expire. At 5,000 starts per
        second, an ordinary token lasts 0.024 s. A long token costs 8 ordinary ones, and lasts 8 * 0.04 s longer.
        """
        has_spare_tokens = self.is_below_limit and self.next_at < self.now + BATCH_SECONDS
        # Give no long token while workers of pgbus 0.2.0 may run, because they leave no room for late starts.
        may_have_old_workers = bool(self.released)  # They add every job that they promote to this list.
        is_long = has_spare_tokens and not may_have_old_workers and rate.reserve > 0

        valid_seconds = rate.allowance * USABLE_ALLOWANCE
        if is_long:
            valid_seconds += rate.reserve * LONG_TOKEN_INTERVALS

        # The job cannot start before the commit. If that wait would use up much of the token's time, postpone the token.
        seconds_until_commit = clock.lead
        delay = seconds_until_commit if seconds_until_commit > valid_seconds * MAX_COMMIT_FRACTION else 0.0

        at = rate.token_at(self.next_at, self.now + delay)
        self.next_at = rate.advance(self.next_at, at, LONG_TOKEN_INTERVALS if is_long else 1)
        earliest = clock.monotonic(at)
        return Token(earliest, earliest + valid_seconds, at, self.next_at, self.key, rate, self.override)

    def give_back(self, unspent: Iterable[Token]) -> None:
        """Refund unspent tokens, newest first, by moving `next_at` back by up to one interval for each."""
        for token in sorted(unspent, key=lambda token: token.next_at, reverse=True):
            interval = token.rate.interval
            if (self.starts, self.period) != (token.rate.to, token.rate.seconds):
                continue  # The token was taken under another limit.
            was_taken_last = abs(self.next_at - token.next_at) < min(ROUNDING_SECONDS, interval / 2)
            if was_taken_last:
                self.next_at -= interval
            else:
                # Another job holds a later token, and a full refund would give out that job's start time a second time.
                # Such tokens are due within MAX_AHEAD_SECONDS (1.5 s), so refund only the part of the interval after that.
                # For example, a token that is due now and has an interval of 60 s refunds 60 - 1.5 = 58.5 s.
                not_refundable = max(0.0, self.now + MAX_AHEAD_SECONDS - token.at)
                self.next_at -= max(0.0, interval - not_refundable)
        if self.wake_at is not None:  # Jobs wait for this key, and their next token may now be due sooner.
            self.mark_awaited()

    def mark_awaited(self) -> None:
        """Record that jobs wait for this key, by setting `wake_at` to shortly before its next token."""
        rate = _stored_rate(self)
        due = self.now if rate is None else rate.token_at(self.next_at, self.now)
        # A worker of pgbus 0.2.0 may share this key, and needs the time before the token to move a job to its queue.
        self.wake_at = max(self.now, due - OLD_WORKER_WAKE_SECONDS)


def lock(keys: Iterable[str]) -> dict[str, KeyState]:
    """Lock the rows of these keys, creating the missing ones, and return their states. Locks: rate_limits."""
    return _lock_with(sql.LOCK, keys)


def lock_unless_locked(keys: Collection[str]) -> dict[str, KeyState]:
    """Do as `lock()`, but leave out the keys that another transaction has locked. Locks: rate_limits (skipping)."""
    return _lock_with(sql.LOCK_UNLESS_LOCKED, keys)


def _lock_with(statement: Statement, keys: Iterable[str]) -> dict[str, KeyState]:
    """Run a statement that locks these keys, and return their states. Its result also calibrates `clock`."""
    if not (wanted := sorted(set(keys))):
        return {}
    sent = time.monotonic()
    if rows := statement.rows(keys=wanted):
        clock.measure(sent, rows[0].now, time.monotonic())
    states = {}
    for row in rows:
        columns = row._asdict()
        columns["released"] = json.loads(row.released or "[]")
        states[row.key] = KeyState(**columns)
    return states


def save(states: Collection[KeyState], *, check_waiting: bool = False) -> None:
    """
    Write the states of keys that this transaction has locked.

    With `check_waiting`, the statement also looks for each key's parked jobs. If no due job waits any more, it stores NULL
    as `wake_at`, whatever the state says.

    Locks: rate_limits.
    """
    if states:
        documents = [{name: getattr(state, name) for name in state.__slots__} for state in states]
        sent = time.monotonic()
        sql.SAVE.count(keys=[state.key for state in states], states=json.dumps(documents), check_waiting=check_waiting)
        clock.time_round_trip(time.monotonic() - sent)


def wake_now(keys: Collection[str]) -> None:
    """Have all workers read these keys again, including those that get no notifications. Locks: rate_limits (skipping)."""
    sql.WAKE_NOW.count(keys=list(keys))


def lock_expired() -> list[int]:
    """Lock waiting jobs whose deadline has passed, and return their ids. Locks: blocked_executions (skipping)."""
    return [id for (id,) in sql.LOCK_EXPIRED.tuples(limit=MAX_EXPIRED)]


def not_marked_awaited(keys: Sequence[str]) -> list[str]:
    """Return the rate limit keys whose rows do not record that jobs wait for them."""
    return [key for (key,) in sql.NOT_MARKED_AWAITED.tuples(keys=list(keys))] if keys else []


# --- Periodic cleanup of rate keys --------------------------------------------------------------------------

MAX_ROWS: Final = 1000


def delete_idle() -> int:
    """Delete the rows of keys that no longer restrict any job, and return the count. Locks: rate_limits (skipping)."""
    return sql.DELETE_IDLE.count(limit=MAX_ROWS)
