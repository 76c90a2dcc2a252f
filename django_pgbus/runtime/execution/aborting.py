"""
Decide whether a run that was marked as superseded must be aborted. This applies to jobs and stream handlers.

The flag `superseded` is set when the database shows that the lease is lost, or when the lease is only overdue: this process
could not renew it in time, but may yet. The flag is never cleared, so a marked run is in one of three states:

    The lease is                 is_gone()    may_be_lost()    was_renewed()
    known to be lost             yes          yes              no
    overdue                      no           yes              no
    renewed after being overdue  no           no               yes

All three return False for a run that is not marked. These functions make no query, and any thread may call them.
"""

from __future__ import annotations

from typing import Protocol

from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.queues.leases import LeaseDoubt, is_overdue
from django_pgbus.storage.queues.message import Delivery, Stop


class LeasedEntries(Protocol):
    """Stream entries that were claimed together. They have a lease, as a job's `Delivery` does."""

    superseded: bool  # The lease is lost, or has been overdue.
    confirmed_at: float  # the monotonic time of the claim, or of the last renewal
    lasts: float
    doubt: LeaseDoubt  # why `superseded` was set
    is_keyed: bool  # The consumer group handles the entries of one key in order, so no two runs may overlap.


LeasedWork = Delivery | LeasedEntries


def lease_seconds(work: LeasedWork) -> float:
    """Return the length of the lease."""
    return work.lease if isinstance(work, Delivery) else work.lasts


def is_gone(work: LeasedWork) -> bool:
    """Return whether the lease is known to be lost, and not just overdue by this process's clock."""
    if not work.superseded:
        return False

    # `doubt.is_gone` says that the database has shown the loss. Whoever marks a run for an overdue lease sets `was_overdue`
    # first, so a mark without that flag also means that the lease is lost.
    doubt = LeaseDoubt.of(work) if isinstance(work, Delivery) else work.doubt
    return doubt.is_gone or not doubt.was_overdue


def may_be_lost(work: LeasedWork) -> bool:
    """Return whether the run was marked as superseded, and its lease has not been renewed since."""
    if not work.superseded:
        return False
    if is_gone(work):
        return True

    # The lease was only overdue. A renewal moves `confirmed_at` forward, so ask whether it still is.
    return is_overdue(work.confirmed_at, lease_seconds(work))


def was_renewed(work: LeasedWork) -> bool:
    """Return whether the run was marked as superseded, but has kept its lease."""
    return work.superseded and not may_be_lost(work)


def is_in_doubt(job: Delivery, now: float) -> bool:
    """Like `may_be_lost()`, but also count a lease that has expired at the monotonic time `now` and is not marked yet."""
    return job.may_be_taken_over(now) and not was_renewed(job)


def stop_of(job: Delivery) -> Stop | None:
    """Return the strongest reason to stop the run that still holds: a lost lease, a cancel request or a shutdown."""
    # `Delivery.stop` sees only the flag `superseded`, so it would name a lost lease even after a renewal.
    if was_renewed(job):
        return job.requested_stop
    return job.stop


def may_have_been_aborted(job: Delivery) -> bool:
    """
    Return whether the lease can explain the `Aborted` that the job has raised.

    The worker raises that exception in a job's thread for a lost lease, but also for a timeout or a cancellation.
    """
    if may_be_lost(job):
        return True

    # A run that excludes others is aborted while its lease is only overdue. The lease may have been renewed just after the
    # exception was sent.
    return job.superseded and excludes_others(job)


def may_be_repeated(work: LeasedWork) -> bool:
    """Return whether another worker may be doing the same work."""
    if not may_be_lost(work):
        return False

    # No other worker starts a job that runs at most once, even after its lease has expired.
    return not (isinstance(work, Delivery) and work.at_most_once)


def must_abort(work: LeasedWork) -> bool:
    """Return whether the run must end, because another worker may be doing the same work."""
    if not may_be_repeated(work):
        return False

    # While the lease is only overdue, the database may just be unreachable. The run may then go on, unless it was promised
    # that no other run overlaps with it.
    return is_gone(work) or excludes_others(work)


def excludes_others(work: LeasedWork) -> bool:
    """Return whether the run holds a slot, a uniqueness key, an idempotent claim or the keys of ordered entries."""
    if not isinstance(work, Delivery):
        return work.is_keyed

    constraints = parse_or_empty(work.constraints)
    if constraints.idempotent:  # Any other handler's claim only skips repeats, and promises nothing about overlaps.
        return True
    return any(rule.prevents_overlap for rule in constraints.rules)
