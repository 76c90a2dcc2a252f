"""
Tell whether a Celery task rejects a message's arguments, so that the job can wait for a release that accepts them.

Say a deploy adds a parameter, and an old worker claims a job that passes it. The worker then parks the job. A task can still
accept arguments that its function rejects, because a hook (its own `__call__()` or `before_start()`) or a receiver of
`task_prerun` can change them first.
"""

from __future__ import annotations

import inspect
from functools import lru_cache
from types import FunctionType
from typing import Any, Final

from celery import Celery, Task

from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.storage.releases import call_shapes
from django_pgbus.storage.releases.needs import Need
from django_pgbus.utils.signatures import read_signature

_HOOKS: Final = ("__call__", "before_start")


def need_of(name: str, args: Any, kwargs: Any, kwargsrepr: str | None = None) -> Need | None:
    """Return the signature that a call needs, or None if this task accepts the call or no version could."""
    if not _is_well_formed(args, kwargs):
        return None
    task = celery_app().tasks[name]
    signature = signature_of(task)
    if signature is None or _accepts(task, signature, args, kwargs):
        return None

    # With Celery's option `typing`, `delay()` has checked the call against the sender's function, so some release accepts
    # it, and the job can wait for that. Without the option, the call may be a mistake. A hook or a receiver may also make
    # it work here. In those cases, the job waits only if a release is known to accept it (`only_if_declared`).
    checked_kwargs = _kwargs_checked_by_sender(task, signature, kwargs, kwargsrepr)
    needs_other_release = task.typing and not _has_hook(task) and not _accepts(task, signature, args, checked_kwargs)
    shape = call_shapes.shape_of(len(args), kwargs)
    return Need(call_shapes.KIND, name, shape, only_if_declared=not needs_other_release)


def _is_well_formed(args: Any, kwargs: Any) -> bool:
    return isinstance(args, list | tuple) and isinstance(kwargs, dict) and all(isinstance(key, str) for key in kwargs)


def _kwargs_checked_by_sender(
    task: Any, signature: inspect.Signature, kwargs: dict[str, Any], kwargsrepr: str | None
) -> dict[str, Any]:
    """
    Leave out the unknown keywords that may have been added after the check in `delay()`.

    Projects add one, such as a request's id, for a receiver of `task_prerun`, which removes it again.
    """
    if _overrides_send_task(task.app):  # Such an override can add any keyword without a trace.
        return {key: value for key, value in kwargs.items() if key in signature.parameters}
    if kwargsrepr is None:
        return kwargs
    # Celery computes `kwargsrepr` before it sends `before_task_publish`, so that lacks what a receiver has added.
    # Test: test_new_arguments.py::test_a_keyword_that_receivers_add_and_remove_does_not_wait
    return {key: value for key, value in kwargs.items() if key in signature.parameters or repr(key) in str(kwargsrepr)}


def _overrides_send_task(app: Any) -> bool:
    return any("send_task" in vars(base) for base in type(app).__mro__ if base not in Celery.__mro__)


@lru_cache(maxsize=1024)
def signature_of(task: Any) -> inspect.Signature | None:
    """Return the signature of a task's function without `self`, or None if it is unknown."""
    try:
        # Celery stores the function as `run` on the task's class. `autoretry_for` and monitoring libraries put wrappers
        # that accept anything on the instance. Test: test_new_arguments.py::test_a_new_argument_waits_for_a_new_worker
        function = inspect.getattr_static(type(task), "run").__get__(task)
        unbound_function = function.__func__ if inspect.ismethod(function) else function
        if hasattr(unbound_function, "__signature__") or type(unbound_function) is not FunctionType:
            # A decorator may show the signature of the function that it wraps, although it accepts other arguments.
            return None
        return read_signature(function, follow_wrapped=False)
    except (AttributeError, TypeError, ValueError):
        return None


def _has_hook(task: Any) -> bool:
    # From its first run, a task's `__call__` may be a wrapper of pgbus, which is not the project's hook.
    return any(inspect.unwrap(getattr(type(task), hook)) is not inspect.unwrap(getattr(Task, hook)) for hook in _HOOKS)


def _accepts(task: Any, signature: inspect.Signature, args: Any, kwargs: Any) -> bool:
    # All unknown keywords bind alike. One stands for them, so that the cache holds none of a message's data.
    keywords = frozenset([key if key in signature.parameters else "" for key in kwargs])
    return _binds(task, len(args), keywords)


@lru_cache(maxsize=4096)
def _binds(task: Any, positional_count: int, keywords: frozenset[str]) -> bool:
    signature = signature_of(task)
    assert signature is not None
    try:
        signature.bind(*range(positional_count), **dict.fromkeys(keywords))
    except TypeError:
        return False
    return True
