"""Describe a failure so that it can always be stored and logged: masked, bounded, and in the database's encoding."""

from __future__ import annotations

import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache, partial
from typing import Final, TypeVar

from django_pgbus.postgres.encoding import storable
from django_pgbus.tasks.execution.exception_copy import own_frames, rewritten_copy

T = TypeVar("T")
Scrub = Callable[[str], str]

MAX_TRACEBACK_BYTES: Final = 16 * 1024
MAX_PATH_BYTES: Final = 500
# Size limits for each exception message in a traceback. They are tried in order until the traceback is small enough.
MESSAGE_BYTES: Final = (8000, 2000, 300)


@dataclass(frozen=True, slots=True)
class FailureDescription:
    """
    A failure in the form in which it is stored and logged.

    path, traceback: the exception's class path and its traceback, both valid in the database's encoding.
    exc_info: the exception to give to loggers and error trackers. It is a masked copy if the job has secrets.
    """

    path: str
    traceback: str
    exc_info: BaseException = field(repr=False, compare=False)


def describe(error: BaseException, *skipped: str, scrub: Scrub | None = None) -> FailureDescription:
    """
    Describe a failure, omitting its leading frames in the `skipped` modules.

    `scrub` masks the job's secrets; pass None if it declares none. Each message is passed to `scrub` in full, before it is
    escaped or shortened. This function raises only if `scrub` does.
    """
    if scrub is None:
        text = storable(_formatted(error, skipped))
        if len(text.encode()) <= MAX_TRACEBACK_BYTES:
            return FailureDescription(path_of(error), text, error)
    mask: Scrub = str if scrub is None else cache(scrub)
    for limit in MESSAGE_BYTES:
        copy = rewritten_copy(error, partial(_message, mask, limit), skipped)
        # Mask the whole traceback too, because its source lines may contain a secret.
        text = storable(mask(_formatted(copy, ())))
        if len(text.encode()) <= MAX_TRACEBACK_BYTES:
            break
    # Keep more of the end, which has the innermost frames and the last message.
    text = _shortened(text, MAX_TRACEBACK_BYTES, head=MAX_TRACEBACK_BYTES // 4)
    return FailureDescription(path_of(error), text, error if scrub is None else copy)


def path_of(error: BaseException) -> str:
    """Return the dotted path of the exception's class."""
    kind = type(error)
    return _shortened(storable(f"{kind.__module__}.{kind.__qualname__}"), MAX_PATH_BYTES, head=MAX_PATH_BYTES // 2)


def while_handling(error: BaseException, call: Callable[[], T]) -> T:
    """Run `call` as if inside an `except` block for `error`, so that sys.exc_info() returns `error`."""
    frames, context = error.__traceback__, error.__context__
    try:
        raise error
    except BaseException:
        # Undo two effects of raising: the added frame, and the link to the exception that was being handled,
        # which may be the unmasked original.
        BaseException.with_traceback(error, frames)
        BaseException.__setattr__(error, "__context__", context)
        return call()


def _formatted(error: BaseException, skipped: tuple[str, ...]) -> str:
    try:
        return "".join(traceback.format_exception(type(error), error, own_frames(error, skipped)))
    except BaseException as second_error:
        # Formatting calls the exception's own methods, such as __str__(), which may raise.
        return f"{type(error).__name__} (its description failed with {type(second_error).__name__})"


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
