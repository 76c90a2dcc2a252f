"""
Limit for how long a thread that serves all consumer groups or live clients of a process waits for a lock.

A rewind, for example, locks a group's rows until its caller commits. The thread repeats its own statements later. Nothing
would repeat those of a signal's receiver, so they keep the project's own limit.

`LOCK_WAITS.hold()` sets `lock_timeout` for all later statements of the thread's connection.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.postgres import sql
from django_pgbus.postgres.own_connection import LOCK_WAITS

LIMIT: Final = "100ms"


def limit() -> None:
    """Apply the limit to this thread's dedicated connection, except while the receivers of a signal run."""
    project_limit = sql.LOCK_TIMEOUT.row().lock_timeout  # A `connection_created` receiver may have set it.
    LOCK_WAITS.hold(lock_timeout=LIMIT)
    # pgbus's signals call their receivers inside this context manager.
    signals.this_thread.around_receivers = partial(_lifted, connections[database()], project_limit)


@contextlib.contextmanager
def _lifted(connection: BaseDatabaseWrapper, project_limit: str) -> Iterator[None]:
    """Restore the project's own limit at a receiver's first query, because most make none."""
    is_lifted = False

    def lift(execute: Any, *arguments: Any) -> Any:
        nonlocal is_lifted
        if not is_lifted:
            is_lifted = True
            LOCK_WAITS.hold(lock_timeout=project_limit)
        return execute(*arguments)

    connection.execute_wrappers.insert(0, lift)  # before the wrapper that carries the settings through a pooler
    signals.this_thread.around_receivers = contextlib.nullcontext  # A nested signal must not restore the limit.
    try:
        yield
    finally:
        signals.this_thread.around_receivers = partial(_lifted, connection, project_limit)
        connection.execute_wrappers.remove(lift)
        if is_lifted:
            with contextlib.suppress(Exception):  # A new connection or a rollback restores the limit too.
                LOCK_WAITS.hold(lock_timeout=LIMIT)
