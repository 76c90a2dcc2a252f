"""
Remember which tenant the calling code has selected, also where the call goes on with another connection.

django-tenants stores the tenant on a connection object, and each thread and coroutine has its own. A context variable
follows the call through `sync_to_async()`, `async_to_sync()` and `to_thread()`, so the selection is noted in one.

A `with` block's selection holds until the block ends. What a helper thread selects without a block holds only in that
thread, because asgiref would copy it back to the caller. What a request selects does not hold in the next one.
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from typing import Any, Final, NamedTuple

from django.db import connections

from django_pgbus.storage.postgres.tenants import in_tenant_schema, tenant_alias
from django_pgbus.utils.event_loops import in_event_loop


class _Selection(NamedTuple):
    connection: weakref.ref[Any]
    tenant: Any


class _Selected(NamedTuple):
    tenant: Any  # on the thread's connection
    selection: _Selection | None


class _BeforeBlock(NamedTuple):
    selection: _Selection | None
    overruled: _Selection | None


_selection: Final[ContextVar[_Selection | None]] = ContextVar("pgbus_tenant_selection", default=None)
_open_blocks: Final[ContextVar[tuple[_BeforeBlock, ...]]] = ContextVar("pgbus_tenant_blocks", default=())
# For a helper thread's connection: the caller's selection, in place of which the thread has made its own.
_overruled: Final[weakref.WeakKeyDictionary[Any, _Selection | None]] = weakref.WeakKeyDictionary()
# For a connection: what was selected when its current request began, and what its last request has changed.
_before_request: Final[weakref.WeakKeyDictionary[Any, _Selected]] = weakref.WeakKeyDictionary()
_left_by_request: Final[weakref.WeakKeyDictionary[Any, _Selected]] = weakref.WeakKeyDictionary()
_has_requests: Final = threading.Event()
serves_tenants: Final = threading.Event()  # Set once a tenant has been selected in a process that handles requests.


def latest(connection: Any) -> Any:
    """Return the tenant that the calling code has selected last, or None. `connection` is the caller's own."""
    if (selection := _selection.get()) is None:
        return None
    if in_event_loop():  # The tasks of a loop may share a connection, so its tenant can be another task's.
        return selection.tenant
    selected_here = connection.tenant
    if _overruled.get(connection) is selection:
        return selected_here
    # The worker resets a thread's connection between jobs.
    was_reset = selection.connection() is connection and selection.tenant is not selected_here
    return None if was_reset else selection.tenant


def begin_request(**kwargs: Any) -> None:
    """Forget what the thread's last request has selected. A test's selection around the request stays."""
    _has_requests.set()
    connection: Any = connections[tenant_alias()]
    left = _left_by_request.pop(connection, None)
    if left and left.tenant is connection.tenant:
        connection.set_schema_to_public()
        _selection.set(None)
    elif left and left.selection is _selection.get():
        _selection.set(None)
        if in_tenant_schema(connection):
            _select(connection)
    _before_request[connection] = _Selected(connection.tenant, _selection.get())


def end_request(**kwargs: Any) -> None:
    """Note what the request has changed, and so leaves behind on its thread."""
    connection: Any = connections[tenant_alias()]
    if before := _before_request.pop(connection, None):
        has_other_tenant = in_tenant_schema(connection) and connection.schema_name != before.tenant.schema_name
        selection = _selection.get()
        _left_by_request[connection] = _Selected(
            connection.tenant if has_other_tenant else None, None if selection is before.selection else selection
        )


def note_selections(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `set_tenant()`, through which django-tenants makes every selection."""

    @wraps(original)
    def set_tenant(connection: Any, /, *args: Any, **kwargs: Any) -> Any:
        # A new connection begins in the public schema, which nobody has selected.
        is_new = getattr(connection, "tenant", None) is None
        result = original(connection, *args, **kwargs)
        if not is_new and connection.alias == tenant_alias():
            _note(connection)
        return result

    return set_tenant


def note_blocks(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the `__enter__()` or `__exit__()` of a context manager that selects a tenant."""
    call = enter_block if original.__name__ == "__enter__" else exit_block

    @wraps(original)
    def method(manager: Any, /, *args: Any) -> Any:
        if getattr(manager, "database", tenant_alias()) != tenant_alias():
            return original(manager, *args)
        return call(original, manager, *args)

    return method


def enter_block(select: Callable[..., Any], *args: Any) -> Any:
    """Call the function that selects a block's tenant."""
    connection = connections[tenant_alias()]
    before = _BeforeBlock(_selection.get(), _overruled.get(connection))
    result = select(*args)
    _open_blocks.set((*_open_blocks.get(), before))
    _select(connection)
    return result


def exit_block(restore: Callable[..., Any], *args: Any) -> Any:
    """Call the function that ends a block. What was selected before the block then counts again."""
    result = restore(*args)
    if blocks := _open_blocks.get():
        _open_blocks.set(blocks[:-1])
        _selection.set(blocks[-1].selection)
        _overruled[connections[tenant_alias()]] = blocks[-1].overruled
    return result


def _note(connection: Any) -> None:
    if _has_requests.is_set() and in_tenant_schema(connection):
        serves_tenants.set()
    selection = _selection.get()
    is_helper_thread = selection and selection.connection() not in (None, connection) and not in_event_loop()
    if is_helper_thread:
        _overruled[connection] = selection
    else:
        _select(connection)


def _select(connection: Any) -> None:
    _selection.set(_Selection(weakref.ref(connection), getattr(connection, "tenant", None)))
