"""
Find the handlers whose name a later function of their module has taken.

Say a module defines two handlers that are both named `ship`. Workers look a handler up by its dotted path, so they would
find only the second. A reload of the module also declares each handler again, but does not count.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any


@dataclass(slots=True)
class _Definition:
    """The first handler that one execution of a module has declared at a path."""

    unwrapped_function: Callable[..., Any]
    module: str
    spec: object  # the module's `__spec__` at that time, which shows a later reload
    has_second_handler: bool = False


class Definitions:
    """Remembers the first handler at each dotted path, which a registry loses if a later one replaces it."""

    def __init__(self) -> None:
        self._first: dict[str, _Definition] = {}

    def add(self, path: str, handler: Callable[..., Any], *, is_first: bool) -> None:
        """
        Record that a handler was declared at this path.

        `is_first` says that the caller's registry has no handler there, as after a test's cleanup. An earlier record is then
        outdated, and is replaced.
        """
        function = inspect.unwrap(handler)
        first = None if is_first else self._current(path)
        if first is None:
            self._first[path] = _Definition(function, handler.__module__, _spec_of(handler.__module__))
        elif function is not first.unwrapped_function:
            first.has_second_handler = True

    def is_redefined(self, path: str) -> bool:
        """Return whether the path leads to a later definition instead of its first handler. This imports nothing."""
        first = self._current(path)
        if first is None:
            return False
        qualname = path.removeprefix(f"{first.module}.")
        target: Any = sys.modules.get(first.module)
        for name in qualname.split("."):
            target = getattr(target, name, None)
        if target is None or inspect.unwrap(target) is first.unwrapped_function:
            return False
        if first.has_second_handler:
            return True
        # A function that was defined with this name is a later definition, although it is no handler. Anything else is a
        # decorator's result: a wrapper with its own name, or a rebuilt class.
        return inspect.isfunction(target) and target.__qualname__ == qualname

    def _current(self, path: str) -> _Definition | None:
        """Return the first definition at this path, unless its module has been reloaded since."""
        first = self._first.get(path)
        return first if first and first.spec is _spec_of(first.module) else None


def _spec_of(module: str) -> object:
    """Return the module's spec, which every import or reload replaces."""
    return getattr(sys.modules.get(module), "__spec__", None)
