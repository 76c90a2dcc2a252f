"""
Remember which tenant the calling code has selected, also where the call goes on with another connection.

django-tenants stores the tenant on a connection object, and each thread and coroutine has its own. A context variable
follows the call through `sync_to_async()`, `async_to_sync()` and `to_thread()`, so each selection is noted in one.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from typing import Any, Final, NamedTuple

from django_pgbus.postgres.tenants import tenant_alias
from django_pgbus.utils.event_loops import in_event_loop

MAX_SELECTIONS: Final = 32  # A web server's thread selects a tenant for each request, and never goes back.


class _Selection(NamedTuple):
    connection: weakref.ref[Any]
    tenant: Any
    previous_tenant: Any


_selections: Final[ContextVar[tuple[_Selection, ...]]] = ContextVar("pgbus_tenant_selections", default=())


def latest(connection: Any) -> Any:
    """Return the tenant that the calling code has selected last, or None. `connection` is the caller's own."""
    if not (selections := _selections.get()):
        return None
    selection = selections[-1]
    # The worker resets a thread's connection between jobs. In an event loop, it is another task that has changed it.
    was_reset = selection.tenant is not connection.tenant and selection.connection() is connection
    return None if was_reset and not in_event_loop() else selection.tenant


def note_selections(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `set_tenant()`, through which django-tenants makes every selection."""

    @wraps(original)
    def set_tenant(connection: Any, /, *args: Any, **kwargs: Any) -> Any:
        previous_tenant = getattr(connection, "tenant", None)
        result = original(connection, *args, **kwargs)
        # A new connection has no previous tenant. It begins in the public schema, which nobody has selected.
        if previous_tenant is not None and connection.alias == tenant_alias():
            _note(connection, previous_tenant)
        return result

    return set_tenant


def _note(connection: Any, previous_tenant: Any) -> None:
    selections = _selections.get()
    for index, selection in reversed(list(enumerate(selections))):
        # The end of `tenant_context()` puts the previous object back. What was selected before the block then counts again.
        if selection.connection() is connection and selection.previous_tenant is connection.tenant:
            _selections.set(selections[:index])
            return
    new_selection = _Selection(weakref.ref(connection), connection.tenant, previous_tenant)
    _selections.set((*selections, new_selection)[-MAX_SELECTIONS:])
