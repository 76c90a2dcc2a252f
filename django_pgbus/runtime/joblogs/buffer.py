"""
Hold the start and the end of one run's log in bounded memory.

The first records form the head and the latest ones the tail, and those in between are cut. A new record is pending at first,
because a handler of the project may still redact it. The job's sensitive arguments are masked only later, in an `Excerpt`.
"""

from __future__ import annotations

import logging
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable
from itertools import groupby
from typing import Final, NamedTuple

from django_pgbus.storage.postgres.values import storable

# In characters.
MAX_HEAD: Final = 8_000
MAX_TAIL: Final = 24_000
MAX_RECORD: Final = 6_000
CUT_MARGIN: Final = 500  # dropped on each side of a cut, after masking
# A record from another thread stays pending only within these limits.
MAX_PENDING_SECONDS: Final = 0.05
MAX_PENDING: Final = 100


class Excerpt(NamedTuple):
    """A log that is masked and ready to be stored. `cut` counts the records between `head` and `tail`."""

    head: str
    cut: int
    tail: str
    is_kept_after_success: bool


class _Record(NamedTuple):
    text: str
    cut_characters: int  # A record above MAX_RECORD loses its middle.


class Pending(NamedTuple):
    """A record that one of the project's handlers may still redact."""

    record: logging.LogRecord
    prefix: str
    message: str
    trace: str
    is_observed: bool = False  # It was copied after the project's filters had run.
    is_redacted_by_formatter: bool = False


class Buffer:
    """The records of one run, not yet masked. The caller keeps threads from using it at the same time."""

    def __init__(self, keep: str) -> None:
        self.keep = keep  # the task's `keep_log`, or else the setting KEEP_LOG
        self.pending: dict[object, Pending] = {}  # oldest first, under one key for each log call
        self.head: list[_Record] = []
        self.tail: deque[_Record] = deque()
        self.cut = 0
        # Records that went only to a handler that may redact them unseen are not copied. An excerpt names the handlers.
        self.withheld_by_handler: Counter[str] = Counter()
        self._total_size = self._tail_size = 0
        self.relayed: Excerpt | None = None  # replaces the records if a child of the process pool runs the job
        self.has_news = False  # Without news, a running job gets no further excerpt.
        self.next_excerpt_at = time.monotonic()
        self.is_stored = False  # If so, a run that ends without keeping its log must delete the row.

    def settle(self, *, has_run_ended: bool = False) -> None:
        """
        Add the pending records to the log in order, up to the first whose log call may still be running in another thread.

        Until that call ends, a further handler may accept the record and replace its entry in `pending` with a redacted
        text. This applies to an observed record too. With `has_run_ended`, the run is over and no record waits.
        """
        while self.pending:
            key = next(iter(self.pending))
            pending = self.pending[key]
            record = pending.record
            # A record that is not `is_observed` was copied before the project's filters could redact it. If a formatter has
            # since set `record.message`, that text is redacted, and is used instead of the copy.
            written_message = None if pending.is_observed else getattr(record, "message", None)
            may_still_change = written_message is None and record.thread != threading.get_ident() and not has_run_ended
            # Nothing reports the end of the other thread's log call, so the wait is limited by count and by time.
            if may_still_change and len(self.pending) < MAX_PENDING and _age(record) < MAX_PENDING_SECONDS:
                return
            self.pending.pop(key, None)
            message = pending.message
            if isinstance(written_message, str) and isinstance(record.msg, str):  # structlog's `msg` is a dict.
                message = written_message
            self.add(pending.prefix + message + pending.trace)

    def add(self, text: str) -> None:
        """Append a record, and drop the oldest ones after the head that no longer fit."""
        if cut_characters := max(0, len(text) - MAX_RECORD):
            text = text[: MAX_RECORD // 2] + text[-MAX_RECORD // 2 :]
        self.has_news = True
        self._total_size += len(text) + 1
        if self._total_size <= MAX_HEAD:
            self.head.append(_Record(text, cut_characters))
            return
        self.tail.append(_Record(text, cut_characters))
        self._tail_size += len(text) + 1
        while self._tail_size > MAX_TAIL and self.tail:
            self._tail_size -= len(self.tail.popleft().text) + 1
            self.cut += 1


def _age(record: logging.LogRecord) -> float:
    return abs(time.time() - record.created)


def text_of(records: Iterable[_Record], scrub: Callable[[str], str], limit: int) -> str:
    """Return the records as masked text of at most `limit` characters that PostgreSQL can store."""
    parts = []
    half = MAX_RECORD // 2
    for cut_characters, group in groupby(records, lambda record: record.cut_characters):
        if cut_characters:
            parts += [_mark_cut(scrub(text[:half]), cut_characters, scrub(text[half:])) for text, _ in group]
        else:  # Mask these together, because each call of `scrub` indexes the secrets again.
            parts.append(scrub("\n".join(record.text for record in group)))
    text = storable("\n".join(parts))
    if len(text) > limit:  # Masks and escapes can be longer than what they replace.
        return _mark_cut(text[: limit // 2], len(text) - limit, text[-limit // 2 :])
    return text


def _mark_cut(start: str, cut_characters: int, end: str) -> str:
    # A secret that was cut in two may not have been masked, so a margin on both sides of the cut is dropped too.
    return f"{start[:-CUT_MARGIN]} [{cut_characters + 2 * CUT_MARGIN} characters cut] {end[CUT_MARGIN:]}"
