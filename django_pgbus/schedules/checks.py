"""
System checks of schedules.

They see only the schedules that are already declared. Importing every app's `tasks` module would slow down each management
command and run the code of third-party apps. `pgbus_doctor` imports those modules before it runs the checks.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from django.core.checks import CheckMessage, Error, Warning

from django_pgbus.compat import AnyTask, InvalidTask
from django_pgbus.conf import get_settings
from django_pgbus.schedules.registry import registry
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.lookup import find_task, require_importable

# Task backends that test and development settings use on purpose. They are matched by class name, because Django and its
# django-tasks backport each define these classes.
DEVELOPMENT_BACKENDS: Final = frozenset({"ImmediateBackend", "DummyBackend"})


def check_recurring() -> Iterator[CheckMessage]:
    """Yield an error for each @recurring task that workers could not enqueue."""
    for name, declaration in sorted(registry.declarations.items()):
        if declaration.task is None:  # It is an entry of `beat_schedule`, which the support for Celery checks.
            continue
        try:
            require_importable(declaration.task)
        except InvalidTask as error:
            yield Error(
                f"The schedule {name!r} cannot fire. {error}",
                hint="Define the task at the top level of a module, with @recurring directly above @task.",
                id="pgbus.E027",
            )
        if backend := _describe_unsuitable_backend(declaration.task):
            yield Error(
                f"The schedule {name!r} cannot fire: its task needs PgbusBackend, but uses {backend}.",
                hint="Set the task's backend to an alias in TASKS that uses django_pgbus.PgbusBackend.",
                id="pgbus.E026",
            )


def check_schedulable_tasks() -> Iterator[CheckMessage]:
    """Yield a warning for each entry of the admin's allow-lists that is not a task. This imports the listed modules."""
    for setting in ("SCHEDULABLE_TASKS", "ENQUEUEABLE_TASKS"):
        for path in getattr(get_settings(), setting):
            try:
                find_task(path)
            except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
                yield Warning(
                    f"PGBUS[{setting!r}] lists {path!r}, which cannot be imported as a task: {error}",
                    hint="Use the dotted path of a function that is decorated with @task, or remove the entry.",
                    id="pgbus.W014",
                )


def _describe_unsuitable_backend(task: AnyTask) -> str | None:
    try:
        backend = type(task.get_backend())
    except Exception:
        return f"the alias {task.backend!r}, which cannot be loaded"
    if issubclass(backend, PgbusBackend) or any(base.__name__ in DEVELOPMENT_BACKENDS for base in backend.__mro__):
        return None
    return backend.__name__


CHECKS: Final = (check_recurring, check_schedulable_tasks)
