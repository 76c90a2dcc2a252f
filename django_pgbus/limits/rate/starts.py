"""
Start claimed, rate-limited jobs on time: hold them until their tokens are due, and spend a token at each start.

The jobs of one key in a process share their tokens. The last job to leave gives the unspent ones back.
"""

from __future__ import annotations

import sys
import threading
import time
from bisect import insort
from collections import deque
from collections.abc import Callable, Container, Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from django_pgbus.limits.rate import pacing, tokens
from django_pgbus.limits.rate.tokens import Token
from django_pgbus.queues.message import Delivery
from django_pgbus.signals import report_error

TIMER_IDLE_SECONDS: Final = 1.0  # the timer thread ends after this long without a job
# The minimum time between two calls of `on_capacity`, which tells the consumer that it may be able to claim more
# jobs.
CAPACITY_REPORT_SECONDS: Final = 0.05
MAX_EXPIRED_PER_JOB: Final = 20  # a job gives up its thread once more than this many of its tokens have expired unspent
SWITCH_SECONDS: Final = 0.0005  # the shortened value for `sys.setswitchinterval()`
# A job is passed to its thread a little before its token is due: by a third of the lead time (`clock.lead`), but at most
# by a quarter of the interval between tokens.
EARLY_LEAD_DIVISOR: Final = 3
EARLY_INTERVAL_DIVISOR: Final = 4


class _SwitchInterval:
    """
    Makes Python pass the GIL on sooner while rate-limited jobs are about to start.

    By default, a CPU-bound thread keeps the GIL for 5 ms at a time, and running one SQL statement acquires the GIL many
    times. With a few such threads, taking a token would last half a second, and the token would expire before its job woke.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._users: set[object] = set()
        self._usual_interval = 0.0

    def shorten(self, user: object, *, wanted: bool) -> None:
        """Record whether the caller, `user`, needs a short GIL switch interval. Restore the usual one if no caller does."""
        if wanted == (user in self._users):
            return  # Nothing has changed.
        with self._lock:
            if not self._users:
                self._usual_interval = sys.getswitchinterval()
            if wanted:
                self._users.add(user)
            else:
                self._users.discard(user)
            interval = min(SWITCH_SECONDS, self._usual_interval) if self._users else self._usual_interval
            sys.setswitchinterval(interval + 1e-7)  # Python truncates the value to whole microseconds.


switch_interval: Final = _SwitchInterval()


class QueueGroup(Protocol):
    """The worker's queue group that a job was claimed for."""

    def put_first(self, delivery: Delivery) -> None:
        """Run the job next."""


class _HeldJob(NamedTuple):
    """A claimed job, and the monotonic time at which to pass it to its queue group."""

    due: float
    group: QueueGroup
    delivery: Delivery


class _Purse:
    """
    The unspent tokens that this process has for one key and limit.

    The key's claimed jobs share these tokens. A job that reaches a thread late then uses a later token, instead of making
    every job late.
    """

    def __init__(self) -> None:
        self.tokens: list[Token] = []  # earliest first
        self.expired: list[Token] = []  # to be given back
        self.unstarted_jobs: set[Start] = set()
        self.refilling = threading.Lock()  # held by the one thread that gets new tokens from the database


