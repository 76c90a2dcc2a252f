"""
Who listens to Django's signals of tasks.

Django does, to write a log line. Where nobody else listens and that line would not be written, nobody needs a
`TaskResult` either: making and sending it is a third of what a short run costs.
"""

from __future__ import annotations

import logging
import weakref
from types import FunctionType
from typing import Any, Final

from django.conf import settings
from django.dispatch import Signal
from django.utils.log import RequireDebugTrue

from django_pgbus.tasks.compat import task_enqueued, task_finished, task_signals, task_started

_log: Final[logging.Logger] = task_signals.logger
_LOGGING: Final = logging.Logger.getEffectiveLevel.__code__.co_filename


def _djangos_own(signal: Signal) -> list[Any]:
    """Return the entries of Django's own receivers; what an entry holds beside the receiver differs with its version."""
    own = []
    for entry in signal.receivers:
        receiver = entry[1]() if isinstance(entry[1], weakref.ReferenceType) else entry[1]
        if getattr(receiver, "__module__", None) == task_signals.__name__:
            own.append(entry)
    return own


_own: Final = {signal: _djangos_own(signal) for signal in (task_enqueued, task_started, task_finished)}


def only_django_listens(signal: Signal) -> bool:
    """Return whether nobody but Django itself listens, to whichever sender."""
    return signal.receivers == _own[signal]


def is_heard(signal: Signal, level: int) -> bool:
    """Return whether anything comes of sending, where Django's own log line has this level."""
    return signal.receivers != _own[signal] or (_log.isEnabledFor(level) and _is_written(level))


def _is_written(level: int) -> bool:
    """
    Return whether a line of this level comes to anybody.

    Django's default logging lets INFO through, and drops it in production: the only handler for it asks for DEBUG. An error
    tracker takes its breadcrumbs from a method that it has replaced, and a filter may do anything.
    """
    if _log.filters or not _is_stock(type(_log).callHandlers):
        return True
    logger: logging.Logger | None = _log
    handlers = 0
    while logger is not None:
        for handler in logger.handlers:
            handlers += 1
            if level >= handler.level and (settings.DEBUG or not asks_for_debug(handler)):
                return True
        logger = logger.parent if logger.propagate else None
    return not handlers and logging.lastResort is not None and level >= logging.lastResort.level


def asks_for_debug(handler: logging.Handler) -> bool:
    """Return whether the handler writes only when DEBUG is on."""
    return RequireDebugTrue in map(type, handler.filters)  # Called for every job, so it avoids a generator.


def _is_stock(method: Any) -> bool:
    """Return whether it is written in the logging module; a wrapper has that name, too, but not that code."""
    return type(method) is FunctionType and method.__code__.co_filename == _LOGGING
