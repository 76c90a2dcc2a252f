"""Call the handler of a group once, and describe how it failed."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextvars import Context, copy_context
from functools import reduce
from typing import Any, Final, Protocol

from asgiref.sync import async_to_sync

from django_pgbus.conf import database
from django_pgbus.exceptions import TaskSuperseded, TaskTimeout
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.cleanup import as_it_was
from django_pgbus.postgres.retrying import sqlstate
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming.leases import Range, Row
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.retry_entries import Alone
from django_pgbus.tasks import payload
from django_pgbus.tasks.execution import scope
from django_pgbus.tasks.execution.executor import announce
from django_pgbus.tasks.execution.failures import Described, Scrub, describe
from django_pgbus.tasks.masking import MASK, without
from django_pgbus.tasks.redaction.payload_keys import secrets_in

STANDBY: Final = "25006"  # the server may only be read any more, on a connection that is still open
LOOK_AT_LEASE: Final = 0.05  # seconds between two looks whether an async run has lost it
# The modules whose frames are left out at the top of a stored traceback.
OUR_FRAMES: Final = (__name__, "django_pgbus.streams.consuming.handling", "django_pgbus.streams.consuming.retries")


class Surroundings(Protocol):
    """What the worker gives to a run."""

    def stopping(self) -> bool:
        """Return whether to begin nothing more."""

    def wait(self) -> bool:
        """Wait a moment; return False if the process stops."""

    def limited(self, held: Range | Alone, timeout: float | None) -> contextlib.AbstractContextManager[None]:
        """Interrupt the run inside when its time is over or its lease is lost."""

    def awaited(self, held: Range | Alone, timeout: float | None) -> contextlib.AbstractContextManager[None]:
        """Count the async run inside as stuck if it goes on for long after its time is over."""


def call(consumer: Consumer, entries: Sequence[Entry], held: Range | Alone, around: Surroundings) -> None:
    """Call the handler with a batch or its one entry, as it takes them; raises what it raises."""
    argument = entries[0] if consumer.batch_size is None else list(entries)
    context = copy_context()  # What one call activates, a tenant or a time zone, is not there for the next.
    with as_it_was(database()):
        if consumer.is_async:
            with around.awaited(held, consumer.timeout):
                context.run(async_to_sync(_within), consumer, lambda: consumer.func(argument), held)
            return
        with around.limited(held, consumer.timeout):
            returned = context.run(consumer.func, argument)
        if returned is not None:
            _finish(consumer, returned, held, around, context)


def _finish(consumer: Consumer, returned: Any, held: Range | Alone, around: Surroundings, context: Context) -> None:
    """Await the coroutine that a plain decorator around an async handler returns; raise TypeError for a generator."""
    if inspect.isgenerator(returned) or inspect.isasyncgen(returned):
        raise TypeError(f"{consumer.path} returned a generator, so none of its code ran. Remove the yield.")
    if not inspect.iscoroutine(returned):
        return
    if consumer.transactional:
        returned.close()
        raise TypeError(f"{consumer.path} returned a coroutine. An async handler cannot be transactional.")
    with around.awaited(held, consumer.timeout):
        context.run(async_to_sync(_within), consumer, lambda: returned, held)


async def _within(consumer: Consumer, begin: Callable[[], Awaitable[Any]], held: Range | Alone) -> None:
    """Await the handler; it is cancelled when its time is over or its lease is lost."""
    limit = asyncio.timeout(consumer.timeout)

    async def end_when_lost() -> None:
        while not held.is_lost:  # noqa: ASYNC110  (another thread sets it, or the clock)
            await asyncio.sleep(LOOK_AT_LEASE)
        if not limit.expired():
            limit.reschedule(0.0)
            scope.stop()

    watching = asyncio.create_task(end_when_lost())
    try:
        async with scope.stoppable(consumer.timeout), limit:
            await begin()
    except Exception as error:
        if watching.done():  # Not `is_lost`: a beat may have renewed it since.
            raise TaskSuperseded("Its lease is lost.") from error
        if limit.expired() and isinstance(error, TimeoutError):
            raise TaskTimeout(f"It ran for more than {consumer.timeout:g} seconds.") from error
        raise
    finally:
        watching.cancel()


def entry_of(stream: str, row: Row, attempt: int = 1) -> Entry:
    """Return the entry, or raise InvalidPayload."""
    return Entry(stream, row[0], payload.decode_value(row[2]), row[1], attempt)


def lost_transaction(error: BaseException, session: Any) -> bool:
    """Return whether the transaction of a run is lost with its connection; a handler may lose those to other servers too."""
    return is_connection_loss(error) and (session is None or session.closed or sqlstate(error) == STANDBY)


def scrub_of(consumer: Consumer, row: Row) -> Scrub | None:
    """Return what masks the sensitive values of an entry as it is stored: the handler may have changed its copy."""
    if not consumer.sensitive:
        return None

    def scrub(text: str) -> str:
        try:
            return without(text, secrets_in(payload.decode_value(row[2]), consumer.sensitive))
        except Exception:  # The payload cannot be read, so any part of the text may be a secret.
            return MASK

    return scrub


def described(consumer: Consumer, row: Row, error: BaseException) -> Described:
    """Return the failure of an entry as it is stored and logged."""
    return describe(error, *OUR_FRAMES, scrub=scrub_of(consumer, row))


def hook_failed(consumer: Consumer, rows: Iterable[Row], error: BaseException) -> None:
    """Report that an on_commit() hook of the handler failed, without the sensitive values of its entries."""
    scrubs = [scrub for row in rows if (scrub := scrub_of(consumer, row))]
    if scrubs:
        error = describe(error, scrub=lambda text: reduce(lambda rest, scrub: scrub(rest), scrubs, text)).exc_info
    announce(f"on_commit() of {consumer.path}", error)
