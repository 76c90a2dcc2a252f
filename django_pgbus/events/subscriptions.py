"""Maintain the subscriptions table, which `publish()` reads. It is written when a worker starts and after `migrate`."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.events import sql
from django_pgbus.events.handlers import Handler, handler_at, handler_for_target, handlers
from django_pgbus.events.topics import compiled
from django_pgbus.postgres import retrying

MAX_SUBSCRIPTIONS: Final = 10_000
STARTUP_LOCK_TIMEOUT: Final = "250ms"
DECLARE_RETRY_SECONDS: Final = 15.0  # between a worker's attempts to write the subscriptions


def declare(declared: Iterable[Handler] | None = None, *, lock_timeout: str | None = None) -> int:
    """
    Store the subscriptions of the given handlers (by default, all loaded handlers) and return their number.

    Each handler's patterns replace its stored patterns. Subscriptions of other handlers are kept, because they may belong
    to another service that shares the database. If `declared` is None, subscriptions under the old path of a renamed
    handler are also removed if that path remains as an alias, since the handler would otherwise receive each event twice.

    `lock_timeout` is a duration such as "250ms". If a subscription stays locked for longer, the database error is raised.

    Locks: subscriptions.
    """
    chosen = {handler.path: handler for handler in (handlers.values() if declared is None else declared)}
    rows = [(path, pattern, chosen[path]) for path in sorted(chosen) for pattern in sorted(chosen[path].patterns)]
    if not rows:
        return 0
    patterns = [compiled(pattern) for _, pattern, _ in rows]
    paths = [path for path, _, _ in rows]

    def transition() -> None:
        with transaction.atomic(using=database()):
            old_paths = [] if declared is not None else _renamed_paths()
            sql.LOCK_SUBSCRIPTIONS.tuples(handlers=[*paths, *old_paths], lock_timeout=lock_timeout)
            sql.DROP_OTHERS.count(handlers=paths, patterns=[pattern.text for pattern in patterns])
            sql.DECLARE.count(
                patterns=[pattern.text for pattern in patterns],
                handlers=paths,
                queues=[handler.queue for *_, handler in rows],
                priorities=[handler.priority for *_, handler in rows],
                idempotents=[handler.idempotent for *_, handler in rows],
                prefixes=[pattern.prefix for pattern in patterns],
                suffixes=[pattern.suffix for pattern in patterns],
                regexes=[pattern.regex for pattern in patterns],
            )
            for path in old_paths:
                sql.UNBIND.tuples(handler=path, pattern=None)

    retrying(transition)
    signals.subscriptions_declared.send_robust(sender=None, count=len(rows))
    return len(rows)


def declare_at_start() -> int:
    """
    Store the subscriptions of all loaded handlers when a worker starts, and return their number.

    This uses a short lock timeout, so that a locked subscription does not hold up the worker.

    Locks: subscriptions.
    """
    return declare(lock_timeout=STARTUP_LOCK_TIMEOUT)


def _renamed_paths() -> list[str]:
    return [path for path in sorted({row.handler for row in stored()} - handlers.keys()) if _is_renamed(path)]


def _is_renamed(path: str) -> bool:
    """Return whether `path`, in an already imported module, is an alias of a handler declared under another path."""
    names = path.split(".")
    for cut in range(len(names) - 1, 0, -1):
        if (found := sys.modules.get(".".join(names[:cut]))) is not None:
            for name in names[cut:]:
                found = getattr(found, name, None)
            return handler_for_target(found) is not None
    return False


def unknown(paths: Iterable[str]) -> list[str]:
    """
    Return the handler paths that this process cannot load. This imports the handlers' modules.

    Such a handler was either removed or belongs to another service that shares the database.
    """
    return [path for path in sorted(set(paths)) if handler_at(path) is None]


def unbind(handler: str, pattern: str | None = None, by: str = "") -> list[str]:
    """
    Remove a handler's subscription to one pattern (by default, to all patterns), and return the removed patterns.

    The handler still receives events that were already published. If the handler is still in the code, the next worker
    that starts subscribes it again.

    Locks: subscriptions.
    """
    removed = sorted(found for (found,) in retrying(lambda: sql.UNBIND.tuples(handler=handler, pattern=pattern)))
    if removed:
        signals.subscription_removed.send_robust(sender=None, handler=handler, patterns=removed, by=by)
    return removed


def stored() -> list[Any]:
    """Return up to 10,000 stored subscriptions, ordered by handler and pattern."""
    return sql.SUBSCRIPTIONS.rows(limit=MAX_SUBSCRIPTIONS)


class SubscriptionWriter:
    """Writes the event subscriptions by calling `declare`. Used only in the thread of the worker's `loop`."""

    def __init__(self, loop: Any, declare: Callable[[], Any]) -> None:
        self._loop = loop
        self._declare = declare
        self.due_at = 0.0  # when to write the event subscriptions; infinite once they are written
        # The time at which any process last stored its event subscriptions, read after storing ours. If the database
        # later reports an earlier time, a failover has lost them.
        self._last_declared = 0.0

    def check_if_lost(self) -> None:
        """Schedule the event subscriptions to be stored again if the database has lost them, as it can in a failover."""
        if self._last_declared and sql.LAST_DECLARED.row().seconds < self._last_declared:
            # A failover lost the event subscriptions, so write them again. They are not rewritten at every reconnect,
            # because a newer release may have replaced them.
            self.due_at = 0.0

    def write_if_due(self) -> None:
        """Write this code's event subscriptions once. A failure is retried later and does not stop jobs from running."""
        if time.monotonic() < self.due_at:
            return
        self.due_at = time.monotonic() + DECLARE_RETRY_SECONDS
        try:
            if self._declare():
                self._last_declared = sql.LAST_DECLARED.row().seconds
        except Exception as error:
            if self._loop.is_loss(error):
                raise
            signals.loop_failed.send_robust(sender=type(self._loop), part=self._loop.part, exception=error)
        else:
            self.due_at = float("inf")
