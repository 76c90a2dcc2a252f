"""Track the jobs that this process has claimed, and renew all their leases in one statement that never waits for a lock."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from django_pgbus import features
from django_pgbus.queues import lease_sql
from django_pgbus.queues.message import Delivery, token_arrays
from django_pgbus.queues.run_state import FLAG_TO_CHILD, RunState


class LeaseDoubt(RunState):
    """Why a run is marked as `superseded`. That flag is never cleared, because it explains an interrupt on its way."""

    # The lease was not renewed in time. It may yet be, for example after a restart of the database.
    was_overdue: bool = field(default=False, metadata=FLAG_TO_CHILD)
    # The database has shown that the lease is lost.
    is_gone: bool = field(default=False, metadata=FLAG_TO_CHILD)


class HeldDeliveries:
    """The jobs that this process has claimed and whose outcome it has not stored yet. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._by_id: dict[int, Delivery] = {}

    def add(self, deliveries: Iterable[Delivery]) -> list[Delivery]:
        """
        Register newly claimed jobs, and return any earlier claims of the same jobs that they replace.

        The earlier claims are marked as superseded (their lease is lost) here, because the heartbeat no longer checks
        them once they are replaced.
        """
        replaced = []
        with self._lock:
            for delivery in deliveries:
                older = self._by_id.get(delivery.id)
                if older is not None and older is not delivery and not older.ended:
                    LeaseDoubt.of(older).is_gone = True
                    older.superseded = True
                    replaced.append(older)
                self._by_id[delivery.id] = delivery
        return replaced

    def drop(self, deliveries: Iterable[Delivery]) -> list[Delivery]:
        """Stop tracking finished or requeued jobs, and return those that this process has not claimed again meanwhile."""
        gone = []
        with self._lock:
            for delivery in deliveries:
                if self._by_id.get(delivery.id) is delivery:
                    del self._by_id[delivery.id]
                if delivery.id not in self._by_id:
                    gone.append(delivery)
        return gone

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
    """The claimed jobs that a heartbeat found to have lost their lease, or to have a new discard request."""

    superseded: list[Delivery] = field(default_factory=list)
    discarded: list[Delivery] = field(default_factory=list)


def renew(held: HeldDeliveries, lease: float) -> RenewalResult:
    """
    Renew all leases of this process, and return the jobs that lost their lease or have a discard request.

    The renewal skips locked rows, so jobs that were not renewed are read again without a lock. Such a job counts as lost
    (`superseded`) only if its row is gone, has been claimed again, or has no lease. The features' `on_renewed` hooks run
    after the job leases are renewed.

    Locks: messages.
    """
    deliveries = held.all()
    if not deliveries:
        return RenewalResult()
    sent_at = time.monotonic()
    # For the id of each renewed job: whether it has a discard request.
    discard_requested = dict(
        lease_sql.RENEW.tuples(
            **token_arrays(deliveries),
            started=[d.started for d in deliveries],
            lease=f"{lease} seconds",
        )
    )
    renewed_ids = discard_requested.keys()
    for delivery in deliveries:
        if delivery.id in renewed_ids:
            # Until the first renewal, `confirmed_at` is the time of the claim. Save that time before overwriting it.
            # `claim_sent_at` starts as infinity, so only the first renewal changes it.
            delivery.claim_sent_at = min(delivery.claim_sent_at, delivery.confirmed_at)
            # Record the renewal before the `on_renewed` hooks run, since they may fail. The job's lease alone
            # decides who may run the job.
            delivery.confirmed_at = sent_at
    constrained = [d for d in deliveries if d.constraints is not None and d.id in renewed_ids]
    # The hooks renew what else the jobs hold, such as slots. Run them before setting `discard` or `superseded` below. Only
    # the call that sets such a flag returns the job, so if a hook raised afterwards, the caller would never learn of it.
    if constrained:
        for on_renewed in features.attributes("hooks", "on_renewed"):
            on_renewed(constrained)
    discarded = [d for d in deliveries if discard_requested.get(d.id) and not d.discard]
    for delivery in discarded:
        delivery.discard = True
    not_renewed = [d for d in deliveries if d.id not in renewed_ids]
    return RenewalResult(superseded=_mark_superseded(held, not_renewed), discarded=discarded)


def _mark_superseded(held: HeldDeliveries, not_renewed: list[Delivery]) -> list[Delivery]:
    """Mark and return the jobs that have newly lost their lease, as opposed to those whose rows were only locked."""
    if not not_renewed:
        return []
    rows = lease_sql.LEASES.tuples(ids=[d.id for d in not_renewed])
    still_leased = {(id, delivery, claimed_at) for id, delivery, claimed_at, is_leased in rows if is_leased}
    superseded = []
    for delivery in not_renewed:
        if delivery.token in still_leased:
            continue
        # The row is also gone if this process has just stored the job's outcome. Do not report that as a lost lease.
        if delivery.ended or not held.has(delivery):
            continue
        doubt = LeaseDoubt.of(delivery)
        has_gone_on = doubt.was_overdue and not doubt.is_gone and not is_overdue(delivery.confirmed_at, delivery.lease)
        doubt.is_gone = True
        if has_gone_on or not delivery.superseded:
            delivery.superseded = True
            superseded.append(delivery)
    return superseded


# --- Renewals by the supervisor -----------------------------------------------------------------------------
# While a long C call holds a worker's GIL, its heartbeat thread cannot run, so the supervisor renews the leases instead.
# The worker must count those renewals, or it would conclude that its leases have expired.


def _no_renewals() -> tuple[float, float]:
    """Return a period that never begins, for a process that has no supervisor to renew its leases."""
    return math.inf, -math.inf


# A hook that returns the period in which the supervisor last kept this worker's leases alive, as two monotonic times:
# (when its first renewal was committed, when its last renewal was sent). The leases never expired between the two.
# A supervised worker process replaces this default.
series: Callable[[], tuple[float, float]] = _no_renewals
# A hook that tells the supervisor which stream entries this process has leased for a consumer group, so that the
# supervisor can renew those leases. It does nothing until a supervised worker process replaces it.
report_ranges: Callable[[str, Sequence[object]], None] = lambda group, leases: None  # noqa: E731


def last_confirmed(confirmed_at: float, lease: float) -> float:
    """
    Return when a lease was last renewed, either by this process or by its supervisor.

    The supervisor's renewals count only if the first of them was committed before the lease expired.
    """
    first_committed_at, last_sent_at = series()
    renewed_in_time = first_committed_at <= confirmed_at + lease
    return max(confirmed_at, last_sent_at) if renewed_in_time else confirmed_at


def is_overdue(confirmed_at: float, lease: float) -> bool:
    """Return whether a lease has expired by this process's clock."""
    return last_confirmed(confirmed_at, lease) < time.monotonic() - lease
