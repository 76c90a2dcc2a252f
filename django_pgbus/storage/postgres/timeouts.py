"""Limit how long a statement waits for locks, or runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, TypeVar

from django.db import OperationalError, connections, transaction

from django_pgbus.conf import database
from django_pgbus.storage.postgres import sql
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.retrying import is_lock_timeout, retrying

# --- Run transactions with a short `lock_timeout`, so that a long application transaction cannot block a worker

Item = TypeVar("Item")
T = TypeVar("T")
# Updates some items, such as jobs, in one transaction. It gets the items and the `lock_timeout` that it must set, or
# None to leave that unchanged.
Transition = Callable[[Sequence[Item], str | None], T]

BATCH_LOCK_TIMEOUT = "100ms"
ITEM_LOCK_TIMEOUT = "1ms"


def set_lock_timeout(lock_timeout: str | None) -> None:
    """Set `lock_timeout` for the rest of this transaction. None leaves it unchanged. Locks: none."""
    sql.SET_LOCK_TIMEOUT.tuples(lock_timeout=lock_timeout)


def all_or_each(items: Sequence[Item], transition: Transition[Item, T]) -> Iterator[tuple[Sequence[Item], T | None]]:
    """
    Run `transition` on all items in one transaction or, if that times out on a lock, on each item separately.

    Yield (items, result) after each transaction ends. A result of None means that another transaction holds a lock that
    the item needs, and that nothing was changed.
    """
    result = _run_unless_blocked(items, transition, BATCH_LOCK_TIMEOUT)
    if result is not None or len(items) == 1:
        yield items, result
        return
    for item in items:
        yield [item], _run_unless_blocked([item], transition, ITEM_LOCK_TIMEOUT)


def _run_unless_blocked(items: Sequence[Item], transition: Transition[Item, T], lock_timeout: str) -> T | None:
    """Run the transition in a transaction and return its result, or None if it has timed out on a lock."""
    # Inside the caller's transaction, as in a project's tests, leave `lock_timeout` unchanged.
    applied_timeout = None if connections[database()].in_atomic_block else lock_timeout

    def try_once() -> T | None:
        try:
            with transaction.atomic(using=database()), idle_timeout():
                return transition(items, applied_timeout)
        except OperationalError as error:
            if applied_timeout is not None and is_lock_timeout(error):
                return None
            raise

    return retrying(try_once)


# --- A temporary `statement_timeout` for the queries of the admin and of monitoring tools -------------------

CANCELED: Final = "57014"  # A timeout has this SQLSTATE too.


@contextmanager
def time_limited(milliseconds: int, *, restore: bool = True) -> Iterator[None]:
    """
    Limit each statement in the block to `milliseconds`, and turn JIT off.

    Use this inside a transaction. After an error, rolling back the transaction or savepoint restores the previous
    timeout. `restore=False` saves a statement if the transaction ends with the block.
    """
    previous = sql.LIMIT_STATEMENT_TIME.row(most=milliseconds)
    yield
    if restore:
        sql.RESTORE_STATEMENT_TIME.row(before=previous.before, jit=previous.jit)
