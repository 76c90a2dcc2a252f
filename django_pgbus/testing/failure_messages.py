"""The parts that the assertions about jobs, events and remote jobs share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from django_pgbus.compat import AnyTask, Task

MAX_LISTED: Final = 10


def check_count(what: str, actual: int, expected: int | None, details: Callable[[], str]) -> None:
    """
    Raise AssertionError unless `what` happened `expected` times, or at least once if that is None.

    The message reads "shop.tasks.charge is enqueued twice, not once.", followed by the result of `details()`.
    """
    is_satisfied = actual > 0 if expected is None else actual == expected
    if is_satisfied:
        return
    # For None and 0, the actual count says enough, as in "is enqueued not at all" or "is enqueued twice".
    expectation = f", not {times_of(expected)}" if expected else ""
    raise AssertionError(f"{what} {times_of(actual)}{expectation}.{details()}")


def times_of(count: int) -> str:
    """Return a count in words, such as "once" or "3 times"."""
    return {0: "not at all", 1: "once", 2: "twice"}.get(count, f"{count} times")


def listed(heading: str, lines: Sequence[str], if_empty: str, notes: Sequence[str] = ()) -> str:
    """
    Return the end of a failure message: `heading`, the first `lines` and all `notes`, or `if_empty` if there are none.

    It begins with a newline or a space, because it follows a sentence.
    """
    items = list(lines[:MAX_LISTED])
    if len(lines) > MAX_LISTED:
        items.append(f"and {len(lines) - MAX_LISTED} more")
    items += notes
    if not items:
        return f" {if_empty}"
    return "".join(f"\n    {line}" for line in [heading, *items])


def path_of(task: AnyTask | str) -> str:
    """Return the dotted path of a task that is given as itself or as its path. A Celery task has a name instead."""
    if isinstance(task, Task):
        return task.module_path
    return getattr(task, "name", task)


def described(task: AnyTask | str, **filters: Any) -> str:
    """Return the task's path, followed by the filters that are not None."""
    conditions = ", ".join(f"{name}={value!r}" for name, value in filters.items() if value is not None)
    return f"{path_of(task)} with {conditions}" if conditions else path_of(task)
