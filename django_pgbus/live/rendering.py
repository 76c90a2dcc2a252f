"""Render updates as the view would, although its middleware has returned by then and the thread may be another one."""

from __future__ import annotations

import asyncio
import contextvars
import json
import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, TypeVar

from asgiref.sync import async_to_sync, sync_to_async
from django.core.serializers.json import DjangoJSONEncoder
from django.db import connections
from django.utils import timezone, translation

from django_pgbus.postgres import tenants

T = TypeVar("T")


class ViewContext:
    """The context variables, language, time zone and tenant that were active when the view asked for a response."""

    def __init__(self) -> None:
        self._variables, self._thread = contextvars.copy_context(), threading.get_ident()
        self._language, self._zone = translation.get_language(), timezone.get_current_timezone()
        # A coroutine has a connection object of its own, on which the middleware of django-tenants has selected nothing.
        has_selection = tenants.in_tenant_schema if _in_event_loop() else tenants.has_tenants
        self._tenants = {
            one.alias: tenants.selection(one) for one in connections.all(initialized_only=True) if has_selection(one)
        }

    def run(self, function: Callable[..., T], *args: Any) -> T:
        """Call a function in the view's context."""
        if self._thread != threading.get_ident():
            self._variables.run(async_to_sync(_cross_threads))
            self._thread = threading.get_ident()
        return self._variables.run(self._call, function, args)

    async def enter_event_loop(self) -> None:
        """Prepare for calls of `run()` from this event loop."""
        if self._thread != threading.get_ident():
            await asyncio.create_task(_cross_threads(), context=self._variables)
            self._thread = threading.get_ident()

    def _call(self, function: Callable[..., T], args: tuple[Any, ...]) -> T:
        with ExitStack() as stack:
            # Older versions of asgiref change a `Local` in place, so a copy of the context does not keep these two.
            if translation.get_language() != self._language:
                stack.enter_context(translation.override(self._language))
            if timezone.get_current_timezone() is not self._zone:
                stack.enter_context(timezone.override(self._zone))
            for alias, selection in self._tenants.items():
                stack.enter_context(tenants.selected(connections[alias], selection))
            return function(*args)


async def _cross_threads() -> None:
    """Make the context's asgiref `Local` values visible here. They belong to one thread until asgiref itself moves them."""
    await sync_to_async(lambda: None, thread_sensitive=False)()


def _in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


class EventStreamRenderer:
    """A renderer for Django REST framework, whose views otherwise answer an `EventSource` with status 406."""

    media_type = "text/event-stream"
    format = "sse"
    charset = "utf-8"
    render_style = "text"

    def render(self, data: Any, accepted_media_type: str | None = None, renderer_context: Any = None) -> bytes:
        """Return the body of an error, such as a refused permission. A live response does not pass through here."""
        return b"" if data is None else f"data: {json.dumps(data, cls=DjangoJSONEncoder)}\n\n".encode()
