"""Let the sections of one report reuse each other's results. A failed read is not kept, so sections still fail alone."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, TypeVar

T = TypeVar("T")

_results: ContextVar[dict[Callable[[], Any], Any]] = ContextVar("pgbus_shared_reads")


@contextmanager
def shared_reads() -> Iterator[None]:
    """Keep the results of `read_once()` until the block ends."""
    token = _results.set({})
    try:
        yield
    finally:
        _results.reset(token)


def read_once(read: Callable[[], T]) -> T:
    """Return the result of `read()`. Inside `shared_reads()`, reuse an earlier one."""
    results: dict[Callable[[], T], T] = _results.get({})
    if read not in results:
        results[read] = read()
    return results[read]


def already_read(read: Callable[[], T]) -> T | None:
    """Return the result that `read_once()` has kept, or None."""
    return _results.get({}).get(read)
