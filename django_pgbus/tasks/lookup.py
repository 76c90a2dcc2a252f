"""Import a task by its dotted path, and check at enqueue time that a worker will be able to."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from importlib import import_module
from typing import Any, Final, cast

from django.apps import apps
from django.core.management import get_commands
from django.utils.module_loading import module_has_submodule

from django_pgbus import features, signals
from django_pgbus.compat import AnyTask, InvalidTask, Task
from django_pgbus.reprs import short_repr, shorten
from django_pgbus.tasks import failed_imports


def find_task(path: str) -> AnyTask:
    """Return the task at a dotted path, or the one that a feature knows by this name, or raise ImportError."""
    try:
        return import_task(path)
    except ImportError:
        for find in features.attributes("lookup", "find_task"):
            if (found := find(path)) is not None:
                return cast("AnyTask", found)
        raise


def import_task(path: str) -> AnyTask:
    """Return the task at a dotted path. Raises ImportError if the path does not lead to a task."""
    found = imported(path, "task")
    if not isinstance(found, Task):
        raise ImportError(f"The task {path} cannot be run: expected a task at that path, got {type(found).__name__}.")
    return found


def task_at(path: str) -> AnyTask | None:
    """Return the task at a dotted path, or None if this process cannot import it."""
    try:
        return find_task(path)
    except (Exception, SystemExit):  # Importing runs the project's code, which may raise anything.
        return None


def loaded_task(module: str, path: str) -> AnyTask | None:
    """Return the task at a dotted path in `module`, or None. This imports nothing."""
    found: Any = sys.modules.get(module)
    for name in path.removeprefix(f"{module}.").split("."):
        found = getattr(found, name, None)
    return found if issubclass(type(found), Task) else None  # isinstance() would evaluate lazy objects.


def imported(path: str, what: str) -> Any:
    """Return the object at a dotted path, or raise ImportError. `what` is "task" or "handler", for the message."""
    names = path.split(".")
    if len(names) < 2 or not all(name.isidentifier() for name in names):
        raise ImportError(f"{short_repr(path)} is not the path of a {what}.")
    for cut in range(len(names) - 1, 0, -1):
        module_name, rest = ".".join(names[:cut]), names[cut:]
        try:
            found: Any = import_module(module_name)
        except ModuleNotFoundError as error:
            if error.name is None or not f"{module_name}.".startswith(f"{error.name}."):
                raise  # The module exists, but one of its own imports is missing.
            continue  # Try a shorter module name: the path may go through a class.
        for name in rest:
            try:
                found = getattr(found, name)
            except AttributeError:
                raise ImportError(
                    f"The {what} {shorten(path, 500)} cannot be imported: {module_name} has no {short_repr(name)}."
                ) from None
        return found
    raise ImportError(f"The {what} {shorten(path, 500)} cannot be imported: no module named {short_repr(names[0])}.")


def checked_path(task: AnyTask) -> str:
    """Return the task's dotted path. Raises InvalidTask if a worker would not find this task there."""
    func = task.func
    if func.__module__ == "__main__":
        raise InvalidTask(f"Workers cannot import {func.__name__!r} from a script: move the task into a module.")
    found: Any = sys.modules.get(func.__module__)
    for name in func.__qualname__.split("."):
        found = getattr(found, name, None)
    if isinstance(found, Task) and found.func is func:
        return task.module_path
    there = "nothing" if found is None else "another task" if isinstance(found, Task) else f"a {type(found).__name__}"
    raise InvalidTask(
        f"Workers import this task from {task.module_path}, but would find {there} there. "
        f"Assign the task to the name of its function, {func.__name__!r}."
    )


# --- Import the modules of the installed apps that declare handlers, streams or schedules -------------------

# The modules to import from each app. Streams come first, because handlers may refer to them.
MODULES: Final = ("streams", "handlers")

_is_worker = False


def is_worker() -> bool:
    """Return whether this process belongs to `runworker`. Only a worker must be able to import all of these modules."""
    return _is_worker


def become_worker() -> None:
    """Make `is_worker()` true in this process."""
    global _is_worker
    _is_worker = True


@contextmanager
def as_worker() -> Iterator[None]:
    """Make `is_worker()` true in the block, for a command whose process may go on, as in a test."""
    global _is_worker
    before, _is_worker = _is_worker, True
    try:
        yield
    finally:
        _is_worker = before


def checks_import_tasks() -> bool:
    """Return whether the system checks import the task modules. Most commands skip this, because it can be slow."""
    command = "".join(sys.argv[1:2])
    return command not in get_commands() or command in {"check", "runserver", "shell"}


def autodiscover(modules: Sequence[str] = MODULES, *, send_signal: bool = True) -> dict[str, Exception]:
    """
    Import these modules from every installed app. Return {module name: exception} for the imports that failed.

    A failed import does not stop the others. It sends the `handlers_not_loaded` signal, unless `send_signal` is false.
    """
    failed: dict[str, Exception] = {}
    for app in apps.get_app_configs():
        for module in modules:
            if app.module is None or not module_has_submodule(app.module, module):
                continue
            name = f"{app.name}.{module}"
            try:
                import_module(name)
            except KeyboardInterrupt:
                raise
            except BaseException as error:  # Importing runs the project's code, which may call sys.exit().
                failed_imports.watch(error)
                failed[name] = (
                    error if isinstance(error, Exception) else ImportError(f"Importing the module raised {error!r}.")
                )
                if send_signal:
                    signals.handlers_not_loaded.send_robust(
                        sender=None, app=app.name, module=module, exception=failed[name]
                    )
    return failed


def is_missing(task: AnyTask) -> bool:
    """Return whether `task` is a placeholder for a task that cannot be imported."""
    return hasattr(task.func, "pgbus_missing")


@lru_cache(maxsize=256)  # Reuse the function, so that two results of the same task compare equal.
def missing_function(path: str) -> Callable[..., Any]:
    """Return a function that has the path of a task that cannot be imported, and raises ImportError."""

    def missing(*args: Any, **kwargs: Any) -> Any:
        raise ImportError(f"The task {path} cannot be imported.")

    missing.__module__, _, missing.__name__ = path.rpartition(".")
    missing.__qualname__ = missing.__name__
    missing.pgbus_missing = True  # type: ignore[attr-defined]
    return missing
