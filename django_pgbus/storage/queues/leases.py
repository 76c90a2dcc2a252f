"""
Track the jobs that this process has claimed, and renew all their leases in one statement that never waits for a lock.

A job is in `HeldDeliveries` from its claim until its outcome is stored or it is requeued. At each heartbeat, the heartbeat
thread calls `renew()`, and then stops the runs that have lost their lease or were cancelled. If that thread is blocked, the
supervisor calls `renew()` for it.

A run is marked as `superseded` if its lease is overdue (not renewed in time, by this process's clock) or gone (as the
database has shown). Its `LeaseDoubt` says which.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from django_pgbus import features
from django_pgbus.storage.queues import lease_sql
from django_pgbus.storage.queues.message import Delivery, identity_arrays, identity_of
from django_pgbus.storage.queues.run_state import FLAG_TO_CHILD, RunState


class LeaseDoubt(RunState):
    """
    Why a run is marked as `superseded`.

    That flag is never cleared, even after a late renewal: an interrupt may already be on its way to the job's thread, and
    the flag explains it.
    """

    # The lease was not renewed in time. It may yet be, for example after a restart of the database.
    was_overdue: bool = field(default=False, metadata=FLAG_TO_CHILD)
    # The database has shown that the lease is lost.
    is_gone: bool = field(default=False, metadata=FLAG_TO_CHILD)


def mark_overdue(delivery: Delivery) -> None:
    """Record that no heartbeat has renewed the job's lease in time."""
    LeaseDoubt.of(delivery).was_overdue = True  # This comes first, because `superseded` alone counts as a lost lease.
    delivery.superseded = True


def mark_lost(delivery: Delivery) -> None:
    """Record that the database no longer has the job's lease."""
    LeaseDoubt.of(delivery).is_gone = True
    delivery.superseded = True


class HeldDeliveries:
    """The jobs that this process has claimed and whose outcome it has not stored yet. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._by_id: dict[int, Delivery] = {}

    def add(self, deliveries: Iterable[Delivery]) -> list[Delivery]:
        """
        Register newly claimed jobs, and return any earlier claims of the same jobs that they replace.

        The earlier claims are marked as superseded here, because the heartbeat no longer checks them.
        """
        replaced = []
        with self._lock:
            for delivery in deliveries:
                earlier = self._by_id.get(delivery.id)
                # Say a job's lease expired while it was running here, and this process has claimed the job again. The
                # earlier run must then be stopped, unless it has already ended.
                if earlier is not None and earlier is not delivery and not earlier.ended:
                    mark_lost(earlier)
                    replaced.append(earlier)
                self._by_id[delivery.id] = delivery
        return replaced

    def drop(self, deliveries: Iterable[Delivery]) -> list[Delivery]:
        """
        Stop tracking finished or requeued jobs, and return those that this process has not claimed again meanwhile.

        The caller tells the supervisor to forget the returned jobs. It must keep a job that was claimed again, to requeue
        it if this process dies.
        """
        no_longer_held = []
        with self._lock:
            for delivery in deliveries:
                # If a newer claim of the same job has replaced this one, leave the newer one in place.
                if self._by_id.get(delivery.id) is delivery:
                    del self._by_id[delivery.id]
                if delivery.id not in self._by_id:
                    no_longer_held.append(delivery)
        return no_longer_held

    def all(self) -> list[Delivery]:
        """Return all claimed jobs, sorted by job id."""
        with self._lock:
            return [self._by_id[id] for id in sorted(self._by_id)]

    def has(self, delivery: Delivery) -> bool:
        """Return True if this exact claim of a job, not just another claim of the same job, is still registered."""
        return self._by_id.get(delivery.id) is delivery

    def __len__(self) -> int:
        return len(self._by_id)


@dataclass(slots=True)
class RenewalResult:
    """The claimed jobs that a heartbeat found to have lost their lease, or to have a new cancel request."""

    superseded: list[Delivery] = field(default_factory=list)
    discarded: list[Delivery] = field(default_factory=list)


def renew(held: HeldDeliveries, lease: float) -> RenewalResult:
    """
    Renew all leases of this process, and return the jobs that lost their lease or have a new cancel request.

    The features' `on_renewed` hooks renew what else the jobs hold, such as concurrency slots.

    Locks: messages.
    """
    deliveries = held.all()
    if not deliveries:
        return RenewalResult()

    sent_at = time.monotonic()
    # Has an entry for each renewed job.
    discard_requested: dict[int, bool] = dict(
        lease_sql.RENEW.tuples(
            **identity_arrays(deliveries),
            started=[delivery.started for delivery in deliveries],  # Once this is stored, a crash counts as an attempt.
            lease=f"{lease} seconds",
        )
    )
    renewed = [delivery for delivery in deliveries if delivery.id in discard_requested]
    not_renewed = [delivery for delivery in deliveries if delivery.id not in discard_requested]

    # Record the renewals before the hooks run, since they may fail. The job's lease alone decides who may run the job.
    for delivery in renewed:
        _record_renewal(delivery, sent_at)

    # Run the hooks before setting `discard` or `superseded` below. Only the call that sets such a flag returns the job, so
    # if a hook raised afterwards, the caller would never learn of it.
    _renew_slots_and_event_claims(renewed)

    newly_discarded = [delivery for delivery in renewed if discard_requested[delivery.id] and not delivery.discard]
    for delivery in newly_discarded:
        delivery.discard = True

    return RenewalResult(superseded=_mark_superseded(held, not_renewed), discarded=newly_discarded)


def _record_renewal(delivery: Delivery, sent_at: float) -> None:
    """Record that the job's lease counts from `sent_at`, the monotonic time at which its renewal was sent."""
    # Until the first renewal, `confirmed_at` is the time of the claim. Save that time before overwriting it.
    # `claim_sent_at` starts as infinity, so only the first renewal changes it.
    delivery.claim_sent_at = min(delivery.claim_sent_at, delivery.confirmed_at)
    delivery.confirmed_at = sent_at


