"""
Limit for how long a thread that serves all consumer groups or live clients of a process waits for a lock.

A rewind, for example, locks a group's rows until its caller commits, and would hold up all other groups. So the thread
gives up after `LIMIT`, and repeats its statement later. Nothing would repeat the statements of a signal's receiver, so
these run with the `lock_timeout` that the project has configured.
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
from django_pgbus.storage.postgres import sql
from django_pgbus.storage.postgres.own_connection import LOCK_WAITS

LIMIT: Final = "100ms"


def limit() -> None:
    """Apply the limit to this thread's dedicated connection, except while the receivers of a signal run."""
    project_limit = sql.LOCK_TIMEOUT.row().lock_timeout  # A `connection_created` receiver may have set it.
    LOCK_WAITS.apply(lock_timeout=LIMIT)
    signals.this_thread.around_receivers = partial(_using_project_timeout, connections[database()], project_limit)


@contextlib.contextmanager
def _using_project_timeout(connection: BaseDatabaseWrapper, project_limit: str) -> Iterator[None]:
    """
    Use the project's `lock_timeout` in the block, and `LIMIT` again after it.

    The timeout is changed only at the block's first query, because most receivers make none.
    """
    has_switched = False

    def switch_at_first_query(execute: Any, *arguments: Any) -> Any:
        nonlocal has_switched
        if not has_switched:
            has_switched = True
            LOCK_WAITS.apply(lock_timeout=project_limit)
        return execute(*arguments)

    # Behind a pooler, another wrapper sends the settings with each statement. Ours must change them before it does.
    connection.execute_wrappers.insert(0, switch_at_first_query)
    # If a receiver sends a signal itself, the end of that signal must not bring back `LIMIT` while the receiver runs.
    signals.this_thread.around_receivers = contextlib.nullcontext
    try:
        yield
    finally:
        signals.this_thread.around_receivers = partial(_using_project_timeout, connection, project_limit)
        connection.execute_wrappers.remove(switch_at_first_query)
        if has_switched:
            with contextlib.suppress(Exception):  # If this fails, the rollback or reconnect brings back `LIMIT`.
                LOCK_WAITS.apply(lock_timeout=LIMIT)
