"""Find the rule decorators that have no effect: `@task` uses any rule, and `@subscribe` only a concurrency limit."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final
from weakref import WeakSet

from django_pgbus.tasks.lookup import loaded_task

# `functools.wraps()` copies this attribute of a function along with its rules.
_DECORATIONS_ATTRIBUTE: Final = "_pgbus_decorations"


@dataclass(frozen=True, eq=False)
class Decoration:
    """One use of a rule decorator on something that was not a task yet."""

    decorator: str
    module: str
    path: str


# Only a function holds its decorations strongly, so they disappear from this set together with it.
_unused: WeakSet[Decoration] = WeakSet()


def add(function: Any, decorator: str) -> None:
    """Count a function's new rule as unused, until `@task` calls `mark_used()`."""
    name = getattr(function, "__qualname__", None) or getattr(function, "__name__", type(function).__name__)
    module = str(getattr(function, "__module__", ""))
    decoration = Decoration(decorator, module, f"{module}.{name}")
    setattr(function, _DECORATIONS_ATTRIBUTE, (*_decorations(function), decoration))
    _unused.add(decoration)


def mark_used(function: Any, only: str | None = None) -> None:
    """Keep the system check pgbus.E038 from reporting a function's rules, or `only` that of one decorator."""
    for decoration in _decorations(function):
        if only in (None, decoration.decorator):
            _unused.discard(decoration)


def find() -> list[Decoration]:
    """Return the decorations that no task uses, ordered by path."""
    for decoration in list(_unused):
        # With another backend, as in tests, Django's own `@task` creates a task without telling pgbus.
        if task := loaded_task(decoration.module, decoration.path):
            mark_used(task.func)
    return sorted(_unused, key=lambda unused_rule: (unused_rule.path, unused_rule.decorator))


def _decorations(function: Any) -> tuple[Decoration, ...]:
    return getattr(function, _DECORATIONS_ATTRIBUTE, ())
