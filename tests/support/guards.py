"""Helpers for race tests: skip the promotion check, and find out whether a session is blocked."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

import pytest

from django_pgbus.batches import finish
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.events import claiming
from django_pgbus.limits import acquiring, admission_single, promoting
from django_pgbus.limits import hooks as limit_hooks
from django_pgbus.storage.jobs import blocked_executions, claim, constraints, end, operations, recover
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks import create
from tests.support.constrained import claim_and_pick_up, enqueue
from tests.support.sessions import POLL_SECONDS, Session
from tests.support.waiting import TIMEOUT_SECONDS, until

LIFECYCLE_MODULES = (claim, end, create, operations, recover, promoting, limit_hooks, acquiring, claiming)


def patch_lifecycle(monkeypatch: pytest.MonkeyPatch, name: str, replacement: Any) -> None:
    """Replace a function in each of `LIFECYCLE_MODULES` that defines or imports it."""
    modules = [module for module in LIFECYCLE_MODULES if hasattr(module, name)]
    assert modules, f"no lifecycle module has {name}"
    for module in modules:
        monkeypatch.setattr(module, name, replacement)


@pytest.fixture
def long_lock_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raise the lock timeout for acquiring slots and keys, so that a test can hold a lock for as long as it needs."""
    monkeypatch.setattr("django_pgbus.storage.postgres.timeouts.BATCH_LOCK_TIMEOUT", "5s")


def without_promotion_check(monkeypatch: pytest.MonkeyPatch) -> None:
    """without the promotion check after commit"""
    monkeypatch.setattr(blocked_executions, "_promote_collected", lambda awaited: None)
    monkeypatch.setattr(admission_single, "_promote_new", lambda jobs: None)
    monkeypatch.setattr(admission_single, "_promote_skipped", lambda semaphores: None)
    monkeypatch.setattr(finish, "finish_after_commit", lambda ids: None)


@contextmanager
def skipping_promotion_check() -> Iterator[None]:
    """Skip the promotion check after commits in this block, as if the process had died right after committing."""
    with pytest.MonkeyPatch.context() as patch:
        without_promotion_check(patch)
        patch.setattr(
            admission_single, "in_autocommit", lambda: False
        )  # Jobs are parked, as they are in a transaction.
        yield


def waits(session: Session, call: Future[Any]) -> bool:
    """Return True once the call is blocked by another session's lock, or False if it finishes first."""

    def state() -> str | None:
        if call.done():
            return "finished"
        return "blocked" if session.is_blocked() else None

    return until(state, pause=POLL_SECONDS) == "blocked"


def outcome_of(call: Future[Any]) -> Any:
    """Wait for a call and return its result, or the class of the exception that it raised."""
    error = call.exception(TIMEOUT_SECONDS)
    return call.result() if error is None else type(error)


def run_without_blocking(session: Session, call: Callable[..., Any], *args: Any) -> Any:
    """Run a call in the session, assert that it does not block, and return its result or exception class."""
    begun = session.begin(call, *args)
    assert not waits(session, begun), "The call blocked on a lock."
    return outcome_of(begun)


def started(task: Any, *args: Any, **more: Any) -> Delivery:
    """Enqueue, promote and claim a job, and acquire its constraints. This also works with a mutation applied."""
    id = enqueue(task, *args)
    with skipping_promotion_check():
        found = constraints.read(operations.find(id).constraints)
        if limit := found.get(BoundLimit):
            promoting.promote_parked([limit.key])
        (delivery,) = [delivery for delivery in claim_and_pick_up(**more).taken if delivery.id == id]
    return delivery
