"""Describe a failure so that it can always be stored and logged: masked, bounded, and in the database's encoding."""

from __future__ import annotations

import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache, partial
from typing import Final, TypeVar

from django_pgbus.postgres.encoding import storable
from django_pgbus.tasks.execution.exception_copy import own_frames, stand_in

T = TypeVar("T")
Scrub = Callable[[str], str]

TRACEBACK_BYTES: Final = 16 * 1024
PATH_BYTES: Final = 500
# Bytes kept of each message. The first limit with which the whole traceback fits is used.
MESSAGE_BYTES: Final = (8000, 2000, 300)


@dataclass(frozen=True, slots=True)
class Described:
    """
    A failure, as it is stored and logged.

    path, traceback: the exception's class and its traceback. The database accepts both.
    exc_info: what loggers and error trackers may get: the exception, or a masked copy if the run has secrets.
    """

    path: str
    traceback: str
    exc_info: BaseException = field(repr=False, compare=False)


def describe(error: BaseException, *skipped: str, scrub: Scrub | None = None) -> Described:
    """
    Describe a failure, without its leading frames in the `skipped` modules.

    `scrub` masks the secrets of the run; pass None if it declares none. It gets each message whole, before anything is
    escaped or cut. This function raises only what `scrub` raises.
    """
    if scrub is None:
        text = storable(_formatted(error, skipped))
        if len(text.encode()) <= TRACEBACK_BYTES:
            return Described(path_of(error), text, error)
    mask: Scrub = str if scrub is None else cache(scrub)
    for limit in MESSAGE_BYTES:
        copy = stand_in(error, partial(_message, mask, limit), skipped)
        text = storable(mask(_formatted(copy, ())))  # Source lines may hold a secret too.
        if len(text.encode()) <= TRACEBACK_BYTES:
            break
    # The innermost frames and the last message are at the end.
    text = _shortened(text, TRACEBACK_BYTES, head=TRACEBACK_BYTES // 4)
    return Described(path_of(error), text, error if scrub is None else copy)


def path_of(error: BaseException) -> str:
    """Return the dotted path of the exception's class."""
    kind = type(error)
    return _shortened(storable(f"{kind.__module__}.{kind.__qualname__}"), PATH_BYTES, head=PATH_BYTES // 2)


def while_handling(error: BaseException, call: Callable[[], T]) -> T:
    """Return what `call` returns. It sees `error` in sys.exc_info(), and whatever it raises has that as its context."""
    frames, context = error.__traceback__, error.__context__
    try:
        raise error
    except BaseException:
        # Raising added this frame, and chained the exception that was being handled, which may be the unmasked one.
        BaseException.with_traceback(error, frames)
        BaseException.__setattr__(error, "__context__", context)
        return call()


def _formatted(error: BaseException, skipped: tuple[str, ...]) -> str:
    try:
        return "".join(traceback.format_exception(type(error), error, own_frames(error, skipped)))
    except BaseException as worse:  # Formatting runs the exception's own code.
        return f"{type(error).__name__} (its description failed with {type(worse).__name__})"


def _message(mask: Scrub, limit: int, text: str) -> str:
    return _shortened(storable(mask(text)), limit, head=limit * 3 // 4)


def _shortened(text: str, limit: int, *, head: int) -> str:
    """Return at most `limit` bytes of `text`: its first `head` bytes, a marker and its end."""
    raw = text.encode()
    if len(raw) <= limit:
        return text
    marker = f" ... (cut from {len(raw):,} bytes) ... "
    tail = limit - head - len(marker)
    return raw[:head].decode(errors="ignore") + marker + raw[-tail:].decode(errors="ignore")
