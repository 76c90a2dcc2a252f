"""Build the errors and send the signals for a job that a uniqueness key or a concurrency limit rejected."""

from __future__ import annotations

from django_pgbus import signals
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.tasks.constraints import Constraints
from django_pgbus.tasks.outcomes import AdmissionResult, KeyConflict, LimitReached, NewJob
from django_pgbus.tasks.redaction.scrubbing import MASK


def enqueue_error(work: NewJob, refused: AdmissionResult) -> JobNotUnique | ConcurrencyLimitExceeded:
    """Return the error for the caller of enqueue(). Secrets are masked in its message but not in its `key`."""
    error = error_of(work.task, refused)
    bound = work.constraints.unique if isinstance(refused, KeyConflict) else work.constraints.limit
    if bound is not None and MASK in bound.name:
        error.key = bound.key
    return error


def error_of(task: str, refused: AdmissionResult) -> JobNotUnique | ConcurrencyLimitExceeded:
    """Return the JobNotUnique or ConcurrencyLimitExceeded error for a rejected job."""
    if isinstance(refused, KeyConflict):
        return not_unique(f"{task} was not enqueued", refused)
    assert isinstance(refused, LimitReached)
    return ConcurrencyLimitExceeded(
        f"{task} was not enqueued: the key {refused.key[:200]!r} is at its limit of {refused.to} running or waiting jobs.",
        key=refused.key,
        limit=refused.to,
    )


def not_unique(what: str, refused: KeyConflict) -> JobNotUnique:
    """Return a JobNotUnique error that names the job or batch with the key. `what` is the start of the message."""
    holder = "" if refused.holder is None else str(refused.holder)
    by = f"job or batch {holder} holds" if holder else "a series of short-lived jobs held"
    return JobNotUnique(f"{what}: {by} the key {refused.key[:200]!r}.", key=refused.key, holder=holder)


def policy_of(constraints: Constraints, refused: AdmissionResult) -> str:
    """Return the `on_conflict` option of the constraint that rejected the job."""
    declared = constraints.unique if isinstance(refused, KeyConflict) else constraints.limit
    assert declared is not None
    return declared.on_conflict


def report_dropped(task: str, refused: AdmissionResult, policy: str) -> None:
    """Send `job_not_unique` or `limit_reached` for a job that was dropped."""
    if isinstance(refused, KeyConflict):
        signals.job_not_unique.send_robust(
            sender=None, task=task, key=refused.key, holder=refused.holder, policy=policy
        )
    elif isinstance(refused, LimitReached):
        signals.limit_reached.send_robust(sender=None, task=task, key=refused.key, limit=refused.to)
