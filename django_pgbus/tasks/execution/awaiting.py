"""Await the coroutine of a job with a timeout, only while it has its lease, or despite cancellation."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import Final, TypeVar

from django_pgbus.exceptions import TaskSuperseded, TaskTimeout
from django_pgbus.queues.message import Delivery

T = TypeVar("T")


LEASE_POLL: Final = 0.05  # seconds between checks that a coroutine awaited in a job thread still has its lease


async def await_uncancelled(call: Awaitable[T]) -> T:
    """Await to the end, however often this is cancelled."""
    pending = asyncio.ensure_future(call)
    while True:
        try:
            return await asyncio.shield(pending)
        except asyncio.CancelledError:
            if pending.cancelled():
                raise


async def await_while_leased(delivery: Delivery, call: Awaitable[T]) -> T:
    """Await `call`. Cancel it and raise TaskSuperseded once another delivery has taken over."""
    pending = asyncio.ensure_future(call)
    while not pending.done():
        if delivery.superseded:
            pending.cancel()
            await asyncio.gather(pending, return_exceptions=True)
            raise TaskSuperseded("Another delivery took over.")
        await asyncio.wait([pending], timeout=LEASE_POLL)
    return pending.result()


async def await_with_timeout(seconds: float | None, call: Awaitable[T], *, declared: float | None = None) -> T:
    if seconds is None:
        return await call
    try:
        async with asyncio.timeout(seconds) as limit:
            return await call
    except TimeoutError as error:
        if limit.expired():
            raise TaskTimeout(f"The task ran longer than its timeout of {declared or seconds:g} s.") from error
        raise
