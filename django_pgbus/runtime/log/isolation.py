"""
Keep a broken log handler or filter from losing a record.

Python lets an error in a filter, or in a handler such as Django's AdminEmailHandler, escape from the log call. The
remaining handlers then never get the record.
"""

from __future__ import annotations

import contextlib
import copy
import logging
from functools import partial
from types import SimpleNamespace
from typing import Any

from django_pgbus.exceptions import JobCancelled, TaskSuperseded, TaskTimeout
from django_pgbus.signals import write_to_stderr
from django_pgbus.utils.log_repeats import Repeats


def isolate(logger: logging.Logger, *last_filters: Any) -> None:
    """
    Make `logger` write the errors of its filters and handlers to standard error, and carry on with the others.

    The logger also skips the handlers that would only repeat a record; see `utils/log_repeats.py`.

    `last_filters` run after the logger's own. They stay out of `logger.filters`, where `tasks/listeners.py` would take
    them for readers and send Django's signals for every job.
    """
    vars(logger).update(filter=partial(_filter, logger, last_filters), callHandlers=partial(_call_handlers, logger))


def handlers_of(logger: logging.Logger) -> list[logging.Handler]:
    """Return the handlers that receive the logger's records, including those of its ancestors."""
    return logger.handlers + (handlers_of(logger.parent) if logger.propagate and logger.parent else [])


def _filter(logger: logging.Logger, last_filters: tuple[Any, ...], record: logging.LogRecord) -> Any:
    filterer = logging.Filterer()
    for log_filter in (*logger.filters, *last_filters):
        filterer.filters = [log_filter]
        try:
            if not (result := filterer.filter(record)):
                return False
            record = result if isinstance(result, logging.LogRecord) else record
        except (Exception, SystemExit) as error:
            _report("filter", log_filter, record, error)
    return record


def _call_handlers(logger: logging.Logger, record: logging.LogRecord) -> None:
    repeats = Repeats(record)
    guarded = [
        SimpleNamespace(level=handler.level, handle=partial(_handle, handler, repeats))
        for handler in handlers_of(logger)
    ]

    # Error trackers patch Logger.callHandlers(), so it must still be called. It gets a copy of the logger.
    stand_in = object.__new__(type(logger))
    vars(stand_in).update(vars(logger), handlers=guarded, propagate=False)
    type(logger).callHandlers(stand_in, record)


def _handle(handler: logging.Handler, repeats: Repeats, record: logging.LogRecord) -> None:
    try:
        if repeats.would_repeat(handler):
            return
        has_passed_filters = handler.handle(record)
        if has_passed_filters:
            repeats.add(handler)
    except (Exception, SystemExit) as error:
        _report("handler", handler, record, error)


def _report(kind: str, culprit: object, record: logging.LogRecord, error: BaseException) -> None:
    if isinstance(error, (TaskTimeout, JobCancelled, TaskSuperseded)):  # The worker has interrupted a job that logs.
        raise error
    text = "(It cannot be formatted.)"
    with contextlib.suppress(Exception):
        text = logging.Formatter().format(copy.copy(record))
    name = getattr(culprit, "__qualname__", type(culprit).__qualname__)
    write_to_stderr(f"The log {kind} {name} failed on this record of {record.name}:\n{text}", error)
