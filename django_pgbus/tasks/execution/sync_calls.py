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
    """Patch `loop` to record which job made each sync_to_async() call, which neither asyncio nor asgiref does."""
    untracked = loop.run_in_executor

    def run_in_executor(executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        # Do not track calls to the loop's default executor, which also does DNS lookups. Waiting for a hanging lookup
        # could push the job past its hard time limit, which ends the process.
        if executor is None or (calls := _calls.get()) is None:
            return untracked(executor, func, *args)
        call = executor.submit(func, *args)
        calls.add(call)
        call.add_done_callback(calls.discard)
        return asyncio.wrap_future(call, loop=loop)

    loop.run_in_executor = run_in_executor  # type: ignore[method-assign, assignment]


def start_recording() -> set[Future[Any]]:
    """Start recording the sync_to_async() calls made in this context, and return the live set of unfinished calls."""
    calls: set[Future[Any]] = set()
    _calls.set(calls)
    return calls


async def wait_for_running(calls: Iterable[Future[Any]]) -> None:
    """
    Wait for this job's sync_to_async() calls that have started, ignoring their errors.

    Calls that have not started are not awaited, because they may be queued behind a long call of another job.
    """
    running = [asyncio.wrap_future(call) for call in list(calls) if call.running()]
    await asyncio.gather(*running, return_exceptions=True)
