"""Make sure that a failure's traceback is logged exactly once."""

from __future__ import annotations

import logging
import sys
from typing import Any

from django.conf import settings

from django_pgbus.tasks.compat import task_signals
from django_pgbus.tasks.listeners import asks_for_debug


def with_traceback(traceback: str = "", exc_info: BaseException | None = None, **kwargs: Any) -> dict[str, Any]:
    """Return the keyword arguments that make a log call show the traceback that was sent with a pgbus signal."""
    return {"exc_info": exc_info, "extra": {"pgbus_traceback": traceback}}


def django_reaches_our_handlers() -> bool:
    """Return whether Django's log line about a failed task reaches every destination of the pgbus logger."""
    ours, djangos = _destinations(logging.getLogger("django_pgbus")), _destinations(task_signals.logger)
    return bool(ours) and ours <= djangos


def _destinations(logger: logging.Logger) -> set[int]:
    """Return the id() of each output stream that receives this logger's errors, or of the handler if it has no stream."""
    if not logger.isEnabledFor(logging.ERROR):
        return set()
    handlers: list[logging.Handler] = []
    current: logging.Logger | None = logger
    while current is not None:
        handlers += current.handlers
        current = current.parent if current.propagate else None
    if not handlers:
        return {id(sys.stderr)} if logging.lastResort else set()
    return {
        id(getattr(handler, "stream", None) or handler)
        for handler in handlers
        if handler.level <= logging.ERROR
        and not isinstance(handler, logging.NullHandler)
        and (settings.DEBUG or not asks_for_debug(handler))
    }


def _use_stored_traceback(record: logging.LogRecord) -> bool:
    """Make formatters print the stored traceback, with secrets masked and limited length, instead of `exc_info`."""
    if text := record.__dict__.pop("pgbus_traceback", None):
        record.exc_text = text.rstrip()
    return True


logging.getLogger("django_pgbus").addFilter(_use_stored_traceback)
