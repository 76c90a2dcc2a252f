"""`Unique`, the declaration of a task's uniqueness rule, and its validation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, Literal, get_args

Key = Callable[..., str]
Strategy = Literal["until_executed", "while_executing"]
OnConflict = Literal["reject", "discard", "log"]

STRATEGIES: Final[tuple[str, ...]] = get_args(Strategy)
ON_CONFLICT: Final[tuple[str, ...]] = get_args(OnConflict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Unique:
    """
    A uniqueness rule: at most one job holds each key at a time.

    key: a function that takes the task's arguments, as the worker will receive them, and returns the key as a string. It
        is called once, when the job is enqueued. With None, all jobs of the task share one key, and the task must take no
        arguments.
    strategy: how long a job holds its key. "until_executed" holds the key from enqueue until the job ends.
        "while_executing" holds it only while the job runs.
    on_conflict: what happens to a second job with the same key. "reject" raises JobNotUnique, or makes the job wait if
        the strategy is "while_executing". "discard" drops the job. "log" drops the job and logs a message.
    """

    key: Key | None = None
    strategy: Strategy = "until_executed"
    on_conflict: OnConflict = "reject"


def validation_error(unique: Unique) -> str | None:
    """Return an error message if the uniqueness rule is invalid, or None if it is valid."""
    key: Any = unique.key
    if key is not None and not callable(key):
        return f"key must be a function that takes the task's arguments and returns a string, got {key!r}"
    return _choice_error("strategy", unique.strategy, STRATEGIES) or _choice_error(
        "on_conflict", unique.on_conflict, ON_CONFLICT
    )


def _choice_error(name: str, value: Any, allowed: tuple[str, ...]) -> str | None:
    return None if value in allowed else f"{name} must be one of {', '.join(map(repr, allowed))}, got {value!r}"