class Start:
    """Decides when one claimed job may start, by setting a token aside and spending it. Implements `StartGate`."""

    def __init__(self, paced: PacedJobs, purse: _Purse, delivery: Delivery, original_token: Token) -> None:
        self._paced = paced
        self.purse = purse  # the tokens that this job shares with the other claimed jobs of its key
        self._delivery = delivery
        self._original_token = original_token  # the token that the job was claimed with, which tells its key and limit
        self.token: Token | None = None  # the token that is set aside for the job
        self._expired_count = 0  # how many tokens have expired while they were set aside for the job

    def reserve(self) -> bool:
        """Set a token aside for the job, from the database if necessary. Return False if none is due soon."""
        if self._expired_count > MAX_EXPIRED_PER_JOB:
            return False
        if self._take_from_purse():
            return True
        with self.purse.refilling:
            # Another thread may have refilled the purse while this one waited for the lock.
            return self._take_from_purse() or self._refill_purse()

    def _refill_purse(self) -> bool:
        """
        Exchange the expired tokens for new ones, for all jobs that lack one. Return whether this job got a token.

        The new tokens go into the *purse*, which this process's claimed jobs of one key share.
        """
        with self._paced.lock:
            expired = self.purse.expired
            self.purse.expired = []
            count = sum(job.token is None for job in self.purse.unstarted_jobs)
        try:
            fresh = pacing.exchange(self._original_token, expired, count)
        except Exception as error:
            report_error("replacement of a rate limit's token", error)
            return False
        with self._paced.lock:
            if fresh is None:  # Nothing was exchanged, so the tokens must still be given back.
                self.purse.expired += expired
            elif fresh:
                self.token = fresh[0]
                self.purse.tokens = sorted(self.purse.tokens + fresh[1:])
        return self.token is not None

    def _take_from_purse(self) -> bool:
        """If the job has no token, give it the earliest valid one that its key's jobs share. Return whether it has one."""
        purse = self.purse
        with self._paced.lock:
            now = time.monotonic()
            while purse.tokens and self.token is None:
                token = purse.tokens.pop(0)
                if now < token.latest:
                    self.token = token
                else:
                    purse.expired.append(token)
            del purse.expired[: -tokens.MAX_GIVEN_BACK]  # Cap the list. Older tokens are not refunded.
        return self.token is not None

    def spend(self) -> float | None:
        """Spend the token and return 0 if it is due. Return the seconds to wait if it is not, and None if it has expired."""
        with self._paced.lock:
            now = time.monotonic()
            if self.token is None:
                return None
            if now < self.token.earliest:
                return self.token.earliest - now
            if now > self.token.latest:
                self.purse.expired.append(self.token)
                self.token = None
                self._expired_count += 1
                return None
            # The job counts as started, so `close()` will not return its token.
            self.purse.unstarted_jobs.discard(self)
            return 0.0

    def close(self) -> None:
        """Record that the job has ended or will not start here. The last job of a key gives back the unspent tokens."""
        with self._paced.lock:
            purse = self.purse
            if self in purse.unstarted_jobs:  # The job has not started, so another job can use its token.
                purse.unstarted_jobs.remove(self)
                if self.token is not None:
                    insort(purse.tokens, self.token)
            if purse.unstarted_jobs:
                return  # The key's other jobs may still need the shared tokens.
            unspent = purse.expired + purse.tokens
            purse.expired = []
            purse.tokens = []
            purse_key = (self._original_token.key, self._original_token.rate)
            if self._paced.purses.get(purse_key) is purse:  # A later claim may have created a new purse for the key.
                del self._paced.purses[purse_key]
        if unspent:
            self._paced.unspent.extend(unspent)
            self._paced.on_capacity()  # Wake the thread that claims jobs, which gives the tokens back.

    def refuse(self) -> None:
        """Pass a job that got no token to the thread that claims jobs, which parks it again."""
        self._paced.refused.append(self._delivery)
        self._paced.on_capacity()


