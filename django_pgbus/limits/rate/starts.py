"""
Start claimed, rate-limited jobs on time: hold them until their tokens are due, and spend a token at each start.

A job is claimed shortly before its token is due. The token is valid only for a short time, such as 24 ms.

The consumer gives each job to `PacedJobs.hold()`, and a timer thread passes it to its queue group when its token is almost
due. The job's thread then spends a token through its `Start`, just before it calls the task.

This process's claimed jobs of one key share their tokens, which keeps them punctual. Say A has the token for second 10.0
and B the one for 10.1, but no thread is free until 10.1. A's token has expired, so A uses B's, and only B needs a new one.
"""

from __future__ import annotations

import math
import sys
import threading
import time
from bisect import insort
from collections import deque
from collections.abc import Callable, Container, Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from django_pgbus.limits.rate import pacing, tokens
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.limits.rate.tokens import Token
from django_pgbus.signals import report_error
from django_pgbus.storage.queues.message import Delivery

TIMER_IDLE_SECONDS: Final = 1.0  # the timer thread ends after this long without a job
CAPACITY_REPORT_SECONDS: Final = 0.05  # how often the timer tells the consumer that there may be room for more jobs
MAX_EXPIRED_PER_JOB: Final = 20  # a job gives up its thread once more than this many of its tokens have expired unspent

SWITCH_SECONDS: Final = 0.0005  # the shortened value for `sys.setswitchinterval()`
# Python truncates that value to whole microseconds. Adding this keeps a rounding error from costing a microsecond.
SWITCH_ROUNDING_SECONDS: Final = 1e-7

# A job is passed to its thread a little before its token is due: by a third of the lead time (`clock.lead`), but at most
# by a quarter of the interval between tokens. With a lead time of 12 ms and an interval of 100 ms, that is 4 ms early.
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
        self._requesters: set[object] = set()  # those who need the short interval now
        self._usual_interval = 0.0  # the interval to restore, read before it is shortened

    def shorten(self, requester: object, *, wanted: bool) -> None:
        """
        Record whether `requester` needs Python to switch threads more often, so that its rate-limited jobs start on time.

        The interval applies to the whole interpreter, so the usual one is restored only when no requester is left.
        """
        was_wanted = requester in self._requesters
        if wanted == was_wanted:
            return

        with self._lock:
            if not self._requesters:  # The interval is not shortened yet, so this is the value to restore.
                self._usual_interval = sys.getswitchinterval()

            if wanted:
                self._requesters.add(requester)
            else:
                self._requesters.discard(requester)

            # If the project has set an even shorter interval, keep that.
            interval = min(SWITCH_SECONDS, self._usual_interval) if self._requesters else self._usual_interval
            sys.setswitchinterval(interval + SWITCH_ROUNDING_SECONDS)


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


class _SharedTokens:
    """The unspent tokens that this process's claimed jobs of one key and limit share."""

    def __init__(self) -> None:
        self.tokens: list[Token] = []  # earliest first
        self.expired: list[Token] = []  # to be given back
        self.unstarted_jobs: set[Start] = set()  # the jobs that have not spent a token yet
        self.refilling = threading.Lock()  # held by the one thread that gets new tokens from the database


