"""Three ways to await a job's coroutine: with a timeout, until the job loses its lease, or ignoring cancellation."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import Final, TypeVar

from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.queues.message import Delivery

T = TypeVar("T")


# How often a coroutine that is awaited in a job thread checks that its job still has the lease.
LEASE_POLL_SECONDS: Final = 0.05


def caught_cancellation() -> bool:
    """Return whether the current asyncio task was cancelled and has carried on."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def await_uncancelled(call: Awaitable[T]) -> T:
    """Await `call` until it finishes, even if the awaiting task is cancelled meanwhile."""
    pending = asyncio.ensure_future(call)
    while True:
        try:
            return await asyncio.shield(pending)
        except asyncio.CancelledError:
            if pending.cancelled():
                raise


async def await_while_leased(delivery: Delivery, call: Awaitable[T]) -> T:
    """Await `call`. If the job loses its lease or is cancelled, cancel the call and raise TaskSuperseded or JobCancelled."""
    pending = asyncio.ensure_future(call)
    while not pending.done():
        if delivery.superseded or delivery.discard:
            pending.cancel()
            await asyncio.gather(pending, return_exceptions=True)
            if not delivery.superseded:
                raise JobCancelled
            raise TaskSuperseded("The job lost its lease and may be running in another worker.")
        await asyncio.wait([pending], timeout=LEASE_POLL_SECONDS)
    return pending.result()


async def await_with_timeout(seconds: float | None, call: Awaitable[T], *, declared: float | None = None) -> T:
    """
    Await `call`, and raise TaskTimeout after `seconds` (None for no limit).

    `declared` is the timeout to name in the error when `seconds` is only the remainder of it.
    """
    if seconds is None:
        return await call
    try:
        async with asyncio.timeout(seconds) as limit:
            return await call
    except TimeoutError as error:
        if limit.expired():
            raise TaskTimeout(f"The task ran longer than its timeout of {declared or seconds:g} s.") from error
        raise
