"""Return claimed jobs that will not start in this process to their queues."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from django_pgbus import signals
from django_pgbus.jobs import recover
from django_pgbus.limits.rate import pacing
from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.worker.claiming.rate_pacer import RatePacer
from django_pgbus.worker.reports import Reporter

CONTENDED_RETRY_SECONDS: Final = 0.25  # between retries for a job that needs a row locked by another transaction


class Requeuer:
    """Requeues claimed jobs. If an error or a locked row prevents that, it keeps the job and tries again later."""

    def __init__(self, held: HeldDeliveries, reporter: Reporter, pacer: RatePacer, sender: type) -> None:
        self._held = held
        self._reporter = reporter
        self._pacer = pacer
        self._sender = sender  # the `sender` of the signal `jobs_handed_back`
        self._jobs: list[Delivery] = []
        self._retry_at = 0.0

    @property
    def has_leftovers(self) -> bool:
        """Return whether a job or a rate token has yet to be returned."""
        return bool(self._jobs or self._pacer.paced.unspent)

    def add(self, deliveries: Iterable[Delivery]) -> None:
        """Keep these jobs for the next `flush()`."""
        self._jobs.extend(deliveries)

    @contextmanager
    def on_error(self, deliveries: list[Delivery]) -> Iterator[None]:
        """If the block raises, keep these jobs for the next `flush()` to requeue."""
        try:
            yield
        except BaseException:  # A signal receiver may even raise SystemExit.
            # Leave out the rate-limited jobs that a timer is already set to start. Only those have a `start`.
            self.add(one for one in deliveries if one.start is None)
            raise

    def requeue(self, deliveries: Sequence[Delivery]) -> None:
        """Requeue these jobs now. If `deliveries` is empty, requeue the jobs left from earlier calls once a retry is due."""
        self._jobs.extend(deliveries)
        if deliveries or (self._jobs and time.monotonic() >= self._retry_at):
            self.flush()

    def requeue_leftovers(self) -> None:
        """Requeue the jobs that got no rate token, and those that an error or a row lock has kept here."""
        self.requeue(self._pacer.paced.take_refused())

    def flush(self) -> None:
        """Requeue all jobs whose rows are not locked."""
        if not self._jobs:
            return
        rate_limited = [one for one in self._jobs if one.start is not None or one.rate_token is not None]
        self._pacer.paced.forgo(self._jobs)  # Give up their rate tokens.
        # Park rate-limited jobs again. Requeueing would put them at the back of their queue, behind younger jobs.
        parked = pacing.park_again(rate_limited)
        if parked:
            self._pacer.scanner.on_parked()
        others = [one for one in self._jobs if one not in parked]
        requeued, locked = recover.requeue_uncontested(others) if others else ([], [])
        no_longer_held = set(self._jobs).difference(locked)
        self._jobs = locked
        self._retry_at = time.monotonic() + CONTENDED_RETRY_SECONDS if locked else 0.0
        if no_longer_held:
            self._reporter.ended(self._held.drop(no_longer_held))
            signals.jobs_handed_back.send_robust(sender=self._sender, count=len(requeued) + len(parked))
