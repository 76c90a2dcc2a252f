"""
The calls that an async run has given to a thread with `sync_to_async`.

Cancelling the run does not end them, and until they have ended it has not stopped running (semantics 8.2, 8.5).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future
from contextvars import ContextVar
from typing import Any, Final

_calls: Final[ContextVar[set[Future[Any]] | None]] = ContextVar("pgbus_sync_calls", default=None)


def track(loop: asyncio.AbstractEventLoop) -> None:
    """Let a loop note these calls; neither asyncio nor asgiref tells whose they are."""
    untracked = loop.run_in_executor

    def run_in_executor(executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        # The loop's own threads also look up names of hosts: one that hangs is no reason to end a process.
        if executor is None or (calls := _calls.get()) is None:
            return untracked(executor, func, *args)
        call = executor.submit(func, *args)
        calls.add(call)
        call.add_done_callback(calls.discard)
        return asyncio.wrap_future(call, loop=loop)

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def noted() -> set[Future[Any]]:
    """Return the set that from now on holds those calls of this context that have not ended."""
    calls: set[Future[Any]] = set()
    _calls.set(calls)
    return calls


async def ended(calls: Iterable[Future[Any]]) -> None:
    """Return when those that run have ended, however; those that have not begun may be behind another run's."""
    running = [asyncio.wrap_future(call) for call in list(calls) if call.running()]
    await asyncio.gather(*running, return_exceptions=True)
