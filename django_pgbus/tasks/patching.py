"""
Let tests replace a task's methods, such as `enqueue`, although its options are immutable.

A replacement is kept in the task's `__dict__`, where `unittest.mock` expects it. It also applies to the copies of the task
that `using()` makes, so that they create no real job behind the test's back.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import FrozenInstanceError
from types import MethodType
from typing import Any, Final

METHODS: Final = frozenset({"enqueue", "aenqueue", "call", "acall", "using", "get_result", "aget_result"})

# The tasks that have a replaced method, by id(). It is empty outside tests.
patched: Final[dict[int, Any]] = {}


class Patchable:
    """Gives a task, whose fields are slots, a `__dict__` that holds only its replaced methods."""


def set_method(task: Any, name: str, value: Any) -> None:
    """Replace a method of `task`. This is the task's `__setattr__`."""
    if name not in METHODS:
        raise FrozenInstanceError(
            f"Cannot set {name!r}: a task is immutable. using() returns a copy with other options."
        )
    vars(task)[name] = value
    patched[id(task)] = task
    # pytest's monkeypatch undoes a patch by assigning the original bound method.
    if isinstance(value, MethodType) and value.__self__ is task and value.__func__ is getattr(type(task), name):
        restore_method(task, name)


def restore_method(task: Any, name: str) -> None:
    """Remove the replacement of a method. This is the task's `__delattr__`."""
    if name not in vars(task):
        raise FrozenInstanceError(f"Cannot delete {name!r}: a task is immutable.")
    del vars(task)[name]
    if not vars(task):
        del patched[id(task)]


def replacement(task: Any, name: str) -> Callable[..., Any] | None:
    """Return what replaces this method on `task`, or else on another copy of the same task, or None."""
    candidates = list(patched.values())
    if id(task) in patched:  # Its own replacement takes precedence over those of its copies.
        candidates.insert(0, task)
    for candidate in candidates:
        is_same_task = candidate.func is task.func
        if is_same_task and name in vars(candidate):
            return vars(candidate)[name]  # type: ignore[no-any-return]
    return None


def replacement_on_copy(task: Any, name: str) -> Callable[..., Any] | None:
    """
    Return the replacement on another copy of `task`, which the real method must call instead, or None.

    The real methods call this. If `task` itself has a replacement and the real method still runs, the replacement has
    called it, as `mock.patch.object(..., wraps=...)` does. The result is then None, so that the call does not loop.
    """
    return None if name in vars(task) else replacement(task, name)
