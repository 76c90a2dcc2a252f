"""
Render updates as the view would, although its middleware has returned by then and the thread may be another one.

Django keeps the active language and time zone in asgiref's `Local` objects, whose values are context variables. A copy of
the view's context therefore has them, unless asgiref changes them in place when a middleware deactivates them.
"""

from __future__ import annotations

import asyncio
import contextvars
import json
import operator
import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Final, TypeVar

from asgiref.local import Local
from asgiref.sync import async_to_sync, sync_to_async
from django.core.serializers.json import DjangoJSONEncoder
from django.db import connections
from django.utils import timezone, translation

from django_pgbus.storage.postgres import tenants
from django_pgbus.utils.event_loops import in_event_loop

T = TypeVar("T")


def _copies_keep_locals() -> bool:
    """Return whether a copy of a context keeps the values of a `Local`. Older versions of asgiref change them in place."""
    local = Local()
    local.is_kept = True
    copy = contextvars.copy_context()
    local.is_kept = False
    return bool(copy.run(getattr, local, "is_kept"))


_COPIES_KEEP_LOCALS: Final = contextvars.Context().run(_copies_keep_locals)


class ViewContext:
    """The context variables, language, time zone and tenant that were active when the view asked for a response."""

    def __init__(self) -> None:
        self._variables = contextvars.copy_context()
        self._thread = threading.get_ident()
        self._language = translation.get_language()
        self._zone = timezone.get_current_timezone()
        # The values of `_variables` when `run()` last found the view's language and time zone still active
        self._checked_values: list[Any] | None = None
        # A sync view's schema is remembered even if it is the public one. An async view has its own connection object, which
        # the middleware of django-tenants never saw. There the public schema is only a default, so it is not remembered.
        has_selection = tenants.in_tenant_schema if in_event_loop() else tenants.has_tenants
        self._tenants = {
            connection.alias: tenants.selection(connection)
            for connection in connections.all(initialized_only=True)
            if has_selection(connection)
        }

    def run(self, function: Callable[..., T], *args: Any) -> T:
        """Call a function in the view's context. In an event loop, await `enter_event_loop()` first."""
        if self._thread != threading.get_ident():
            self._variables.run(async_to_sync(_move_locals_to_this_thread))
            self._thread = threading.get_ident()
        # This shortcut avoids reading the language and time zone, which costs more than rendering most updates.
        if self._is_unchanged_since_check():
            return self._variables.run(function, *args)
        return self._variables.run(self._restore_and_call, function, args)

    async def enter_event_loop(self) -> None:
        """Move the context to the event loop's thread. `run()` cannot, because `async_to_sync()` fails in that thread."""
        if self._thread != threading.get_ident():
            await asyncio.create_task(_move_locals_to_this_thread(), context=self._variables)
            self._thread = threading.get_ident()

    def _is_unchanged_since_check(self) -> bool:
        if self._checked_values is None or len(self._checked_values) != len(self._variables):
            return False
        return all(map(operator.is_, self._checked_values, self._variables.values()))

    def _restore_and_call(self, function: Callable[..., T], args: tuple[Any, ...]) -> T:
        with ExitStack() as stack:
            lacks_language = translation.get_language() != self._language
            if lacks_language:
                stack.enter_context(translation.override(self._language))
            lacks_zone = timezone.get_current_timezone() is not self._zone
            if lacks_zone:
                stack.enter_context(timezone.override(self._zone))
            for alias, selection in self._tenants.items():
                stack.enter_context(tenants.selected(connections[alias], selection))
            # If nothing had to be restored, later calls can skip this method until `_variables` changes. That is unsafe with
            # a tenant, which is stored on the connection, or with an older asgiref, whose changes do not show there.
            if _COPIES_KEEP_LOCALS and not (lacks_language or lacks_zone or self._tenants):
                self._checked_values = list(self._variables.values())
            return function(*args)


async def _move_locals_to_this_thread() -> None:
    """Make the context's asgiref `Local` values visible here. They belong to one thread until asgiref itself moves them."""
    await sync_to_async(lambda: None, thread_sensitive=False)()


class EventStreamRenderer:
    """A renderer for Django REST framework, whose views otherwise answer an `EventSource` with status 406."""

    media_type = "text/event-stream"
    format = "sse"
    charset = "utf-8"
    render_style = "text"

    def render(self, data: Any, accepted_media_type: str | None = None, renderer_context: Any = None) -> bytes:
        """Return the body of an error, such as a refused permission. A live response does not pass through here."""
        return b"" if data is None else f"data: {json.dumps(data, cls=DjangoJSONEncoder)}\n\n".encode()
