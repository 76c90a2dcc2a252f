"""Tell whether a Celery task rejects a message's arguments, so that the job can wait for a release that accepts them."""

from __future__ import annotations

import inspect
from functools import lru_cache
from types import FunctionType
from typing import Any, Final

from celery import Celery, Task

from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.releases import call_shapes
from django_pgbus.releases.needs import Need
from django_pgbus.signatures import read_signature

_HOOKS: Final = ("__call__", "before_start")  # They can change the arguments before the function gets them.


def need_of(name: str, args: Any, kwargs: Any, kwargsrepr: str | None = None) -> Need | None:
    """Return the signature that a call needs, or None if this task accepts the call or no version could."""
    if not (
        isinstance(args, list | tuple) and isinstance(kwargs, dict) and all(isinstance(key, str) for key in kwargs)
    ):
        return None
    task = celery_app().tasks[name]
    if (signature := signature_of(task)) is None or _accepts(task, signature, args, kwargs):
        return None
    # Keywords that were added after the check in `delay()` are meant for a receiver of `task_prerun`, which removes them.
    # An app's own `send_task()` can add any. Those from `before_task_publish` are missing in the message's `kwargsrepr`.
    app_adds = any("send_task" in vars(base) for base in type(task.app).__mro__ if base not in Celery.__mro__)
    checked = {
        key: value
        for key, value in kwargs.items()
        if key in signature.parameters or (not app_adds and (kwargsrepr is None or repr(key) in str(kwargsrepr)))
    }
    will_fail = task.typing and not _has_hook(task) and not _accepts(task, signature, args, checked)
    return Need(call_shapes.KIND, name, call_shapes.shape_of(len(args), kwargs), only_if_declared=not will_fail)


@lru_cache(maxsize=1024)
def signature_of(task: Any) -> inspect.Signature | None:
    """Return the signature of a task's function without `self`, or None if it is unknown."""
    try:
        # Read the class, because `autoretry_for` and tracers put wrappers that accept anything on the instance.
        function = inspect.getattr_static(type(task), "run").__get__(task)
        plain = function.__func__ if inspect.ismethod(function) else function
        if hasattr(plain, "__signature__") or type(plain) is not FunctionType:
            return None  # A decorator may show the signature of the function that it wraps.
        return read_signature(function, follow_wrapped=False)
    except (AttributeError, TypeError, ValueError):
        return None


def _has_hook(task: Any) -> bool:
    """Return whether the project overrides a hook. From its first run, a task's `__call__` may be a wrapper of pgbus."""
    return any(inspect.unwrap(getattr(type(task), hook)) is not inspect.unwrap(getattr(Task, hook)) for hook in _HOOKS)


def _accepts(task: Any, signature: inspect.Signature, args: Any, kwargs: Any) -> bool:
    # All unknown keywords bind alike. One stands for them, so that the cache holds none of a message's data.
    return _binds(task, len(args), frozenset([key if key in signature.parameters else "" for key in kwargs]))


@lru_cache(maxsize=4096)
def _binds(task: Any, positional: int, keywords: frozenset[str]) -> bool:
    signature = signature_of(task)
    assert signature is not None
    try:
        signature.bind(*range(positional), **dict.fromkeys(keywords))
    except TypeError:
        return False
    return True
