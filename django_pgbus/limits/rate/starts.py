"""Start claimed, rate-limited jobs on time: hold them until their tokens are due, and spend a token at each start."""

from __future__ import annotations

import sys
import threading
import time
from bisect import insort
from collections import deque
from collections.abc import Callable, Container, Iterable, Sequence
from typing import Final, Protocol

from django_pgbus.limits.rate import pacing, tokens
from django_pgbus.limits.rate.tokens import Token
from django_pgbus.queues.message import Delivery
from django_pgbus.signals import report_error

TIMER_IDLE_SECONDS: Final = 1.0
# The minimum time between two calls of `on_capacity`, which tells the consumer that it may be able to claim more
# jobs.
CAPACITY_REPORT_SECONDS: Final = 0.05
MAX_MISSES: Final = 20  # a job that has missed this many tokens in a row gives up its thread
SWITCH_SECONDS: Final = 0.0005


class _SwitchInterval:
    """
    Makes Python pass the GIL on sooner while rate-limited jobs are about to start.

    A thread that computes keeps the GIL for 5 ms, and a statement needs it many times. Beside a few such threads, taking a
    token would last half a second, and waking for it would take longer than the token is valid.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._users: set[object] = set()
        self._usual = 0.0

    def shorten(self, user: object, *, wanted: bool) -> None:
        """Record whether `user` needs the short interval. The usual one returns when no user does."""
        if wanted == (user in self._users):
            return
        with self._lock:
            if not self._users:
                self._usual = sys.getswitchinterval()
            self._users ^= {user}
            # Python truncates the value to whole microseconds.
            sys.setswitchinterval((min(SWITCH_SECONDS, self._usual) if self._users else self._usual) + 1e-7)


switch_interval: Final = _SwitchInterval()


class QueueGroup(Protocol):
    """The worker's queue group that a job was claimed for."""

    def put_first(self, delivery: Delivery) -> None:
        """Run the job next."""


class _Purse:
    """
    The unspent tokens that this process has for one key and limit.

    Its jobs share them. A job that reaches a thread late then uses a later token, instead of making every job late.
    """

    def __init__(self) -> None:
        self.tokens: list[Token] = []  # earliest first
        self.expired: list[Token] = []  # to be given back
        self.jobs: set[Start] = set()  # the jobs that have not started
        self.refilling = threading.Lock()


class Start:
    """The `StartGate` of a claimed job. See `queues/message.py`."""

    def __init__(self, paced: PacedJobs, purse: _Purse, delivery: Delivery, first: Token) -> None:
        self._paced, self.purse, self._delivery, self._first = paced, purse, delivery, first
        self.token: Token | None = None
        self._misses = 0

    def reserve(self) -> bool:
        """Set a token aside for the job, from the database if necessary. Return False if none is due soon."""
        if self._misses > MAX_MISSES:
            return False
        if self._pick():
            return True
        with self.purse.refilling:
            if self._pick():
                return True
            with self._paced.lock:
                expired, self.purse.expired = self.purse.expired, []
                count = sum(job.token is None for job in self.purse.jobs)
            try:
                fresh = pacing.exchange(self._first, expired, count)
            except Exception as error:
                report_error("replacement of a rate limit's token", error)
                return False
            with self._paced.lock:
                if fresh is None:
                    self.purse.expired += expired
                elif fresh:
                    self.token = fresh[0]
                    self.purse.tokens = sorted(self.purse.tokens + fresh[1:])
        return self.token is not None

    def _pick(self) -> bool:
        purse = self.purse
        with self._paced.lock:
            now = time.monotonic()
            while purse.tokens and self.token is None:
                token = purse.tokens.pop(0)
                if now < token.latest:
                    self.token = token
                else:
                    purse.expired.append(token)
            del purse.expired[: -tokens.MAX_GIVEN_BACK]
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
                self._misses += 1
                return None
            self.purse.jobs.discard(self)
            return 0.0

    def close(self) -> None:
        """Record that the job has ended or will not start here. The last job of a key gives back the unspent tokens."""
        with self._paced.lock:
            purse = self.purse
            if self in purse.jobs:
                purse.jobs.remove(self)
                if self.token is not None:
                    insort(purse.tokens, self.token)
            if purse.jobs:
                return
            unspent, purse.expired, purse.tokens = purse.expired + purse.tokens, [], []
            if self._paced.purses.get(name := (self._first.key, self._first.rate)) is purse:
                del self._paced.purses[name]
        if unspent:
            self._paced.unspent.extend(unspent)
            self._paced.on_capacity()

    def refuse(self) -> None:
        """Have the consumer park the job again."""
        self._paced.refused.append(self._delivery)
        self._paced.on_capacity()


