"""
Find where the project's filters and formatters may drop or redact a record.

A filter may count records, so it must not run twice. An observer, which is a last filter that accepts everything, sees
what the project's filters have let through.
"""

from __future__ import annotations

import copy
import json
import logging
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from django.utils.log import RequireDebugFalse, RequireDebugTrue

from django_pgbus.log.isolation import handlers_of

# The formatters of these modules only lay a record out.
_LAYOUT_MODULES: Final = frozenset({"logging", "django.utils.log", "celery.utils.log", "celery.app.log"})
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")

Callback = Callable[[logging.Filterer, logging.LogRecord], None]


@dataclass(eq=False, slots=True)
class _Observer:
    owner: logging.Filterer
    callback: Callback

    def filter(self, record: logging.LogRecord) -> bool:
        self.callback(self.owner, record)
        return True


def observe(name: str, callback: Callback) -> Sequence[logging.Filterer]:
    """Return the handlers, or else the logger, that will pass its accepted records to `callback`. Empty if none redacts."""
    logger = logging.root if name == "root" else logging.root.manager.loggerDict.get(name)
    if not isinstance(logger, logging.Logger):
        return ()
    owners: Sequence[logging.Filterer] = handlers_of(logger)
    if not any(_has_filters(handler) or _custom_formatter(handler) for handler in owners):
        owners = [logger] if _has_filters(logger) else []
    for owner in owners:
        if not owner.filters or not isinstance(owner.filters[-1], _Observer):
            # Build a new list, because another thread may be iterating over the old one.
            others = [each for each in owner.filters if not isinstance(each, _Observer)]
            with suppress(AttributeError):  # If `filters` is read-only, this owner passes no record to `callback`.
                owner.filters = [*others, _Observer(owner, callback)]
    return owners


def redacted(owner: logging.Filterer, record: logging.LogRecord, values: Iterable[object]) -> str | None:
    """Return the output of the handler's formatter if it lacks one of the record's values, or else None."""
    if (formatter := _custom_formatter(owner)) is None:
        return None
    record = copy.copy(record)  # A formatter may modify the record.
    if isinstance(record.msg, dict):
        record.msg = record.msg.copy()
    output = _COLOUR.sub("", str(formatter.format(record)))
    return None if all(_shows(output, value) for value in values) else output


def _shows(output: str, value: object) -> bool:
    if value is None or isinstance(value, bool) or (text := str(value)) in output:
        return True
    return any(json.dumps(text, ensure_ascii=escapes)[1:-1] in output for escapes in (True, False))


def _has_filters(owner: logging.Filterer) -> bool:
    return any(type(each) not in {_Observer, RequireDebugTrue, RequireDebugFalse} for each in owner.filters)


def _custom_formatter(owner: logging.Filterer) -> logging.Formatter | None:
    formatter: logging.Formatter | None = getattr(owner, "formatter", None)
    return None if type(formatter).__module__ in _LAYOUT_MODULES else formatter
