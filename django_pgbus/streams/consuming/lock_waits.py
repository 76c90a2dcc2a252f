"""
Limit for how long the thread that serves all groups of a process waits for a lock.

The thread repeats its own statements later. Nothing would repeat those of a signal's receiver, so they have no limit.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from typing import Any, Final

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.streams import sql

_thread: Final = threading.local()


def limit() -> None:
    """Apply the limit to this thread's dedicated connection."""
    sql.SHORT_LOCK_WAITS.hold()
    _thread.connection = connections[database()]


def unlimited(send: Callable[..., object], **named: Any) -> None:
    """Send a signal from any thread. The limit is lifted at a receiver's first query, because most make none."""
    connection = getattr(_thread, "connection", None)
    if connection is None:
        send(**named)
        return
    is_lifted = False

    def lift(execute: Any, *arguments: Any) -> Any:
        nonlocal is_lifted
        if not is_lifted:
            is_lifted = True
            sql.UNLIMITED_LOCK_WAITS.hold()
        return execute(*arguments)

    connection.execute_wrappers.insert(0, lift)  # before the wrapper that carries the settings through a pooler
    try:
        send(**named)
    finally:
        connection.execute_wrappers.remove(lift)
        if is_lifted:
            with contextlib.suppress(Exception):  # A new connection or a rollback restores the limit too.
                limit()