class PacedJobs:
    """
    Holds claimed jobs until their tokens are due, so that they wait without a thread.

    One timer thread passes them on, because the consumer would be late while it waits for the database.
    """

    def __init__(self, on_capacity: Callable[[], None]) -> None:
        self.on_capacity = on_capacity
        self.lock = threading.Lock()  # guards the purses
        self.purses: dict[object, _Purse] = {}
        self.unspent: deque[Token] = deque()  # for the consumer to give back
        self.refused: deque[Delivery] = deque()  # for the consumer to park
        self._changed = threading.Condition()
        self._has_timer = False
        self._jobs: list[tuple[float, QueueGroup, Delivery]] = []

    def hold(self, group: QueueGroup, deliveries: Sequence[Delivery]) -> list[Delivery]:
        """Hold back the jobs that were claimed with a token, and return the others."""
        if all(delivery.rate_token is None for delivery in deliveries):
            return list(deliveries)
        with self._changed, self.lock:
            for delivery in deliveries:
                if (token := delivery.rate_token) is not None:
                    purse = self.purses.setdefault((token.key, token.rate), _Purse())
                    delivery.start = start = Start(self, purse, delivery, token)
                    delivery.rate_token = None
                    purse.jobs.add(start)
                    insort(purse.tokens, token)
                    # Where threads compete for the GIL, a job needs a while to reach its task.
                    due = token.earliest - min(tokens.clock.lead / 3, token.rate.interval / 4)
                    insort(self._jobs, (due, group, delivery), key=lambda job: job[0])
            if not self._has_timer:
                self._start_timer()
            self._changed.notify()
        return [delivery for delivery in deliveries if delivery.start is None]

    def forgo(self, deliveries: Iterable[Delivery]) -> None:
        """Give up the tokens of claimed jobs that will not start now."""
        for delivery in deliveries:
            if delivery.start is not None:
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
        self.unspent.extend(pacing.give_back([self.unspent.popleft() for _ in range(len(self.unspent))]))
        return True

    def count(self, group: QueueGroup) -> int:
        """Return the number of jobs that wait here for the queue group `group`. They count against its capacity."""
        if not self._jobs:
            return 0
        with self._changed:
            return sum(owner is group for _, owner, _ in self._jobs)

    def take(self, queues: Container[str] | None = None) -> list[Delivery]:
        """Remove and return the jobs of these queues, or all jobs."""
        with self._changed:
            taken = [delivery for _, _, delivery in self._jobs if queues is None or delivery.queue in queues]
            self._jobs = [job for job in self._jobs if job[2] not in taken]
        return taken

    def _start_timer(self) -> None:
        try:
            threading.Thread(target=self._run_timer, name="pgbus-rate-timer", daemon=True).start()
        except RuntimeError as error:
            report_error("start of a thread", error)
            # Pass the jobs on early. Each pool thread then sleeps until its job's start time.
            for _, group, delivery in self._jobs:
                group.put_first(delivery)
            self._jobs = []
        else:
            self._has_timer = True

    def _run_timer(self) -> None:
        """Pass each job to its queue group at its start time. End when no job has been held for a while."""
        reported_at = 0.0
        with self._changed:
            while self._jobs or self._changed.wait_for(lambda: self._jobs, TIMER_IDLE_SECONDS):
                now = time.monotonic()
                if (wait := self._jobs[0][0] - now) > 0:
                    self._changed.wait(wait)
                    continue
                _, group, delivery = self._jobs.pop(0)
                group.put_first(delivery)
                if not self._jobs or now - reported_at > CAPACITY_REPORT_SECONDS:
                    reported_at = now
                    self.on_capacity()
            self._has_timer = False
