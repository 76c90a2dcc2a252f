"""Hold the start and the end of one run's log in bounded memory."""

from __future__ import annotations

import logging
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable
from itertools import groupby
from typing import Final, NamedTuple

from django_pgbus.postgres.values import storable

# In characters.
MAX_HEAD: Final = 8_000
MAX_TAIL: Final = 24_000
MAX_RECORD: Final = 6_000
# A cut can leave a part of a secret that is too short to be recognized. This much more is cut after masking.
CUT_MARGIN: Final = 500
# How long and how many records may wait for the project's filters in other threads.
FILTER_SECONDS: Final = 0.05
MAX_PENDING: Final = 100


class Excerpt(NamedTuple):
    """A log that is masked and ready to be stored. `cut` counts the records between `head` and `tail`."""

    head: str
    cut: int
    tail: str
    is_kept: bool  # whatever the run's outcome


class _Record(NamedTuple):
    text: str
    cut: int  # the number of characters missing from the middle of `text`


class Pending(NamedTuple):
    """A record that one of the project's handlers may still redact."""

    record: logging.LogRecord
    prefix: str
    message: str
    trace: str
    is_observed: bool = False  # whether `message` was taken after the project's filters
    is_redacted: bool = False  # by a formatter


class Buffer:
    """The records of one run, not yet masked. The caller keeps threads from using it at the same time."""

    def __init__(self, keep: str) -> None:
        self.keep = keep
        self.pending: dict[object, Pending] = {}  # oldest first, under one key for each log call
        self.head: list[_Record] = []
        self.tail: deque[_Record] = deque()
        self.cut = 0
        self.withheld: Counter[str] = Counter()  # the records that only an unobserved handler got, by its class name
        self._total = self._tail_size = 0
        self.relayed: Excerpt | None = None  # replaces the records if a child of the process pool runs the job
        self.has_news = False
        self.next_excerpt_at = time.monotonic()
        self.is_stored = False

    def settle(self, *, has_ended: bool = False) -> None:
        """Add the pending records that were handled. Prefer a formatter's message, which a handler may have redacted."""
        while self.pending:
            key = next(iter(self.pending))
            record, prefix, message, trace, is_observed, _ = self.pending[key]
            shown = None if is_observed else getattr(record, "message", None)
            in_flight = shown is None and record.thread != threading.get_ident() and not has_ended
            if in_flight and len(self.pending) < MAX_PENDING and abs(time.time() - record.created) < FILTER_SECONDS:
                return
            self.pending.pop(key, None)
            self.add(prefix + (shown if isinstance(shown, str) and isinstance(record.msg, str) else message) + trace)

    def add(self, text: str) -> None:
        """Append a record, and drop the oldest ones after the head that no longer fit."""
        if cut := max(0, len(text) - MAX_RECORD):
            text = text[: MAX_RECORD // 2] + text[-MAX_RECORD // 2 :]
        self.has_news = True
        self._total += len(text) + 1
        if self._total <= MAX_HEAD:
            self.head.append(_Record(text, cut))
            return
        self.tail.append(_Record(text, cut))
        self._tail_size += len(text) + 1
        while self._tail_size > MAX_TAIL and self.tail:
            self._tail_size -= len(self.tail.popleft().text) + 1
            self.cut += 1


def text_of(records: Iterable[_Record], scrub: Callable[[str], str], limit: int) -> str:
    """Return the records as masked text of at most `limit` characters that PostgreSQL can store."""
    parts, half = [], MAX_RECORD // 2
    for cut, group in groupby(records, lambda record: record.cut):
        if cut:
            parts += [_joined(scrub(text[:half]), cut, scrub(text[half:])) for text, _ in group]
        else:  # Each call of `scrub` indexes the secrets again.
            parts.append(scrub("\n".join(text for text, _ in group)))
    text = storable("\n".join(parts))  # Masks and escapes can be longer than what they replace.
    return text if len(text) <= limit else _joined(text[: limit // 2], len(text) - limit, text[-limit // 2 :])


def _joined(start: str, cut: int, end: str) -> str:
    return f"{start[:-CUT_MARGIN]} [{cut + 2 * CUT_MARGIN} characters cut] {end[CUT_MARGIN:]}"
