"""
Whether the reader may see the payloads of stream entries, which the jobs of a group with `route_to` carry too.

The admin sets this for a whole request, so that no page can forget it. Commands and MCP tools have no such permission.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

_may_view: Final = ContextVar("pgbus_may_view_entries", default=True)


def may_view_entries() -> bool:
    """Return whether the payloads of entries may be shown and searched."""
    return _may_view.get()


@contextmanager
def entry_access(*, may_view: bool) -> Iterator[None]:
    """Show or hide the payloads of entries within this block."""
    token = _may_view.set(may_view)
    try:
        yield
    finally:
        _may_view.reset(token)


def with_current_access(chunks: Iterator[str]) -> Iterator[str]:
    """Keep the caller's access for the chunks of a download, which are computed after its view has returned."""
    may_view = may_view_entries()

    def next_chunk() -> str | None:
        with entry_access(may_view=may_view):
            return next(chunks, None)

    return iter(next_chunk, None)
