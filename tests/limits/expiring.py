"""Tasks whose jobs expire and refuse other jobs, and helpers that let their deadlines pass."""

from __future__ import annotations

import pytest

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from django_pgbus.storage.jobs import operations
from tests.support.sessions import execute


def _key(key: str, *args: object) -> str:
    return key


@ensures_uniqueness(key=_key, on_conflict="discard")
@task(expires=60)
def unique_or_none(key, *args): ...


@ensures_uniqueness(key=_key)
@task(expires=60)
def unique(key, *args): ...


@limits_concurrency(to=1, key=_key, on_conflict="discard")
@task(expires=60)
def one_or_none(key, *args): ...


@limits_concurrency(to=1, key=_key, on_conflict="raise")
@task(expires=60)
def one_or_error(key, *args): ...


@ensures_uniqueness(key=_key)
@limits_concurrency(to=1, key=_key, on_conflict="raise")
@task(expires=60)
def unique_and_one(key, *args): ...


EACH_RULE = pytest.mark.parametrize(
    "task", [unique_or_none, unique, one_or_none, one_or_error, unique_and_one], ids=lambda task: task.name
)


def let_expire(*ids: int) -> None:
    """Move the enqueue times of these jobs a day back."""
    for table in ("messages", "delayed", "blocked_executions"):
        execute(
            f"UPDATE pgbus_{table} SET enqueued_at = enqueued_at - interval '1 day' WHERE id = ANY (%s)", [list(ids)]
        )


def has_expired(id: int) -> bool:
    """Return whether the job is archived as expired."""
    found = operations.find(id)
    return (found.state, found.note) == ("discarded", "expired")
