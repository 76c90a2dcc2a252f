"""
Track the `sync_to_async` calls of an async job.

Cancelling the job does not stop the threads that run these calls. The job keeps its lease and its concurrency slot until
the calls end, so that they cannot overlap with a retry.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future
from contextvars import ContextVar
from typing import Any, Final

_calls: Final[ContextVar[set[Future[Any]] | None]] = ContextVar("pgbus_sync_calls", default=None)


def track(loop: asyncio.AbstractEventLoop) -> None:
    """Patch `loop` to record each call under the job that made it. Neither asyncio nor asgiref keeps that link."""
    untracked = loop.run_in_executor

    def run_in_executor(executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        # Skip the loop's default executor. It also does DNS lookups, and a hanging lookup must not end the process.
        if executor is None or (calls := _calls.get()) is None:
            return untracked(executor, func, *args)
        call = executor.submit(func, *args)
        calls.add(call)
        call.add_done_callback(calls.discard)
        return asyncio.wrap_future(call, loop=loop)

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def noted() -> set[Future[Any]]:
    """Start recording the calls made in this context, and return the live set of unfinished calls."""
    calls: set[Future[Any]] = set()
    _calls.set(calls)
    return calls


async def ended(calls: Iterable[Future[Any]]) -> None:
    """Wait for the calls that are running, ignoring their errors. Unstarted calls may be queued behind another job's."""
    running = [asyncio.wrap_future(call) for call in list(calls) if call.running()]
    await asyncio.gather(*running, return_exceptions=True)
