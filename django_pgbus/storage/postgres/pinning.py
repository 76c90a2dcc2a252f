"""
Keep user code on the connection of the transaction in which pgbus has called it.

A new connection is in autocommit mode. The writes before a reconnect would be lost, and those after it would stay even
if the attempt failed. So the reconnect itself is refused. A second connection is allowed while the transaction's own works,
even in the alias's place, where Django puts one inside an event loop such as that of `sync_playwright()`.

`connection_created` comes too late for that. By then Django has forgotten the transaction and its session, and a failed
`connect()` sends no signal at all.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import wraps
from typing import Any, Final

from django.db import Error, OperationalError, connections
from django.db.transaction import TransactionManagementError

from django_pgbus.storage.postgres import cleanup

REPLACED: Final = (
    "A transactional task, handler or step must keep its connection to the database {alias!r}, but it tried to close or "
    "replace it. Its transaction is rolled back. Do not reconnect: let the error propagate, so that the whole call is "
    "retried. After using a second connection in its place, put the first one back."
)


@dataclass(slots=True)
class _Pin:
    """A transaction's connection, which is Django's wrapper, and the psycopg session inside it."""

    connection: Any
    session: Any
    pid: int
    was_refused: bool = False

    def forbids(self, connection: Any) -> bool:
        """Return whether opening `connection` would reopen the pinned one, or carry on after its end."""
        if os.getpid() != self.pid:  # A forked process inherits the pin, but needs a connection of its own.
            return False
        if connection is self.connection:
            return True
        is_closed_or_lost = self._has_given_up_session() or self.session.closed
        return is_closed_or_lost and connection is connections[self.connection.alias]

    def is_violated(self) -> bool:
        is_displaced = connections[self.connection.alias] is not self.connection
        return self.was_refused or self._has_given_up_session() or is_displaced

    def _has_given_up_session(self) -> bool:
        return bool(self.connection.closed_in_transaction or self.connection.connection is not self.session)

    def put_back(self) -> None:
        """Undo a replacement, so that the enclosing `atomic()` finds its transaction and rolls it back."""
        replacement = connections[self.connection.alias]
        connections[self.connection.alias] = self.connection
        if not self.connection.closed_in_transaction:  # A closed session may be back in the pool, with another user.
            self.connection.connection = self.session
        if replacement is not self.connection:  # No later cleanup would find it.
            cleanup.close(replacement)

    @property
    def message(self) -> str:
        return REPLACED.format(alias=self.connection.alias)


class _ThreadState(threading.local):
    pin: _Pin | None = None


_thread: Final = _ThreadState()


@contextlib.contextmanager
def pinned_connection(alias: str) -> Iterator[None]:
    """
    Refuse to reconnect in the block. Raise at its end if it has tried to, or has closed or displaced the connection.

    Enter this inside `atomic()`.
    """
    connection = connections[alias]
    pin = _Pin(connection, connection.connection, os.getpid())
    outer_pin = _thread.pin
    try:
        _thread.pin = pin
        yield
    except Error:
        _raise_if_violated(pin)
        raise
    except BaseException:
        pin.put_back()
        raise
    else:
        _raise_if_violated(pin)
    finally:
        _thread.pin = outer_pin


def _raise_if_violated(pin: _Pin) -> None:
    if not pin.is_violated():
        return
    pin.put_back()
    # If the server has ended the session, this is an outage like any other. If not, the code is at fault, and an
    # OperationalError could make the worker repeat it without using an attempt.
    error_class = OperationalError if pin.session.broken else TransactionManagementError
    raise error_class(pin.message)


def refuse_reconnect(connect: Callable[..., Any]) -> Callable[..., Any]:
    """Make Django's `connect()` raise inside `pinned_connection()`, before it changes anything."""

    @wraps(connect)
    def wrapper(connection: Any, /, *args: Any, **kwargs: Any) -> Any:
        pin = _thread.pin
        if pin is not None and pin.forbids(connection):
            pin.was_refused = True
            # A loop that reconnects until it succeeds would never end after an OperationalError.
            raise TransactionManagementError(pin.message)
        return connect(connection, *args, **kwargs)

    return wrapper
