"""Transactions that do not wait for long: a worker waits for no caller, whose transaction may stay open for hours."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TypeVar

from django.db import OperationalError, connections, transaction

from django_pgbus.conf import database
from django_pgbus.postgres import sql
from django_pgbus.postgres.retrying import LOCK_NOT_AVAILABLE, retrying, sqlstate

Item = TypeVar("Item")
T = TypeVar("T")
Transition = Callable[[Sequence[Item], str | None], T]  # (what it is about, what to set as its `lock_timeout`)

PATIENCE = "100ms"  # with whoever holds what is needed
NO_PATIENCE = "1ms"  # once somebody was found: with each of the rest


def wait_at_most(patience: str | None) -> None:
    """Let the rest of this transaction wait no longer for a lock; None leaves it as it is. Locks: none."""
    sql.WAIT_AT_MOST.tuples(patience=patience)


def all_or_each(items: Sequence[Item], transition: Transition[Item, T]) -> Iterator[tuple[Sequence[Item], T | None]]:
    """
    Yield items and what their transaction returned: all at once, or if another transaction is in the way each for itself.

    Each pair comes after its commit. None says that somebody is in the way of that item, and nothing has changed.
    """
    done = _unless_blocked(items, transition, PATIENCE)
    if done is not None or len(items) == 1:
        yield items, done
        return
    for item in items:
        yield [item], _unless_blocked([item], transition, NO_PATIENCE)


def _unless_blocked(items: Sequence[Item], transition: Transition[Item, T], patience: str) -> T | None:
    # In the transaction of somebody else (a project's test) its settings stay as they are.
    wait = None if connections[database()].in_atomic_block else patience

    def impatient() -> T | None:
        try:
            with transaction.atomic(using=database()):
                return transition(items, wait)
        except OperationalError as error:
            if wait is not None and sqlstate(error) == LOCK_NOT_AVAILABLE:
                return None
            raise

    return retrying(impatient)
