"""
The @recurring decorator, and the schedules that it has declared in this process.

A feature can declare schedules too, as the support for Celery does for the entries of `beat_schedule`.
"""

from __future__ import annotations

import hashlib
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta, tzinfo
from typing import Any, Final, TypeVar

from django_pgbus import features, signals
from django_pgbus.compat import AnyTask, Task
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules import definition
from django_pgbus.schedules.definition import DEFAULT_MAX_MISSED, MAX_NAME_CHARS, Definition, Overlap, Target
from django_pgbus.schedules.missed import Missed
from django_pgbus.schedules.timing import parse_timing
from django_pgbus.tasks import lookup

T = TypeVar("T", bound=AnyTask)

MODULES: Final = ("tasks", "schedules")  # Workers import these from each installed app.
SEVERAL_UNNAMED: Final = (
    "{task} has several schedules without a name. Their default names depend on the order of the decorators, so a pause "
    "could pass from one to another when you edit them. Give each @recurring a name=."
)


@dataclass(frozen=True, slots=True)
class Declaration:
    """
    One use of @recurring, or a schedule that a feature declares, which has no `task`.

    The task's options are resolved later, because its module is still being imported.
    """

    definition: Definition
    task: AnyTask | None = field(default=None, compare=False)
    # A reloaded module declares its schedules again, with new task objects, and that must not count as a clash of names. So
    # declarations are compared by the task's backend, queue and priority instead of by `task`.
    options: tuple[str, str, int] | None = None

    @property
    def is_beat_entry(self) -> bool:
        """Whether it is an entry of Celery's `beat_schedule`."""
        return self.task is None


class Registry:
    """The schedules in this process's code, by name."""

    def __init__(self) -> None:
        self.declarations: dict[str, Declaration] = {}
        self.in_use_by_worker = False
        self.failed_modules: Sequence[str] = ()  # modules that this worker could not import, such as "shop.tasks"

    def add(self, declaration: Declaration) -> bool:
        """Add a schedule. Return False if a different one already has its name."""
        name = declaration.definition.name
        if name not in self.declarations and self.in_use_by_worker:
            # A worker reads its schedules once, at its start, so this one will not fire.
            signals.schedule_not_discovered.send_robust(sender=None, name=name)
        return self.declarations.setdefault(name, declaration) == declaration

    def definitions(self) -> list[Definition]:
        """Return the schedules sorted by name. This imports their tasks, so call it after `autodiscover()`."""
        return [_with_task_options(self.declarations[name]) for name in sorted(self.declarations)]


registry: Final = Registry()


def recurring(
    cron: str | None = None,
    *,
    every: timedelta | float | None = None,
    timezone: str | tzinfo | None = None,
    name: str | None = None,
    args: Sequence[Any] = (),
    kwargs: Mapping[str, Any] | None = None,
    missed: Missed = "latest",
    max_missed: int = DEFAULT_MAX_MISSED,
    overlap: Overlap = "allow",
) -> Callable[[T], T]:
    """
    Run the decorated task on a cron expression or at an interval. Put it above @task; it can be repeated.

    `name` identifies the schedule across deploys and defaults to the task's dotted path. A task that was renamed with
    an alias keeps its first path as that default. The other arguments are those of `schedule()`.

    Raises InvalidSchedule or InvalidPayload at import time.
    """
    if isinstance(cron, Task) or callable(cron):
        raise InvalidSchedule('@recurring needs a timing, as in @recurring("0 8 * * *") or @recurring(every=60).')
    timing = parse_timing(cron, every, timezone)
    definition.check_policies(missed, max_missed, overlap)
    if name is not None:
        definition.check_name(name)

    def declare(task: T) -> T:
        definition.check_task(task)
        unnamed_definition = Definition(
            name="",
            target=Target(path=task.module_path),
            payload=definition.encode_arguments(task, args, kwargs),
            timing=timing,
            missed=missed,
            max_missed=max_missed,
            overlap=overlap,
        )
        options = (task.backend, task.queue_name, task.priority)
        # The default name is the task's path. If another schedule of this task has that name, a digest is appended.
        candidates = default_names(unnamed_definition) if name is None else [name]
        for candidate in candidates:
            if registry.add(Declaration(replace(unnamed_definition, name=candidate), task, options)):
                if candidate != candidates[0]:
                    warnings.warn(SEVERAL_UNNAMED.format(task=task.module_path), stacklevel=2)
                return task
        raise InvalidSchedule(
            f"Two different schedules are named {candidate!r}. Give each its own name=.", field="name"
        )

    return declare


def autodiscover(*, send_signal: bool = True) -> dict[str, Exception]:
    """
    Import the modules that may declare schedules, and let features declare theirs. Return the import errors by module.

    Each problem is logged through a signal. Callers such as the doctor and the admin turn that off with `send_signal`.
    """
    import_errors = lookup.autodiscover(MODULES, send_signal=send_signal)
    problems_by_schedule = declare_beat_entries()
    if send_signal:
        for name, reason in problems_by_schedule.items():
            signals.schedule_not_declared.send_robust(sender=None, name=name, reason=reason)
    return import_errors


def declare_beat_entries() -> dict[str, str]:
    """Add the entries of Celery's `beat_schedule`, if workers fire them. Return why each of the others cannot fire."""
    declarers = features.attributes("schedules", "declare")
    return {name: reason for declare in declarers for name, reason in declare().items()}


def default_names(schedule: Definition) -> list[str]:
    """Return the task's path, and the name to use if another schedule of the task already has that name."""
    path = schedule.target.path
    timing = schedule.timing
    digest = hashlib.sha256(f"{path} {timing} {timing.timezone} {schedule.payload}".encode()).hexdigest()[:8]
    # A long name keeps its end, which has the function's name and the digest.
    return [path[-MAX_NAME_CHARS:], f"{path}:{digest}"[-MAX_NAME_CHARS:]]


def _with_task_options(declaration: Declaration) -> Definition:
    if declaration.task is None:  # A feature has declared the schedule, with a complete target.
        return declaration.definition
    try:
        return replace(declaration.definition, target=Target.of(declaration.task))
    except Exception:
        # The task cannot be imported from its path. The worker starts anyway, and stores the error when the schedule is due.
        return declaration.definition
