"""
Claim jobs for a worker, and let the features acquire what the jobs need to run, such as concurrency slots.

A job may need a task or a feature of django-pgbus that its worker lacks, as during a deploy. The worker then parks it under
a key that names its queue and what is missing. Other workers find such jobs with `supported_keys()`, and move them back to
their queue with `promote_supported()`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from uuid import UUID

from django_pgbus.storage.jobs import blocked_executions, hooks, missing_code
from django_pgbus.storage.jobs.outcomes import PickedUp, ReadyRow
from django_pgbus.storage.postgres import values
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.queues import lease_sql, requirements
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.storage.queues.message import Delivery, Level, identity_arrays
from django_pgbus.storage.releases.needs import Need


def claim(claimer: Claimer, levels: Sequence[Level], limit: int, worker: UUID, lease: float) -> list[Delivery]:
    """
    Claim up to `limit` ready jobs of these levels for this worker process, each with a lease of `lease` seconds.

    Each claim increments the job's delivery number and counts an attempt. If the job never runs, that attempt is
    subtracted again.

    Locks: messages (skipping).
    """
    return claimer.claim(levels, limit, worker, lease)


def supported_keys() -> list[tuple[str, str]]:
    """Return (queue, key) for the jobs that are parked for a newer worker and that this process may be able to run."""
    keys = blocked_executions.awaited_keys(requirements.WAITS_FOR, after="", limit=blocked_executions.MAX_ROWS)

    supported = []
    for key in filter(is_supported, keys):
        queue, _features = requirements.parse_key(key)
        supported.append((queue, key))
    return supported


def is_supported(key: str) -> bool:
    """
    Return whether this process should try the jobs that are parked under this key.

    The key names one of two things that the jobs need:

    - Project code, such as a task. The process assumes that it has the code until it fails to load one of the jobs.
    - Features of django-pgbus. The installed version must support all of them.
    """
    if Need.from_key(key):
        return missing_code.may_take(key)

    _queue, features = requirements.parse_key(key)
    return features.issubset(requirements.supported())


def promote_supported(key: str, limit: int) -> list[ReadyRow]:
    """
    Move up to `limit` jobs that are parked under one of `supported_keys()` to their queue, for the caller to claim at once.

    Other workers are not notified, because one that lacks the features would park the jobs again.

    Locks: blocked_executions (skipping).
    """

    def transition() -> list[ReadyRow]:
        ids = blocked_executions.lock_parked(requirements.WAITS_FOR, key, limit)
        return blocked_executions.move_to_queues(ids)

    return atomically(transition)


def pick_up(deliveries: Sequence[Delivery]) -> PickedUp:
    """
    Let each feature acquire what newly claimed jobs need, such as slots or event claims, and return which jobs may run.

    A worker must not wait for an application's transaction. If another transaction has locked a row that a job needs, the
    job is reported as contested and the worker tries again later.

    Locks: messages, rate_limits, semaphore_slots, uniqueness_keys, processed_events.
    """
    [picked] = hooks.choose_among_claimed(deliveries)
    runnable = picked.remaining([*picked.successors, *deliveries])

    # Each feature gets only the jobs that no earlier feature has held back.
    for acquire in hooks.acquire.functions():
        picked.add(acquire(runnable))
        runnable = picked.remaining(runnable)

    picked.taken = runnable
    return picked


def set_constraints(texts: Mapping[Delivery, str | None]) -> None:
    """
    Replace the `constraints` column of claimed jobs. `texts` has each job's new JSON, or None for no constraints.

    For several jobs, call `lock_leased()` first, so that their rows are locked in a fixed order.
    """
    lease_sql.SET_CONSTRAINTS.execute(
        ids=values.numbers(job.id for job in texts),
        deliveries=values.numbers(job.delivery for job in texts),
        texts=values.texts(texts.values()),
    )


def lock_leased(deliveries: Sequence[Delivery], lock_timeout: str | None) -> set[Delivery]:
    """
    Lock the rows of these claimed jobs, and return the claims whose lease this worker still holds.

    `deliveries` may contain an old and a new claim of the same job, so the statement returns list indexes, not job ids.
    `lock_timeout` limits the wait for a lock, as in "100ms". None leaves PostgreSQL's setting unchanged.

    Locks: messages.
    """
    rows = lease_sql.LOCK_LEASED.tuples(**identity_arrays(deliveries), lock_timeout=lock_timeout)
    return {deliveries[index] for (index,) in rows}
