"""Unique and concurrency-limited tasks, with helpers that claim and inspect their jobs without a worker."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import Any
from unittest import mock

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from django_pgbus.models import BlockedExecution, Release, Slot, UniquenessKey
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.jobs.outcomes import PickedUp
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks.registry import task_rules
from tests.support import stored
from tests.support.queueing import claim
from tests.support.sessions import execute


def _key(key: str, *args: Any) -> str:
    return key


@limits_concurrency(to=1, key=_key)
@task
def one(key: str, *args: Any) -> None: ...


@limits_concurrency(to=2, key=_key)
@task
def two(key: str, *args: Any) -> None: ...


@limits_concurrency(to=1, key=_key, on_conflict="discard")
@task
def one_or_none(key: str, *args: Any) -> None: ...


@limits_concurrency(to=1, key=_key, on_conflict="raise")
@task
def one_or_error(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key)
@task
def unique(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key, on_conflict="discard")
@task
def unique_or_none(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key, on_conflict="log")
@task
def unique_or_logged(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key, strategy="while_executing")
@task
def alone(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key, strategy="while_executing", on_conflict="discard")
@task
def alone_or_none(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key)
@limits_concurrency(to=1, key=lambda key, *args: f"limit-{key}")
@task
def unique_and_one(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key)
@limits_concurrency(to=1, key=lambda key, *args: f"limit-{key}", on_conflict="raise")
@task
def unique_or_error(key: str, *args: Any) -> None: ...


@ensures_uniqueness(key=_key)
@limits_concurrency(to=1, key=lambda key, limit: limit, on_conflict="raise")
@task
def unique_within(key: str, limit: str) -> None: ...


@ensures_uniqueness(key=_key)
@limits_concurrency(to=1, key=lambda key: "shared")
@task
def unique_with_shared_limit(key: str) -> None: ...


@ensures_uniqueness(key=_key, strategy="while_executing")
@limits_concurrency(to=1, key=lambda key, limit, *args: limit)
@task
def alone_and_one(key: str, limit: str, *args: Any) -> None: ...


def enqueue(task: Any, *args: Any, after: float | None = None) -> int:
    """Enqueue and return the id."""
    bound = task if after is None else task.using(run_after=timedelta(seconds=after))
    return int(bound.enqueue(*args).id)


def claim_and_pick_up(**more: Any) -> PickedUp:
    """Claim the ready jobs and acquire their slots and keys, as a worker would."""
    deliveries = claim(**more)
    return pick_up(deliveries) if deliveries else PickedUp()


def run(**more: Any) -> Delivery:
    """Claim the only ready job, acquire its slot and key, and return its delivery."""
    (delivery,) = claim_and_pick_up(**more).taken
    return delivery


def parked(key: str | None = None) -> list[int]:
    """Return the ids of the parked jobs, oldest first."""
    rows = BlockedExecution.objects.order_by("id")
    return list((rows if key is None else rows.filter(key=key)).values_list("id", flat=True))


def slots(key: str | None = None) -> dict[int, int]:
    """Return {job id: slot number} for the slots that are held."""
    rows = Slot.objects.all()
    return dict((rows if key is None else rows.filter(key=key)).values_list("message_id", "ordinal"))


def keys() -> dict[str, int]:
    """Return {key: job id} for the uniqueness keys that are held."""
    return dict(UniquenessKey.objects.values_list("key", "message_id"))


@contextlib.contextmanager
def as_first_worker_without(option: str, task: Any) -> Iterator[None]:
    """Act as the worker of a release that has just been deployed, and in which `task` lacks this rule."""
    Release.objects.all().delete()
    with mock.patch.dict(task_rules[option]):
        del task_rules[option][task.module_path]
        with stored.as_worker():
            yield


def expire_slot_leases(*ids: int) -> None:
    """Make the slot leases of these jobs expire one second ago."""
    execute(
        "UPDATE pgbus_semaphore_slots SET leased_until = statement_timestamp() - interval '1 second'"
        " WHERE message_id = ANY (%s)",
        [list(ids)],
    )


def make_parked_due(*ids: int) -> None:
    """Make these parked jobs due."""
    execute(
        "UPDATE pgbus_blocked_executions SET due_at = statement_timestamp() - interval '1 second' WHERE id = ANY (%s)",
        [list(ids)],
    )


def expire_job_and_slot_leases(*deliveries: Iterable[Any]) -> None:
    """Expire the job and slot leases of these deliveries, as if their worker had stopped sending heartbeats."""
    ids = [delivery.id for delivery in deliveries]  # type: ignore[attr-defined]
    from tests.support.queueing import expire_leases

    expire_leases(*ids)
    expire_slot_leases(*ids)
