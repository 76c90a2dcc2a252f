"""Declare, list and remove the subscriptions that `publish()` reads. `reconciling.py` decides them during a deploy."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.events import reconciling, sql
from django_pgbus.events.declarations import HANDLERS, MAX_SUBSCRIPTIONS
from django_pgbus.events.handlers import Handler, handler_at, handlers, loaded_handler_at
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.releases import known, own

DECLARE_RETRY_SECONDS: Final = 15.0


def declare(declared: Iterable[Handler] | None = None, *, lock_timeout: str | None = None) -> int:
    """
    Store the subscriptions of the given handlers (by default, all loaded handlers) and return their number.

    Each handler's patterns replace its stored patterns. Subscriptions of other handlers are kept, because they may belong
    to another service that shares the database.

    A renamed handler may keep its old path as an alias. If `declared` is None, the subscriptions under that path are
    removed, since the handler would otherwise receive each event twice.

    Workers derive the subscriptions from the recorded releases, and this function records none. So if a deployed release
    has one of these handlers, workers later replace the patterns stored here with that release's.

    `lock_timeout` is a duration such as "250ms". If a subscription stays locked for longer, the database error is raised.

    Locks: subscriptions, unbindings.
    """
    handlers_to_store = handlers.values() if declared is None else declared
    by_name = {handler.stored_name: handler for handler in handlers_to_store}
    rows = [
        reconciling.Row(name, pattern, handler.queue, handler.priority, handler.idempotent)
        for name, handler in by_name.items()
        for pattern in handler.patterns
    ]
    if not rows:
        return 0
    names = [row.handler for row in rows]

    def transition() -> None:
        with transaction.atomic(using=database()), idle_timeout():
            sql.LOCK_WRITERS.tuples(lock_timeout=lock_timeout)
            alias_rows = _stored_under_aliases(by_name) if declared is None else []
            sql.LOCK_SUBSCRIPTIONS.tuples(
                handlers=[*names, *(row.handler for row in alias_rows)], lock_timeout=lock_timeout
            )
            sql.DROP_UNDECLARED_PATTERNS.execute(handlers=names, patterns=[row.pattern for row in rows])
            if alias_rows:
                sql.DROP.execute(
                    handlers=[row.handler for row in alias_rows], patterns=[row.pattern for row in alias_rows]
                )
            reconciling.write(rows)
            sql.REBIND.execute(handlers=names)  # Forget that an operator had unsubscribed any of these handlers.

    retrying(transition)
    signals.subscriptions_declared.send_robust(sender=None, count=len(rows))
    return len(rows)


def _stored_under_aliases(current_names: Collection[str]) -> list[Any]:
    """Return the subscriptions that are stored under an alias: an old path that still refers to a renamed handler."""
    return [row for row in stored() if row.handler not in current_names and loaded_handler_at(row.handler)]


def declare_for_migrate() -> int:
    """
    Update the subscriptions after `migrate` has stored its release, and return how many that release declares.

    Locks: subscriptions, unbindings.
    """
    return _declare_release(rebinds=True, waits_for_locks=True)


def declare_at_start(*, rebinds: bool = True) -> int:
    """
    Update the subscriptions after this worker has stored its release, and return how many that release declares.

    This uses a short lock timeout, so that a locked subscription does not hold up the worker. With `rebinds`, it restores
    the subscriptions that an operator has removed. A process that has stored no release subscribes its loaded handlers.

    Locks: subscriptions, unbindings.
    """
    if not known.has_own_release():
        return declare(lock_timeout=reconciling.SUBSCRIPTION_LOCK_TIMEOUT)
    return _declare_release(rebinds=rebinds, waits_for_locks=False)


def _declare_release(*, rebinds: bool, waits_for_locks: bool) -> int:
    """
    Update the subscriptions from the recorded releases, and return how many this process's code declares.

    Only `migrate` and a worker's start restore the subscriptions that an operator has removed (`rebinds`). A worker's later
    writes, such as after reconnecting, leave them removed, and do not send `subscriptions_declared` again.

    Without `waits_for_locks`, a subscription that stays locked raises the database's lock timeout error.
    """
    own_handlers = {name: found for name, found in HANDLERS.declared().items() if not own.is_held_back(HANDLERS, name)}
    reconciling.reconcile(own_handlers=own_handlers, rebinds=rebinds, waits=waits_for_locks)
    count = sum(len(declaration.terms["patterns"]) for declaration in own_handlers.values())
    if count and rebinds:
        signals.subscriptions_declared.send_robust(sender=None, count=count)
    return count


def unknown(paths: Iterable[str]) -> list[str]:
    """
    Return the handler paths that this process cannot load. This imports the handlers' modules.

    Such a handler was either removed or belongs to another service that shares the database.
    """
    return [path for path in sorted(set(paths)) if handler_at(path) is None]


def unbind(handler: str, pattern: str | None = None, by: str = "") -> list[str]:
    """
    Remove a handler's subscription to one pattern (by default, to all patterns), and return the removed patterns.

    The handler still receives events that were already published. If the handler is still in the code, the next
    `runworker` or `migrate` subscribes it again. The log names `by` as the one who removed it.

    Locks: subscriptions.
    """
    rows = retrying(lambda: sql.UNBIND.rows(handler=handler, pattern=pattern))
    removed_patterns = sorted(row.pattern for row in rows)
    if removed_patterns:
        signals.subscription_removed.send_robust(sender=None, handler=handler, patterns=removed_patterns, by=by)
    return removed_patterns


def stored() -> list[Any]:
    """Return up to 10,000 stored subscriptions, ordered by handler and pattern."""
    return sql.SUBSCRIPTIONS.rows(limit=MAX_SUBSCRIPTIONS)


class SubscriptionWriter:
    """Stores the worker's release and subscriptions by calling `declare`. Used only in the thread of the worker's `loop`."""

    def __init__(self, loop: Any, declare: Callable[[], Any]) -> None:
        self._loop = loop
        self._declare = declare
        self.due_at = 0.0  # a monotonic time, which is infinite once the subscriptions are written

    def write_again(self) -> None:
        """Schedule another write, because a failover may have lost the last one."""
        self.due_at = 0.0

    def write_if_due(self) -> None:
        """Write this code's event subscriptions once. A failure is retried later and does not stop jobs from running."""
        if time.monotonic() < self.due_at:
            return
        self.due_at = time.monotonic() + DECLARE_RETRY_SECONDS
        try:
            self._declare()
        except Exception as error:
            if self._loop.is_loss(error):  # The connection is lost, and the loop must reconnect.
                raise
            signals.loop_failed.send_robust(sender=type(self._loop), part=self._loop.part, exception=error)
        else:
            self.due_at = float("inf")
