"""
Check that a task or handler can be called with given arguments.

The check uses the signature of the outermost callable, not of the function that its decorators wrap, because a decorator
may add or remove arguments.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import lru_cache
from types import FunctionType
from typing import Any, Final

from django_pgbus.compat import AnyTask, TaskContext
from django_pgbus.exceptions import InvalidPayloadType
from django_pgbus.storage.formats.payload import Payload, prepare
from django_pgbus.tasks import hints
from django_pgbus.utils.reprs import shorten
from django_pgbus.utils.signatures import read_signature

MAX_CACHED_KEYWORDS: Final = 50  # The names of the keywords are part of the cache's key, which must stay small.


def call_error(func: Callable[..., Any], positional: int, names: Collection[str] = ()) -> str | None:
    """Return why `func` cannot be called with this many positional arguments and these keywords, or None if it can."""
    if hasattr(func, "__wrapped__") and (hasattr(func, "__signature__") or type(func) is not FunctionType):
        # This wrapper may report the signature of the function inside it, so accept any call. functools.wraps() copies
        # `__signature__`, and a proxy object, as from wrapt, forwards it.
        return None
    try:
        read_signature(func, follow_wrapped=False).bind(*[None] * positional, **dict.fromkeys(names))
    except TypeError as error:
        return shorten(str(error), 200)
    return None


_cached_call_error = lru_cache(maxsize=1024)(call_error)


def prepare_call(task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Payload:
    """Encode a call's arguments, and check that the task, if it is known, accepts them. Raises InvalidPayload."""
    # The names tell whether a rule's key may contain a credential.
    call = prepare(args, kwargs, with_names=bool(getattr(task, "rules", ())))
    if task is not None:
        check_arguments(task, call.args, call.kwargs)
    return call


def arguments_error(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str | None:
    """Return why the task cannot be called with these arguments, or None if its signature accepts them."""
    find_error = _cached_call_error if len(kwargs) <= MAX_CACHED_KEYWORDS else call_error
    positional_count = len(args) + 1 if task.takes_context else len(args)
    return find_error(task.func, positional_count, tuple(kwargs))


def check_arguments(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
    """Raise InvalidPayloadType (a TypeError) if a worker could never call the task with these arguments."""
    error = arguments_error(task, args, kwargs)
    if not error:
        return
    parameters = read_signature(task.func, follow_wrapped=False).parameters
    unknown_keywords = [name for name in kwargs if name not in parameters]
    message = f"{task.module_path}({', '.join(parameters)}) cannot be called with these arguments: {error}."
    if task.takes_context:
        message += " The worker passes `context`; leave it out."
    message += hints.for_keywords(unknown_keywords)
    raise InvalidPayloadType(message, path="kwargs" if unknown_keywords else "args")


def require_context(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
    """Raise TypeError if a direct call lacks only the task's context. Any object may stand in for the context."""
    if not task.takes_context or (args and isinstance(args[0], TaskContext)):
        return
    if not call_error(task.func, len(args), kwargs):
        return  # The caller has passed a stand-in.
    fits_with_context = not call_error(task.func, len(args) + 1, kwargs)
    if fits_with_context:
        raise TypeError(
            f"{task.name} has takes_context=True, but call() runs no job and so passes no context. Pass a stand-in as "
            "the first argument, or use current_job() in the task instead of takes_context."
        )


def suggest_awaiting(error: Exception, name: str, instead: str) -> None:
    """
    Replace the message of Django's SynchronousOnlyOperation, which names neither the call nor its async version.

    `name` is the function that was called, such as "enqueue", and `instead` is the call to await in its place.
    """
    error.args = (
        f"{name}() queries the database, so it cannot be called from an async context. Use `await {instead}`.",
    )