def _renew_slots_and_event_claims(renewed: list[Delivery]) -> None:
    # Only a job with constraints can hold anything besides its lease.
    constrained = [delivery for delivery in renewed if delivery.constraints is not None]
    if constrained:
        for on_renewed in features.attributes("hooks", "on_renewed"):
            on_renewed(constrained)


def _mark_superseded(held: HeldDeliveries, not_renewed: list[Delivery]) -> list[Delivery]:
    """Mark the jobs that have lost their lease, and return those whose runs the caller has yet to stop."""
    if not not_renewed:
        return []

    # The renewal also skips rows that are only locked. Read the rows without a lock, to tell those from lost leases.
    rows = lease_sql.LEASES.tuples(ids=[delivery.id for delivery in not_renewed])
    leased_claims = {(id, number, claimed_at) for id, number, claimed_at, is_leased in rows if is_leased}

    runs_to_stop = []
    for delivery in not_renewed:
        if identity_of(delivery) in leased_claims:
            continue

        # The row is also gone if this process has just stored the job's outcome. Do not report that as a lost lease.
        if delivery.ended or not held.has(delivery):
            continue

        # A run that is already marked has usually been told to stop. But say its lease was only overdue, as during a
        # restart of the database, and a later renewal succeeded. The run has then gone on with the mark still set, and
        # must be told again. Ask this before `mark_lost()`, which ensures that it is told only once.
        doubt = LeaseDoubt.of(delivery)
        was_only_overdue = doubt.was_overdue and not doubt.is_gone
        has_gone_on = was_only_overdue and not is_overdue(delivery.confirmed_at, delivery.lease)
        if has_gone_on or not delivery.superseded:
            runs_to_stop.append(delivery)
        mark_lost(delivery)
    return runs_to_stop


# --- Renewals by the supervisor -----------------------------------------------------------------------------
# While a long C call holds a worker's GIL, its heartbeat thread cannot run, so the supervisor renews the leases instead.
# The worker must count those renewals, or it would conclude that its leases have expired.


def _no_renewals() -> tuple[float, float]:
    """Return a period that never begins, for a process that has no supervisor to renew its leases."""
    # With a start at infinity, `last_confirmed()` finds that no renewal came in time, and uses the process's own.
    first_committed_at = math.inf
    last_sent_at = -math.inf
    return first_committed_at, last_sent_at


# A hook that returns the period in which the supervisor last kept this worker's leases alive, as two monotonic times:
# (when its first renewal was committed, when its last renewal was sent). The leases never expired between the two.
# A supervised worker process replaces this default.
supervisor_renewals: Callable[[], tuple[float, float]] = _no_renewals

# A hook that tells the supervisor which stream entries this process has leased for a consumer group, so that the
# supervisor can renew those leases. It does nothing until a supervised worker process replaces it.
report_ranges: Callable[[str, Sequence[object]], None] = lambda group, leases: None  # noqa: E731


def last_confirmed(confirmed_at: float, lease: float) -> float:
    """
    Return when a lease was last renewed, either by this process or by its supervisor.

    `confirmed_at` is the monotonic time of this process's own last claim or renewal, and `lease` is in seconds.
    """
    first_committed_at, last_sent_at = supervisor_renewals()

    # The supervisor's renewals count only if the first was committed before the lease expired. Otherwise another worker
    # may have taken the job in between.
    renewed_in_time = first_committed_at <= confirmed_at + lease
    return max(confirmed_at, last_sent_at) if renewed_in_time else confirmed_at


def is_overdue(confirmed_at: float, lease: float) -> bool:
    """Return whether a lease of `lease` seconds has expired by this process's clock. The database may not agree."""
    return last_confirmed(confirmed_at, lease) < time.monotonic() - lease
