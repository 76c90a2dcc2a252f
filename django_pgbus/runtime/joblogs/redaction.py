"""
Find out what the project's own log shows of a record.

A filter may count records, so it must not run twice. An observer, which is a last filter that accepts everything, sees
what the project's filters have let through. A handler that may drop or redact the record after that is not observed.

A job's log must not show what the project's own log hides, so a handler counts as harmless only if its methods come from a
module that is known to change nothing.
"""

from __future__ import annotations

import copy
import json
import logging
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from logging.handlers import BufferingHandler, QueueHandler, QueueListener
from typing import Final

from django_pgbus.runtime.log.isolation import handlers_of

# The formatters of these modules only lay a record out.
_LAYOUT_MODULES: Final = frozenset({"logging", "django.utils.log", "celery.utils.log", "celery.app.log"})
# The handlers of these modules write out what their formatter returns, unless they pass the record to other handlers.
_WRITING_MODULES: Final = frozenset({"logging", "logging.handlers", "rich.logging", "_pytest.logging"})
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")

Callback = Callable[[logging.Filterer, logging.LogRecord], None]


@dataclass(eq=False, slots=True)
class _Observer:
    owner: logging.Filterer  # the handler or logger that has this filter
    callback: Callback

    def filter(self, record: logging.LogRecord) -> bool:
        self.callback(self.owner, record)
        return True


def observe(record: logging.LogRecord, callback: Callback) -> Sequence[logging.Filterer] | None:
    """
    Return the handlers, or else the logger, that will pass the record to `callback` if they accept it.

    Return None if the logger has neither handlers nor filters.
    """
    if (logger := _logger_of(record)) is None:  # Its filters cannot be found, so the record is not stored.
        return ()
    owners: Sequence[logging.Filterer]
    if handlers := handlers_of(logger):
        owners = [handler for handler in handlers if _writes_what_it_accepts(handler, record.levelno)]
    elif _has_filters(logger):
        owners = [logger]
    else:
        return None
    for owner in owners:
        if not _is_observed(owner):
            # Build a new list, because another thread may be iterating over the old one.
            own_filters = [log_filter for log_filter in owner.filters if not isinstance(log_filter, _Observer)]
            with suppress(AttributeError):  # If `filters` is read-only, this owner passes no record to `callback`.
                owner.filters = [*own_filters, _Observer(owner, callback)]
    return owners


def unobserved(record: logging.LogRecord, owners: Sequence[logging.Filterer]) -> str:
    """Return the class name of a handler that may write the record out unobserved, or "". `owners` is from `observe()`."""
    if (logger := _logger_of(record)) is None:
        return ""
    for handler in handlers_of(logger):
        if not (handler in owners and _is_observed(handler)) and _may_write(handler, record.levelno):
            return type(handler).__name__
    return ""


def _logger_of(record: logging.LogRecord) -> logging.Logger | None:
    """Return the record's logger, or None if getLogger() did not create it."""
    logger = logging.root if record.name == "root" else logging.root.manager.loggerDict.get(record.name)
    return logger if isinstance(logger, logging.Logger) else None


def _is_observed(owner: logging.Filterer) -> bool:
    # A filter that the project adds after the observer could redact the record unseen.
    return bool(owner.filters) and isinstance(owner.filters[-1], _Observer)


def _may_write(handler: logging.Handler, level: int) -> bool:
    if isinstance(handler, logging.NullHandler) or level < handler.level:
        return False
    listener = getattr(handler, "listener", None)  # A QueueHandler leaves the writing to its listener's handlers.
    if isinstance(listener, QueueListener) and listener.respect_handler_level:
        return any(_may_write(target, level) for target in listener.handlers)
    return True


def redacted(owner: logging.Filterer, record: logging.LogRecord, values: Iterable[object]) -> str | None:
    """Return the output of the handler's formatter if it lacks one of the record's values, or else None."""
    if not isinstance(owner, logging.Handler):
        return None
    record = copy.copy(record)  # A formatter may modify the record.
    if isinstance(record.msg, dict):
        record.msg = record.msg.copy()
    output = _COLOUR.sub("", str(owner.format(record)))
    return None if all(_shows(output, value) for value in values) else output


def _shows(output: str, value: object) -> bool:
    # None and booleans hold no secret, and a formatter may spell them differently, as JSON does.
    if value is None or isinstance(value, bool) or (text := str(value)) in output:
        return True
    # A JSON formatter escapes the text, which is no redaction.
    return any(json.dumps(text, ensure_ascii=escapes)[1:-1] in output for escapes in (True, False))


def _writes_what_it_accepts(handler: logging.Handler, level: int) -> bool:
    """Return whether a record of this level is known to be written out once it has passed the handler's filters."""
    if isinstance(handler, logging.NullHandler) or not _has_standard_methods(handler, "filter", "handle", "emit"):
        return False
    if isinstance(handler, QueueHandler):
        listener = getattr(handler, "listener", None)  # dictConfig() sets it from Python 3.12.
        if not isinstance(listener, QueueListener):
            return False
        if not (
            _has_standard_methods(handler, "prepare", "enqueue")
            and _has_standard_methods(listener, "prepare", "handle")
        ):
            return False
        targets = [
            target for target in listener.handlers if level >= target.level or not listener.respect_handler_level
        ]
    elif isinstance(handler, BufferingHandler):
        flush_target = getattr(handler, "target", None)  # Only a MemoryHandler has one.
        targets = [flush_target] if flush_target and _has_standard_methods(handler, "flush") else []
    else:
        return True
    # The targets get the record later or in another thread, where no observer can tell its job.
    if not targets:
        return False
    return all(_changes_nothing(target) and _writes_what_it_accepts(target, level) for target in targets)


def _changes_nothing(handler: logging.Handler) -> bool:
    is_layout = handler.formatter is None or type(handler.formatter).__module__ in _LAYOUT_MODULES
    return is_layout and _has_standard_methods(handler, "format") and not _has_filters(handler)


def _has_standard_methods(owner: object, *methods: str) -> bool:
    """Return whether these methods all come from modules known not to redact. An override in the project might."""
    return all(getattr(getattr(owner, name, None), "__module__", None) in _WRITING_MODULES for name in methods)


def _has_filters(owner: logging.Filterer) -> bool:
    return any(not isinstance(log_filter, _Observer) for log_filter in owner.filters)
