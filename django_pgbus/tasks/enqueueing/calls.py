"""
Check that a task or handler can be called with given arguments.

The check uses the signature of the outermost callable, not of the function that its decorators wrap, because a decorator
may add or remove arguments.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import lru_cache
from types import FunctionType
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayloadType
from django_pgbus.reprs import shorten
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.enqueueing import hints

# The signature check is not cached for calls with more keyword arguments than this, to keep the cache small.
MAX_CACHED_KEYWORDS: Final = 50


def call_error(func: Callable[..., Any], positional: int, names: Collection[str] = ()) -> str | None:
    """Return why `func` cannot be called with this many positional arguments and these keywords, or None if it can."""
    if hasattr(func, "__wrapped__") and (hasattr(func, "__signature__") or type(func) is not FunctionType):
        # Skip the check, since the signature may be that of a wrapped function: functools.wraps() copies it, and proxies
        # (wrapt) forward it.
        return None
    try:
        inspect.signature(func, follow_wrapped=False).bind(*[None] * positional, **dict.fromkeys(names))
    except TypeError as error:
        return shorten(str(error), 200)
    return None


_cached_call_error = lru_cache(maxsize=1024)(call_error)


def check_arguments(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
    """Raise InvalidPayloadType (a TypeError) if a worker could never call the task with these arguments."""
    find = _cached_call_error if len(kwargs) <= MAX_CACHED_KEYWORDS else call_error
    if error := find(task.func, len(args) + bool(task.takes_context), tuple(kwargs)):
        parameters = inspect.signature(task.func, follow_wrapped=False).parameters
        unknown = [name for name in kwargs if name not in parameters]
        message = f"{task.module_path}({', '.join(parameters)}) cannot be called with these arguments: {error}."
        if task.takes_context:
            message += " The worker passes `context`; leave it out."
        raise InvalidPayloadType(message + hints.for_keywords(unknown), path="kwargs" if unknown else "args")
