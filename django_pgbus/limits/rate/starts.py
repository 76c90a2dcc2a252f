"""Start rate-limited jobs on time in a worker: release them to their queue, and hold claimed ones until their turn."""

from __future__ import annotations

import threading
import time
from bisect import insort
from collections.abc import Callable, Container, Sequence
from typing import Final, Protocol

from django_pgbus.jobs import constraints
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks.execution.reporting import report_error

# The minimum time between two tries to move rate-limited jobs back to their queues. A rate limit key that another process
# has locked stays due, and would otherwise be retried in a tight loop.
MIN_RELEASE_SECONDS: Final = 0.02
TIMER_IDLE_SECONDS: Final = 1.0
# The minimum time between two calls of `on_capacity`, which tells the fetch loop that it may be able to claim more
# jobs.
CAPACITY_REPORT_SECONDS: Final = 0.05


class QueueGroup(Protocol):
    """The worker's queue group that a job was claimed for."""

    def put_first(self, delivery: Delivery) -> None:
        """Run the job next."""


class PacedJobs:
    """
    Holds claimed jobs until the start time that their rate limit gave them, earliest first.

    One timer thread starts them, because the fetch loop would miss start times while it waits for the database.
    """

    def __init__(self, on_capacity: Callable[[], None]) -> None:
        self._on_capacity = on_capacity
        self._changed = threading.Condition()
        self._has_timer = False
        self._jobs: list[tuple[float, QueueGroup, Delivery]] = []
        self.next_release = float("inf")  # the monotonic time at which waiting jobs are next released

    def release_in(self, seconds: float) -> None:
        """Record that jobs waiting for a rate limit must be moved back to their queues within `seconds`."""
        self.next_release = min(self.next_release, time.monotonic() + seconds)

    def on_parked(self, deliveries: Sequence[Delivery]) -> None:
        """
        If any of these jobs, just set aside to wait, has a rate limit, have the waiting jobs checked at once.

        The check moves the jobs that may start soon back to their queues.

        This process must do that itself, because no other process knows that the jobs are waiting.
        """
        if any(constraints.readable(delivery.constraints).get(BoundRate) for delivery in deliveries):
            self.release_in(0.0)

    def release_if_due(self) -> None:
        """
        If it is time, move the waiting jobs that their rate limit will soon allow to start back to their queues.

        If this fails, the next poll schedules another release.
        """
        if time.monotonic() >= self.next_release:
            self.next_release = float("inf")
            self.release_in(max(MIN_RELEASE_SECONDS, pacing.release_due()))

    def hold(self, group: QueueGroup, deliveries: Sequence[Delivery]) -> list[Delivery]:
        """Hold back the jobs whose rate limit has given them a start time, and return the others."""
        with self._changed:
            for delivery in deliveries:
                if delivery.start is not None:
                    insort(self._jobs, (delivery.start.earliest, group, delivery), key=lambda job: job[0])
            if self._jobs and not self._has_timer:
                self._start_timer()
            self._changed.notify()
        return [delivery for delivery in deliveries if delivery.start is None]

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
                    self._on_capacity()
            self._has_timer = False


def replace_missed_token(delivery: Delivery) -> None:
    """
    If the job has missed its start time, get a new one from the rate limit and sleep until then (under half a second).

    Requeueing would not help on a worker whose threads are always busy, because the job would be late again. If the
    rate limit allows no start that soon, the job keeps its missed start time and the executor requeues it.
    """
    if delivery.start is None:
        return
    if (now := time.monotonic()) <= delivery.start.latest:
        if now < delivery.start.earliest:  # This happens only if the timer thread could not be started.
            time.sleep(delivery.start.earliest - now)
        return
    bound = constraints.readable(delivery.constraints).get(BoundRate)
    try:
        window = pacing.replace_token(delivery, bound) if bound is not None else None
    except Exception as error:
        report_error("replacement of a rate limit's token", error)
        return
    if window is not None:
        delivery.start = window
        time.sleep(max(0.0, window.earliest - time.monotonic()))
