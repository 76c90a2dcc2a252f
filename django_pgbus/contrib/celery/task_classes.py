"""Recognize the base classes of Celery tasks that do not work on pgbus as they do on another broker."""

from __future__ import annotations

import inspect
import re
from types import CodeType
from typing import Any, Final

from django.core.exceptions import ImproperlyConfigured

DEFAULT_STRATEGY: Final = "celery.worker.strategy:default"
LOCK_NAME: Final = re.compile(r"(^|_)(red)?locks?(_|$)|^setnx$", re.IGNORECASE)


def is_batched(task: Any) -> bool:
    """Return whether a task's function expects a list of requests, as with celery-batches and its copies."""
    return task.Strategy != DEFAULT_STRATEGY and hasattr(task, "flush_every")


def refuse_batched(task: Any) -> None:
    """Raise ImproperlyConfigured for a batched task, whose function would get the arguments of a single call."""
    if is_batched(task):
        raise ImproperlyConfigured(
            f"{task.name} expects a list of requests from celery-batches, but pgbus runs each message on its own. Make "
            "it a plain task that takes the arguments of one call, then retry this job."
        )


def is_singleton(task: Any) -> bool:
    """Return whether a task's class comes from celery-singleton."""
    return any(base.__module__.partition(".")[0] == "celery_singleton" for base in type(task).__mro__)


def locks_when_sent(task: Any) -> bool:
    """
    Return whether sending a task takes a lock that a rollback would not release, as celery-once and celery-singleton do.

    Projects also write such classes themselves, so this goes by the names that their `apply_async()` uses.
    """
    for base in type(task).__mro__:
        if base.__module__.startswith("celery."):
            continue
        names = _names_used(base, {"delay", "apply_async"})
        if "on_commit" in names:  # The later classes are not called before the commit.
            return False
        is_locking = any(map(LOCK_NAME.search, names)) or {"cache", "add"} <= names
        if is_locking and not any("advisory" in name for name in names):  # An advisory lock is PostgreSQL's own.
            return True
    return False


def _names_used(base: type, methods: set[str]) -> set[str]:
    """Return the global and attribute names in some methods of a class, and in its methods that those refer to."""
    names: set[str] = set()
    pending = list(methods)
    while pending:
        method = vars(base).get(pending.pop())
        if inspect.isfunction(method) and (code := getattr(inspect.unwrap(method), "__code__", None)):
            new_names = _names_in(code) - names
            pending += new_names
            names |= new_names
    return names


def _names_in(code: CodeType) -> set[str]:
    return set(code.co_names).union(*(_names_in(inner) for inner in code.co_consts if isinstance(inner, CodeType)))