class Start:
    """Decides when one claimed job may start, by setting a token aside and spending it. Implements `StartGate`."""

    def __init__(self, paced: PacedJobs, shared: _SharedTokens, delivery: Delivery, original_token: Token) -> None:
        self._paced = paced  # Its `lock` guards the shared tokens and `token`.
        self.shared = shared
        self._delivery = delivery
        self._original_token = original_token  # the token that the job was claimed with, which tells its key and limit
        self.token: Token | None = None  # the token that is set aside for the job
        self._expired_count = 0  # how many tokens have expired while they were set aside for the job

    def reserve(self) -> bool:
        """Set a token aside for the job, from the database if necessary. Return False if none is due soon."""
        # Say the process is so overloaded that each token expires before the job can spend it. Do not try forever.
        if self._expired_count > MAX_EXPIRED_PER_JOB:
            return False

        if self._take_shared_token():
            return True

        with self.shared.refilling:  # One thread asks the database for all of the key's jobs.
            # Another thread may have got new tokens while this one waited for the lock.
            return self._take_shared_token() or self._refill_shared_tokens()

    def _refill_shared_tokens(self) -> bool:
        """
        Exchange the expired shared tokens for new ones, for all jobs that lack one. Return whether this job got a token.

        The caller must hold `shared.refilling`.
        """
        with self._paced.lock:
            expired = self.shared.expired
            self.shared.expired = []
            jobs_without_token = sum(job.token is None for job in self.shared.unstarted_jobs)

        # Do not hold the lock while the database answers, because the jobs of all keys need it to start.
        try:
            fresh = pacing.exchange(self._original_token, expired, jobs_without_token)
        except Exception as error:
            # The expired tokens are dropped. The commit may have succeeded, and a second refund would break the limit.
            report_error("replacement of a rate limit's token", error)
            return False

        with self._paced.lock:
            if fresh is None:  # The exchange could not run, so the expired tokens must still be given back.
                self.shared.expired += expired
            elif fresh:  # The list is empty if no token is due soon.
                self.token = fresh[0]  # This job takes the earliest, and the other jobs share the rest.
                self.shared.tokens = sorted(self.shared.tokens + fresh[1:])
        return self.token is not None

    def _take_shared_token(self) -> bool:
        """If the job has no token, give it the earliest valid one that its key's jobs share. Return whether it has one."""
        shared = self.shared
        with self._paced.lock:
            now = time.monotonic()
            while shared.tokens and self.token is None:
                token = shared.tokens.pop(0)
                if now < token.latest:
                    self.token = token
                else:
                    shared.expired.append(token)

            # Keep only the newest expired tokens, so that the list cannot grow forever. Older ones are not given back.
            del shared.expired[: -tokens.MAX_EXPIRED_TOKENS]
        return self.token is not None

    def spend(self) -> float | None:
        """
        Try to spend the token that `reserve()` has set aside. The job's thread calls this just before it calls the task.

        Return 0 if the token is spent, so the job must start at once. Return the seconds to wait if it is not due yet.
        Return None if the job has no valid token, and must call `reserve()` again.
        """
        with self._paced.lock:
            now = time.monotonic()
            if self.token is None:
                return None

            if now < self.token.earliest:
                return self.token.earliest - now

            if now > self.token.latest:  # The token has expired. It is given back later.
                self.shared.expired.append(self.token)
                self.token = None
                self._expired_count += 1
                return None

            # The job counts as started, so `close()` will not return its token.
            self.shared.unstarted_jobs.discard(self)
            return 0.0

    def close(self) -> None:
        """Record that the job has ended or will not start here. The last job of a key gives back the unspent tokens."""
        with self._paced.lock:
            shared = self.shared
            if self in shared.unstarted_jobs:  # The job has not started, so another job can use its token.
                shared.unstarted_jobs.remove(self)
                if self.token is not None:
                    insort(shared.tokens, self.token)

            if shared.unstarted_jobs:
                return  # The key's other jobs may still need the shared tokens.

            # No job is left to start, so take the remaining tokens and forget the key.
            unspent = shared.expired + shared.tokens
            shared.expired = []
            shared.tokens = []

            # Another job that has ended may have removed this entry already, and a later claim may have created a new one.
            key_and_rate = (self._original_token.key, self._original_token.rate)
            if self._paced.shared_tokens.get(key_and_rate) is shared:
                del self._paced.shared_tokens[key_and_rate]

        if unspent:
            self._paced.unspent.extend(unspent)
            self._paced.on_capacity()  # Wake the consumer, which gives the tokens back.

    def refuse(self) -> None:
        """Pass a job that got no token to the consumer, which parks it again."""
        self._paced.refused.append(self._delivery)
        self._paced.on_capacity()  # Wake the consumer.


