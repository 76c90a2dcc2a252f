"""Helpers for `on_commit` callbacks: share one callback per transaction, and isolate callbacks that fail."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Protocol, TypeVar

from django.db import transaction


class CommitHook(Protocol):
    """An object that collects work during a transaction and does it after the commit. `has_run` is True once it has run."""

    has_run: bool

    def run_after_commit(self) -> None:
        """Do the collected work. Django calls this after the commit."""


H = TypeVar("H", bound=CommitHook)


def shared_hook(connection: Any, make: Callable[[], H]) -> H:
    """
    Return the transaction's `on_commit` hook of the kind that `make` creates, registering a new one if needed.

    Call this only inside a transaction. An existing hook is reused if it is still registered and the caller is inside
    every savepoint that the hook was registered in. The hook is then certain to run if the caller's writes commit. A
    hook that has already run is not reused (in tests, Django leaves such hooks registered).
    """
    savepoints = frozenset(connection.savepoint_ids)
    hooks: dict[Any, tuple[H, frozenset[str], int]] = connection.__dict__.setdefault("_pgbus_hooks", {})
    hook, inside, index = hooks.get(make, (None, savepoints, 0))
    # Look for the hook at the index that it was given in Django's `run_on_commit` list. That index cannot shift,
    # because a rollback that removes an earlier callback also removes the hook.
    registered = any(
        getattr(entry[1], "__self__", None) is hook for entry in connection.run_on_commit[index : index + 1]
    )
    if hook is None or hook.has_run or not registered or not inside <= savepoints:
        hook = make()
        hooks[make] = (hook, savepoints, len(connection.run_on_commit))
        transaction.on_commit(hook.run_after_commit, using=connection.alias, robust=True)
    return hook


def isolate_commit_hooks(connection: Any, failed: Callable[[Exception], None]) -> None:
    """
    Wrap the transaction's `on_commit` callbacks so that an exception in one does not skip the rest.

    Call this just before committing a transaction that covers several jobs or entries. `failed` receives each
    exception.
    """

    def run(hook: Callable[[], Any]) -> None:
        try:
            hook()
        except Exception as error:
            failed(error)

    if not connection.savepoint_ids:  # Inside a savepoint, the outer transaction belongs to the caller.
        connection.run_on_commit = [(ids, partial(run, hook), False) for ids, hook, _ in connection.run_on_commit]
