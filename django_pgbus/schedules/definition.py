"""A schedule as a user declares it, validated before any SQL."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, Literal, get_args

from django_pgbus import features
from django_pgbus.compat import AnyTask, AnyTaskResult, Task
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules.missed import Missed
from django_pgbus.schedules.timing import Timing
from django_pgbus.storage.formats import payload
from django_pgbus.tasks.calls import check_arguments
from django_pgbus.tasks.lookup import find_task, require_importable, task_at
from django_pgbus.tasks.task import missing_task
from django_pgbus.utils.reprs import short_repr

Overlap = Literal["allow", "skip"]

MAX_NAME_CHARS: Final = 200
MAX_ACTOR_CHARS: Final = 1000
DEFAULT_MAX_MISSED: Final = 100
MAX_MISSED_LIMIT: Final = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """
    The task that a schedule enqueues. An option is None where the task's own value applies.

    `backend` is an alias in TASKS, or "Celery beat" for an entry of `beat_schedule`, which is sent through Celery.
    """

    path: str
    backend: str | None = None
    queue: str | None = None
    priority: int | None = None

    @classmethod
    def of(cls, task: AnyTask) -> Target:
        """Return the task's path and the options that `using()` changed. Raises InvalidTask."""
        path = require_importable(task)
        original = find_task(path)
        return cls(
            path=path,
            backend=None if task.backend == original.backend else task.backend,
            queue=None if task.queue_name == original.queue_name else task.queue_name,
            priority=None if task.priority == original.priority else int(task.priority),
        )

    def load(self) -> AnyTask:
        """Return the task, ready to be enqueued. Raises whatever importing it raises."""
        return self.apply(self.find())

    def find(self) -> AnyTask:
        """Import the task. Raises whatever importing it raises."""
        if self.sender():  # Celery can send a task by name that only other workers have, so a placeholder suffices.
            return task_at(self.path) or missing_task(self.path)
        return find_task(self.path)

    def sender(self) -> Callable[[Definition, datetime], AnyTaskResult | None] | None:
        """Return the function that enqueues each slot through Celery, or None for an ordinary task."""
        if not self.backend:
            return None
        modules = features.modules("schedules")
        return next((module.enqueue_slot for module in modules if self.backend == module.BACKEND), None)

    def apply(self, task: AnyTask) -> AnyTask:
        """Return the task with these options. Raises an error if its backend refuses them."""
        if self.sender():
            # "Celery beat" is no alias that using() would accept. The queue and priority are not needed either, because
            # the sender passes Celery the options of the `beat_schedule` entry.
            return task
        options: dict[str, Any] = {"backend": self.backend, "queue_name": self.queue, "priority": self.priority}
        return task.using(**{name: value for name, value in options.items() if value is not None})


@dataclass(frozen=True, slots=True, kw_only=True)
class Definition:
    """A schedule's name, task, arguments, timing and policies, without run-time state such as a pause or the next run."""

    name: str
    target: Target
    payload: str = field(repr=False)  # The arguments as JSON. They may be sensitive.
    timing: Timing
    missed: Missed
    max_missed: int
    overlap: Overlap


def check_name(name: object) -> str:
    """Return the name of a schedule, or raise InvalidSchedule."""
    if not isinstance(name, str) or not name.strip() or len(name) > MAX_NAME_CHARS or not name.isprintable():
        raise InvalidSchedule(
            f"A schedule's name must be a string of 1 to {MAX_NAME_CHARS} printable characters, got {short_repr(name)}.",
            field="name",
        )
    return name


def check_actor(by: object) -> None:
    """Raise InvalidSchedule unless this text can be stored as the name of the person who paused a schedule."""
    if not isinstance(by, str) or len(by) > MAX_ACTOR_CHARS or "\x00" in by:
        raise InvalidSchedule(
            f"by must be a string of at most {MAX_ACTOR_CHARS} characters without NUL, got {short_repr(by)}.",
            field="by",
        )


def check_task(task: object) -> None:
    """Raise InvalidSchedule for anything but a task, and for options of `using()` that a schedule cannot store."""
    if isinstance(task, str):
        raise InvalidSchedule(
            "Expected a task, got a string. Import the task and pass it instead of its path.", field="task"
        )
    if not isinstance(task, Task):
        raise InvalidSchedule(
            f"Expected a task, got {type(task).__name__}. Decorate the function with @task, below @recurring.",
            field="task",
        )
    if task.run_after is not None:
        raise InvalidSchedule("A scheduled task runs at its slots. Remove run_after from using().", field="task")
    # A schedule stores only a backend, queue and priority.
    if overridden := getattr(task, "overridden", ()):
        raise InvalidSchedule(
            f"A schedule does not store {overridden[0]}. Remove it from using(), and pass it to @task instead.",
            field="task",
        )


def check_policies(missed: object, max_missed: object, overlap: object) -> None:
    """Raise InvalidSchedule if an argument is invalid, with that argument's name as its `field`."""
    for name, value, choices in (("missed", missed, get_args(Missed)), ("overlap", overlap, get_args(Overlap))):
        if value not in choices:
            expected = ", ".join(map(repr, choices))
            raise InvalidSchedule(f"{name} must be one of {expected}, got {short_repr(value)}.", field=name)
    if type(max_missed) is not int or not 1 <= max_missed <= MAX_MISSED_LIMIT:
        raise InvalidSchedule(
            f"max_missed must be an integer from 1 to {MAX_MISSED_LIMIT}, got {short_repr(max_missed)}.",
            field="max_missed",
        )


def encode_arguments(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any] | None) -> str:
    """Return the arguments as JSON. Raises InvalidSchedule, or InvalidPayload as enqueue() would."""
    if not isinstance(args, (list, tuple)):
        raise InvalidSchedule(f"args must be a list or a tuple, got {type(args).__name__}.", field="args")
    if kwargs is not None and not isinstance(kwargs, Mapping):
        raise InvalidSchedule(f"kwargs must be a dict, got {type(kwargs).__name__}.", field="kwargs")
    prepared = payload.prepare(args, dict(kwargs or {}))
    check_arguments(task, prepared.args, prepared.kwargs)
    return prepared.text
