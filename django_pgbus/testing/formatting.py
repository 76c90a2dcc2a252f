"""The parts that the assertions about jobs, events and remote jobs share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from django_pgbus.compat import AnyTask, Task

MAX_LISTED: Final = 10


def check_count(what: str, times: int, expected: int | None, details: Callable[[], str]) -> None:
    """Raise AssertionError unless `what` happened `expected` times, or at least once if that is None."""
    if times != expected and (expected is not None or not times):
        raise AssertionError(f"{what} {times_of(times)}{f', not {times_of(expected)}' if expected else ''}.{details()}")


def times_of(count: int) -> str:
    """Return a count in words, such as "once" or "3 times"."""
    return {0: "not at all", 1: "once", 2: "twice"}.get(count, f"{count} times")


def listed(heading: str, lines: Sequence[str], empty: str, notes: Sequence[str] = ()) -> str:
    """Return the first lines and all the notes as an indented list, or the sentence `empty` if there are none."""
    more = [f"and {len(lines) - MAX_LISTED} more"] if len(lines) > MAX_LISTED else []
    shown = [*lines[:MAX_LISTED], *more, *notes]
    return "".join(f"\n    {line}" for line in [heading, *shown]) if shown else f" {empty}"


def path_of(task: AnyTask | str) -> str:
    """Return the dotted path of a task that is given as itself or as its path. A Celery task has a name instead."""
    return task.module_path if isinstance(task, Task) else getattr(task, "name", task)


def described(task: AnyTask | str, **filters: Any) -> str:
    """Return the task's path, followed by the filters that are not None."""
    given = ", ".join(f"{name}={value!r}" for name, value in filters.items() if value is not None)
    return f"{path_of(task)} with {given}" if given else path_of(task)
