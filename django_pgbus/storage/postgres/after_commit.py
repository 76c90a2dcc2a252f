"""Helpers for `on_commit` callbacks: share one callback per transaction, and isolate callbacks that fail."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, TypeVar

from django.db import connections, transaction

from django_pgbus.conf import database


def blocks_of_test_case(connection: Any) -> int:
    """Return how many of a connection's open atomic blocks a `TestCase` has entered. These never commit."""
    return sum(getattr(block, "_from_testcase", False) for block in connection.atomic_blocks)


class CommitHook:
    """Collects work during a transaction, and does it after the commit. See `shared_hook`."""

    has_run = False

    def run_after_commit(self) -> None:
        """Django calls this. It is a named method, not `__call__`, because Django logs a failing hook by its name."""
        self.has_run = True
        self.run()

    def run(self) -> None:
        """Do the work that the subclass has collected. The transaction has committed by now."""
        raise NotImplementedError


H = TypeVar("H", bound=CommitHook)
T = TypeVar("T")


def shared_hook(connection: Any, make: Callable[..., H], *args: Any) -> H:
    """
    Return the transaction's `on_commit` hook that `make(*args)` creates, registering a new one if needed.

    Call this only inside a transaction. An existing hook is reused if it is still registered and the caller is inside
    every savepoint that the hook was registered in. The hook is then certain to run if the caller's writes commit. A
    hook that has already run is not reused (in tests, Django leaves such hooks registered).
    """
    savepoints = frozenset(connection.savepoint_ids)
    # For each key: the hook, the savepoints that were open when it was registered, and its index in `run_on_commit`.
    hooks: dict[Any, tuple[H, frozenset[str], int]] = connection.__dict__.setdefault("_pgbus_hooks", {})
    key = (make, *args)
    if key in hooks:
        hook, hook_savepoints, index = hooks[key]
        if not hook.has_run and hook_savepoints <= savepoints and _is_registered(connection, hook, index):
            return hook

    hook = make(*args)
    hooks[key] = (hook, savepoints, len(connection.run_on_commit))
    transaction.on_commit(hook.run_after_commit, using=connection.alias, robust=True)
    return hook


def _is_registered(connection: Any, hook: CommitHook, index: int) -> bool:
    """
    Return whether the hook still stands at the index that it was given in Django's `run_on_commit` list.

    A rollback cannot shift that index, because one that removes an earlier callback also removes the hook. An async batch
    can shift it. The answer is then False, and the caller registers a second hook.
    """
    if index >= len(connection.run_on_commit):
        return False
    _savepoints, callback, _is_robust = connection.run_on_commit[index]
    return getattr(callback, "__self__", None) is hook


class _Collector(CommitHook):
    def __init__(self, function: Callable[[Counter[Any]], object]) -> None:
        self.function = function
        self.items: Counter[Any] = Counter()

    def run(self) -> None:
        if self.items:
            self.function(self.items)


def collect(function: Callable[[Counter[T]], object], items: Iterable[T]) -> None:
    """
    After the caller's transaction commits, call `function` once with all the items collected for it, and their counts.

    Outside a transaction, it is called at once. If the project has turned autocommit off and is not in `atomic()`, Django
    accepts no commit hook and the items are dropped. So use this only for work that a sweep would also do later.
    """
    items = list(items)
    if not items:
        return

    connection = connections[database()]
    if connection.in_atomic_block:
        shared_hook(connection, _Collector, function).items.update(items)
    elif connection.get_autocommit():
        transaction.on_commit(lambda: function(Counter(items)), using=connection.alias, robust=True)


def in_autocommit() -> bool:
    """Return whether a statement would be its own transaction."""
    connection = connections[database()]
    return not connection.in_atomic_block and connection.get_autocommit()


def isolate_commit_hooks(connection: Any, on_error: Callable[[Exception], None]) -> None:
    """
    Wrap the transaction's `on_commit` callbacks so that an exception in one does not skip the rest.

    Call this just before committing a transaction that covers several jobs or entries.
    """

    def run(hook: Callable[[], Any]) -> None:
        try:
            hook()
        except Exception as error:
            on_error(error)

    # Inside a savepoint, the caller's own transaction commits later. Its callbacks are not ours to change.
    if not connection.savepoint_ids:
        is_robust = False  # `run()` catches the exceptions, so Django need not.
        connection.run_on_commit = [
            (savepoints, partial(run, hook), is_robust) for savepoints, hook, _ in connection.run_on_commit
        ]
