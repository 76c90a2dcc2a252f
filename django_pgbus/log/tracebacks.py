"""Make sure that a failure's traceback is logged exactly once."""

from __future__ import annotations

import logging
import sys
from typing import Any

from django.conf import settings

from django_pgbus import signals
from django_pgbus.log.isolation import handlers_of, isolate
from django_pgbus.tasks.compat import task_signals
from django_pgbus.tasks.execution.reporting import masked_receiver_error
from django_pgbus.tasks.listeners import asks_for_debug


def with_traceback(traceback: str = "", exc_info: BaseException | None = None, **kwargs: Any) -> dict[str, Any]:
    """Return the keyword arguments that make a log call show the traceback that was sent with a pgbus signal."""
    return {"exc_info": exc_info, "extra": {"pgbus_traceback": traceback}}


def django_reaches_our_handlers(django_logger: logging.Logger = task_signals.logger) -> bool:
    """Return whether an error that Django logs, by default about a task, reaches every destination of the pgbus logger."""
    ours, djangos = _destinations(logging.getLogger("django_pgbus")), _destinations(django_logger)
    return bool(ours) and ours <= djangos


def _destinations(logger: logging.Logger) -> set[int]:
    """Return the id() of each output stream that receives this logger's errors, or of the handler if it has no stream."""
    if not logger.isEnabledFor(logging.ERROR):
        return set()
    if not (handlers := handlers_of(logger)):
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


def _receiver_failed(name: str, error: BaseException) -> None:
    """Repeat a receiver's error in the pgbus log. Without DEBUG, Django's default logging only mails it to ADMINS."""
    if not django_reaches_our_handlers(logging.getLogger("django.dispatch")):
        logging.getLogger("django_pgbus").error("The signal receiver %s failed; continuing.", name, exc_info=error)


logging.getLogger("django_pgbus").addFilter(_use_stored_traceback)
signals.receiver_error_masks.append(masked_receiver_error)
signals.on_receiver_error.append(_receiver_failed)
for _name in ("django_pgbus", "django.dispatch", task_signals.logger.name):
    isolate(logging.getLogger(_name))
