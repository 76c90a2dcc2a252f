"""
Detect whether sending one of Django's task signals would have any effect.

Django always connects its own receivers, which write a log line. If there is no other receiver and that line would be
dropped, the signal and its `TaskResult` can be skipped. They account for a third of the cost of a short job.
"""

from __future__ import annotations

import logging
import weakref
from types import FunctionType
from typing import Any, Final

from django.conf import settings
from django.dispatch import Signal
from django.utils.log import RequireDebugTrue

from django_pgbus.compat import task_enqueued, task_finished, task_signals, task_started

_log: Final[logging.Logger] = task_signals.logger


def _if_unpatched(method: Any) -> Any:
    """
    Return `method` if it is the logging module's original, or None if a library has replaced it.

    A wrapper can copy the original's name, so this compares the file in which the code was defined.
    """
    logging_file = logging.Logger.getEffectiveLevel.__code__.co_filename  # Any unpatched method would do.
    return method if type(method) is FunctionType and method.__code__.co_filename == logging_file else None


_ORIGINAL_CALL_HANDLERS: Final = _if_unpatched(logging.Logger.callHandlers)


def _receiver_of(entry: Any) -> Any:
    receiver = entry[1]  # An entry is a tuple that starts with a lookup key and the receiver.
    return receiver() if isinstance(receiver, weakref.ReferenceType) else receiver


def _django_receivers(signal: Signal) -> list[Any]:
    """Return the entries of `signal.receivers` that Django added. Their layout varies between Django versions."""
    module = task_signals.__name__
    return [entry for entry in signal.receivers if getattr(_receiver_of(entry), "__module__", None) == module]


_django_entries: Final = {signal: _django_receivers(signal) for signal in (task_enqueued, task_started, task_finished)}


def only_django_listens(signal: Signal) -> bool:
    """Return whether Django's own logging receivers are the signal's only receivers."""
    return signal.receivers == _django_entries[signal]


def has_effect(signal: Signal, level: int) -> bool:
    """Return whether the signal has another receiver, or Django's log line for it (at `level`) would be written."""
    return signal.receivers != _django_entries[signal] or (_log.isEnabledFor(level) and _is_written(level))


def receivers_without_effect(signal: Signal, level: int) -> list[Any]:
    """Return Django's own receivers if their log line (at `level`) would be dropped. Building that line is costly."""
    if _log.isEnabledFor(level) and _is_written(level):
        return []
    return [_receiver_of(entry) for entry in _django_entries[signal]]


def _is_written(level: int) -> bool:
    """
    Return whether a log record of this level would reach any handler.

    Django's default logging enables INFO, but its only handler for INFO requires DEBUG=True. Assume that the record is used
    if the logger has a filter, or if an error tracker has patched `callHandlers` to collect breadcrumbs.
    """
    if _log.filters or type(_log).callHandlers is not _ORIGINAL_CALL_HANDLERS:
        return True
    logger: logging.Logger | None = _log
    has_handler = False
    while logger is not None:
        for handler in logger.handlers:
            has_handler = True
            if level >= handler.level and (settings.DEBUG or not requires_debug(handler)):
                return True
        logger = logger.parent if logger.propagate else None
    # Python gives a record to `lastResort` only if it has found no handler at all.
    return not has_handler and logging.lastResort is not None and level >= logging.lastResort.level


def requires_debug(handler: logging.Handler) -> bool:
    """Return whether the handler writes only when DEBUG is on."""
    for log_filter in handler.filters:  # noqa: SIM110  (faster than any(), and this runs for every job)
        if type(log_filter) is RequireDebugTrue:
            return True
    return False
