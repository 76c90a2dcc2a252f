"""Validate a task's `debounce` option, alone and together with its uniqueness key and concurrency limit."""

from __future__ import annotations

from django_pgbus.debouncing.policy import Debounce, validation_error
from django_pgbus.reprs import short_repr
from django_pgbus.tasks.compat import AnyTask, InvalidTask
from django_pgbus.tasks.policy import _arguments


def checked_debounce(value: object, task: AnyTask | None = None) -> Debounce | None:
    """Validate `debounce`. If the task is given, also reject other options that could make a debounced call get lost."""
    if value is None:
        return None
    if not isinstance(value, Debounce):
        raise InvalidTask(f"debounce must be a Debounce, such as Debounce(wait=5), got {short_repr(value)}.")
    if problem := validation_error(value):
        raise InvalidTask(f"debounce: {problem}.")
    if task is not None and (problem := _conflict(value, task)):
        raise InvalidTask(f"debounce on {task.func.__name__}() {problem}.")
    return value


def _conflict(rule: Debounce, task: AnyTask) -> str | None:
    if rule.key is None and (arguments := _arguments(task.func, takes_context=task.takes_context)):
        return (
            "has no key, but the task takes arguments: unrelated calls would replace each other. Pass a key, such as "
            f"key=lambda {', '.join(arguments)}: str({arguments[0].lstrip('*')})"
        )
    unique, limit = getattr(task, "unique", None), getattr(task, "limit", None)
    if unique is not None and (unique.strategy, unique.on_conflict) != ("while_executing", "reject"):
        return (
            f"cannot be combined with ensures_uniqueness(strategy={unique.strategy!r}, "
            f"on_conflict={unique.on_conflict!r}): a call during a run would be lost. To keep runs from overlapping, "
            "use limits_concurrency(to=1, key=...)"
        )
    if limit is not None and limit.on_conflict != "block":
        return (
            f"cannot be combined with limits_concurrency(on_conflict={limit.on_conflict!r}): a call during a run would "
            'be lost. Use on_conflict="block"'
        )
    return None