class PacedJobs:
    """
    Holds claimed jobs until their tokens are due, so that they wait without a thread.

    One timer thread passes the jobs to their queue groups. The consumer (the thread that claims jobs) cannot do that on
    time, because it may be waiting for the database.
    """

    def __init__(self, on_capacity: Callable[[], None]) -> None:
        self.on_capacity = on_capacity  # wakes the consumer

        self.lock = threading.Lock()  # guards `shared_tokens`
        self.shared_tokens: dict[tuple[str, Rate], _SharedTokens] = {}  # by (key, limit)

        # Any thread may append to these. They need no lock, because a deque's `append()` and `popleft()` are atomic.
        self.unspent: deque[Token] = deque()  # for the consumer to give back
        self.refused: deque[Delivery] = deque()  # for the consumer to park

        self._changed = threading.Condition()  # guards the next two fields, and wakes the timer
        self._has_timer = False
        self._held_jobs: list[_HeldJob] = []  # soonest first

    def hold(self, group: QueueGroup, deliveries: Sequence[Delivery]) -> list[Delivery]:
        """Hold back the jobs that were claimed with a token until it is almost due. Return the others, which can run now."""
        if all(delivery.rate_token is None for delivery in deliveries):  # Most claims have no token, and need no lock.
            return list(deliveries)

        with self._changed, self.lock:
            for delivery in deliveries:
                token = delivery.rate_token
                if token is None:
                    continue

                # Share the token with the key's other jobs. `Start` draws one when the job is to run.
                shared = self.shared_tokens.setdefault((token.key, token.rate), _SharedTokens())
                start = Start(self, shared, delivery, token)
                delivery.start = start  # The job's thread must pass this gate before it calls the task.
                delivery.rate_token = None
                shared.unstarted_jobs.add(start)
                insort(shared.tokens, token)

                # Pass the job on a little early: while threads compete for the GIL, it takes a while to reach its task.
                # That competition also lengthens the measured lead time, so a share of that serves as the estimate.
                early_by = min(tokens.clock.lead / EARLY_LEAD_DIVISOR, token.rate.interval / EARLY_INTERVAL_DIVISOR)
                held = _HeldJob(token.earliest - early_by, group, delivery)
                insort(self._held_jobs, held, key=lambda job: job.due)

            if not self._has_timer:
                self._start_timer()
            self._changed.notify()  # A new job may be due before the one that the timer waits for.

        # A job without a gate had no token, and is not held back.
        return [delivery for delivery in deliveries if delivery.start is None]

    def give_up_tokens(self, deliveries: Iterable[Delivery]) -> None:
        """Give up the tokens of claimed jobs that will not start now. Other jobs use them, or `give_back()` refunds them."""
        for delivery in deliveries:
            if delivery.start is not None:
                delivery.start.close()
            elif delivery.rate_token is not None:  # The job still has the token that it was claimed with.
                self.unspent.append(delivery.rate_token)
                delivery.rate_token = None

    def take_refused(self) -> list[Delivery]:
        """Remove and return the jobs for which their thread could not get a token."""
        # Other threads may append meanwhile, so remove the jobs one by one instead of copying and clearing.
        return [self.refused.popleft() for _ in range(len(self.refused))]

    def give_back(self) -> bool:
        """Refund the unspent tokens to their keys in the database, and return whether there were any."""
        if not self.unspent:
            return False

        # Remove the tokens first, so that an error drops them. The commit may have succeeded despite the error, and a
        # second refund would break the limit.
        unspent = [self.unspent.popleft() for _ in range(len(self.unspent))]
        tokens_of_locked_keys = pacing.give_back(unspent)
        self.unspent.extend(tokens_of_locked_keys)  # The next call tries these again.
        return True

    def count_held(self, group: QueueGroup, due_by: float = math.inf) -> int:
        """Return how many jobs of `group` are held back for tokens that are due by this monotonic time."""
        if not self._held_jobs:  # This is the usual case, and needs no lock.
            return 0

        with self._changed:
            return sum(job.group is group and job.due <= due_by for job in self._held_jobs)

    def take_held(self, queues: Container[str] | None = None) -> list[Delivery]:
        """Remove and return the held jobs of these queues, which have been paused, or all held jobs if `queues` is None."""
        with self._changed:
            taken = [job.delivery for job in self._held_jobs if queues is None or job.delivery.queue in queues]
            self._held_jobs = [job for job in self._held_jobs if job.delivery not in taken]
        return taken

    def _start_timer(self) -> None:
        """Start the timer thread. The caller must hold `_changed`."""
        try:
            threading.Thread(target=self._run_timer, name="pgbus-rate-timer", daemon=True).start()
        except RuntimeError as error:  # The system allows no more threads.
            report_error("start of a thread", error)

            # Pass the jobs on early. Each pool thread then sleeps until its job's start time.
            for job in self._held_jobs:
                job.group.put_first(job.delivery)
            self._held_jobs = []
        else:
            self._has_timer = True

    def _run_timer(self) -> None:
        """Pass each job to its queue group at its start time. End when no job has been held for a while."""
        capacity_reported_at = 0.0
        with self._changed:
            # If no job is held, wait for one. `wait_for()` returns the empty list if none has come in time.
            while self._held_jobs or self._changed.wait_for(lambda: self._held_jobs, TIMER_IDLE_SECONDS):
                now = time.monotonic()
                seconds_until_due = self._held_jobs[0].due - now
                if seconds_until_due > 0:
                    self._changed.wait(seconds_until_due)
                    continue  # Look again, because jobs may have been added or removed during the wait.

                job = self._held_jobs.pop(0)
                job.group.put_first(job.delivery)

                # There may be room to claim more jobs now. Tell the consumer, but do not wake it for every job.
                was_last_job = not self._held_jobs
                if was_last_job or now - capacity_reported_at > CAPACITY_REPORT_SECONDS:
                    capacity_reported_at = now
                    self.on_capacity()

            self._has_timer = False  # The next `hold()` starts a new thread.