class PacedJobs:
    """
    Holds claimed jobs until their tokens are due, so that they wait without a thread.

    One timer thread passes the jobs to their queue groups. The consumer (the thread that claims jobs) cannot do that on
    time, because it may be waiting for the database.
    """

    def __init__(self, on_capacity: Callable[[], None]) -> None:
        self.on_capacity = on_capacity
        self.lock = threading.Lock()  # guards the purses
        self.purses: dict[object, _Purse] = {}  # the unspent tokens that jobs share, by (key, limit)
        self.unspent: deque[Token] = deque()  # for the consumer to give back
        self.refused: deque[Delivery] = deque()  # for the consumer to park
        self._changed = threading.Condition()  # guards the next two fields, and wakes the timer
        self._has_timer = False
        self._held_jobs: list[_HeldJob] = []  # soonest first

    def hold(self, group: QueueGroup, deliveries: Sequence[Delivery]) -> list[Delivery]:
        """Hold back the jobs that were claimed with a token, and return the others."""
        if all(delivery.rate_token is None for delivery in deliveries):
            return list(deliveries)
        with self._changed, self.lock:
            for delivery in deliveries:
                if (token := delivery.rate_token) is not None:
                    # Move the token to the *purse* that the key's jobs share. `Start` draws one when the job is to run.
                    purse = self.purses.setdefault((token.key, token.rate), _Purse())
                    start = Start(self, purse, delivery, token)
                    delivery.start = start
                    delivery.rate_token = None
                    purse.unstarted_jobs.add(start)
                    insort(purse.tokens, token)
                    # Pass the job on a little early: while threads compete for the GIL, it takes a while to reach its task.
                    early_by = min(tokens.clock.lead / EARLY_LEAD_DIVISOR, token.rate.interval / EARLY_INTERVAL_DIVISOR)
                    held = _HeldJob(token.earliest - early_by, group, delivery)
                    insort(self._held_jobs, held, key=lambda job: job.due)
            if not self._has_timer:
                self._start_timer()
            self._changed.notify()
        return [delivery for delivery in deliveries if delivery.start is None]

    def forgo(self, deliveries: Iterable[Delivery]) -> None:
        """Give up the tokens of claimed jobs that will not start now."""
        for delivery in deliveries:
            if delivery.start is not None:  # `hold()` has already pooled the job's token with the others of its key.
                delivery.start.close()
            elif delivery.rate_token is not None:
                self.unspent.append(delivery.rate_token)
                delivery.rate_token = None

    def take_refused(self) -> list[Delivery]:
        """Remove and return the jobs for which their thread could not get a token."""
        return [self.refused.popleft() for _ in range(len(self.refused))]

    def give_back(self) -> bool:
        """Give back the unspent tokens, and return whether there were any."""
        if not self.unspent:
            return False
        # After an error the tokens are dropped. The commit may have succeeded, and a second refund would break the limit.
        unspent = [self.unspent.popleft() for _ in range(len(self.unspent))]
        to_retry = pacing.give_back(unspent)
        self.unspent.extend(to_retry)
        return True

    def count(self, group: QueueGroup) -> int:
        """Return the number of jobs that wait here for the queue group `group`. They count against its capacity."""
        if not self._held_jobs:
            return 0
        with self._changed:
            return sum(job.group is group for job in self._held_jobs)

    def take(self, queues: Container[str] | None = None) -> list[Delivery]:
        """Remove and return the jobs of these queues, or all jobs."""
        with self._changed:
            taken = [job.delivery for job in self._held_jobs if queues is None or job.delivery.queue in queues]
            self._held_jobs = [job for job in self._held_jobs if job.delivery not in taken]
        return taken

    def _start_timer(self) -> None:
        """Start the timer thread. The caller must hold `_changed`."""
        try:
            threading.Thread(target=self._run_timer, name="pgbus-rate-timer", daemon=True).start()
        except RuntimeError as error:
            report_error("start of a thread", error)
            # Pass the jobs on early. Each pool thread then sleeps until its job's start time.
            for job in self._held_jobs:
                job.group.put_first(job.delivery)
            self._held_jobs = []
        else:
            self._has_timer = True

    def _run_timer(self) -> None:
        """Pass each job to its queue group at its start time. End when no job has been held for a while."""
        reported_at = 0.0
        with self._changed:
            while self._held_jobs or self._changed.wait_for(lambda: self._held_jobs, TIMER_IDLE_SECONDS):
                now = time.monotonic()
                if (wait := self._held_jobs[0].due - now) > 0:
                    self._changed.wait(wait)
                    continue
                job = self._held_jobs.pop(0)
                job.group.put_first(job.delivery)
                # There may be room to claim more jobs now. Tell the consumer, but do not wake it for every job.
                if not self._held_jobs or now - reported_at > CAPACITY_REPORT_SECONDS:
                    reported_at = now
                    self.on_capacity()
            self._has_timer = False
