"""
Keep a line from appearing twice on one stream, and a failure from being mailed twice.

`runtime/log/isolation.py` calls the handlers of a record one by one, and asks this module which of them to skip.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from logging.handlers import SMTPHandler
from typing import Final

from django.utils.log import AdminEmailHandler

MAIL_HANDLERS: Final = (AdminEmailHandler, SMTPHandler)


@dataclass
class _Failure:
    """An error that is being logged, possibly in several records, and the destinations that have had it by mail."""

    error: BaseException
    mailed_to: set[object] = field(default_factory=set)


_current_failure: Final[ContextVar[_Failure | None]] = ContextVar("pgbus_logged_failure", default=None)


@contextlib.contextmanager
def mailed_once(error: BaseException | None) -> Iterator[None]:
    """
    Let each mail handler send only the first record that the block logs about `error`. Other handlers get every record.

    For example, Django logs a task's final failure, and pgbus then logs the dead letter. Both records are errors.
    """
    token = _current_failure.set(None if error is None else _Failure(error))
    try:
        yield
    finally:
        _current_failure.reset(token)


def destination_of(handler: logging.Handler) -> object:
    """Return a value that is equal for two handlers if they write to the same stream, or send the same mail."""
    if type(handler) is AdminEmailHandler:
        return _mail_options(handler)
    if isinstance(handler, MAIL_HANDLERS):  # It may take its recipients, or a chat channel, as an option.
        return id(handler)
    return id(getattr(handler, "stream", None) or handler)


def _mail_options(handler: AdminEmailHandler) -> tuple[object, ...]:
    """Return the options that decide what the handler's mail says and how it is sent. Filters only decide whether."""
    mailer = getattr(handler, "using", None)  # Django 6.1 added this option.
    return handler.email_backend, mailer, handler.include_html, handler.reporter_class, id(handler.formatter)


class Repeats:
    """Remembers where one record has gone so far, to tell which of the remaining handlers would repeat it."""

    def __init__(self, record: logging.LogRecord) -> None:
        self._written_to: set[object] = set()
        self._mailed_to = _mails_about(record)

    def would_repeat(self, handler: logging.Handler) -> bool:
        """Return whether the handler's destination already has this line, or a mail about the same failure."""
        if isinstance(handler, MAIL_HANDLERS):
            return destination_of(handler) in self._mailed_to
        return _is_from_basic_config(handler) and destination_of(handler) in self._written_to

    def add(self, handler: logging.Handler) -> None:
        """Call this after a handler has had the record, so that later handlers with its destination are skipped."""
        destinations = self._mailed_to if isinstance(handler, MAIL_HANDLERS) else self._written_to
        destinations.add(destination_of(handler))


def _mails_about(record: logging.LogRecord) -> set[object]:
    """Return the set of destinations that the records of the current failure share, or a new set for any other record."""
    failure = _current_failure.get()
    if failure is None:
        return set()

    # The line about a dead letter has no exception if an earlier line has shown the traceback.
    error = record.exc_info[1] if record.exc_info else None
    is_about_failure = error is None or error is failure.error
    return failure.mailed_to if is_about_failure else set()


def _is_from_basic_config(handler: logging.Handler) -> bool:
    """
    Return whether the handler looks like the one that `logging.basicConfig()` gives the root logger.

    A task's `logging.info()` calls that function, so the worker can get a second handler on stderr at any time. A handler
    from LOGGING has a name, and is never skipped: the project may want each line in two formats.
    """
    return type(handler) is logging.StreamHandler and handler.name is None and handler in logging.root.handlers
