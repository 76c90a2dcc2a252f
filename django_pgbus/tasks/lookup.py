"""
Import the project's code: a task by its dotted path, and the modules in which apps declare handlers or streams.

An enqueue checks here that a worker will be able to import its task.
"""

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
from django_pgbus.tasks import failed_imports
from django_pgbus.utils.reprs import short_repr, shorten


def find_task(path: str) -> AnyTask:
    """Return the task at a dotted path, or the one that a feature knows by this name, or raise ImportError."""
    try:
        return import_task(path)
    except ImportError:
        for find_in_feature in features.attributes("lookup", "find_task"):
            if (task := find_in_feature(path)) is not None:
                return cast("AnyTask", task)
        raise


def import_task(path: str) -> AnyTask:
    """Return the task at a dotted path. Raises ImportError if the path does not lead to a task."""
    target = imported(path, "task")
    if not isinstance(target, Task):
        raise ImportError(f"The task {path} cannot be run: expected a task at that path, got {type(target).__name__}.")
    return target


def task_at(path: str) -> AnyTask | None:
    """Return the task at a dotted path, or None if this process cannot import it."""
    try:
        return find_task(path)
    except (Exception, SystemExit):  # Importing runs the project's code, which may raise anything.
        return None


def loaded_task(module: str, path: str) -> AnyTask | None:
    """Return the task at a dotted path in `module`, or None. This imports nothing."""
    target: Any = sys.modules.get(module)
    for name in path.removeprefix(f"{module}.").split("."):
        target = getattr(target, name, None)
    return target if issubclass(type(target), Task) else None  # isinstance() would evaluate lazy objects.


def imported(path: str, kind: str) -> Any:
    """Return the object at a dotted path, or raise an ImportError such as "The handler shop.ship cannot be imported"."""
    names = path.split(".")
    if len(names) < 2 or not all(map(str.isidentifier, names)):
        raise ImportError(f"{short_repr(path)} is not the path of a {kind}.")
    # Try the longest module name first. "shop.tasks.Orders.charge" is `Orders.charge` in the module "shop.tasks".
    for module_length in range(len(names) - 1, 0, -1):
        module_name = ".".join(names[:module_length])
        try:
            target: Any = import_module(module_name)
        except ModuleNotFoundError as error:
            lacks_module_or_parent = error.name is not None and f"{module_name}.".startswith(f"{error.name}.")
            if lacks_module_or_parent:  # The last name may be a class instead of a module, so try a shorter path.
                continue
            raise  # The module exists, but one of its own imports is missing.
        for name in names[module_length:]:
            try:
                target = getattr(target, name)
            except AttributeError:
                raise ImportError(
                    f"The {kind} {shorten(path, 500)} cannot be imported: {module_name} has no {short_repr(name)}."
                ) from None
        return target
    raise ImportError(f"The {kind} {shorten(path, 500)} cannot be imported: no module named {short_repr(names[0])}.")


def has_broken_module(path: str) -> bool:
    """Return whether a module on this dotted path exists, but fails to import."""
    parts = path.split(".")
    for count in range(1, len(parts)):
        module = ".".join(parts[:count])
        try:
            import_module(module)
        except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
            is_missing = isinstance(error, ModuleNotFoundError) and error.name == module
            return not is_missing
    return False


def require_importable(task: AnyTask) -> str:
    """Return the task's dotted path. Raises InvalidTask if a worker would not find this task there."""
    func = task.func
    if func.__module__ == "__main__":
        raise InvalidTask(f"Workers cannot import {func.__name__!r} from a script: move the task into a module.")
    target: Any = sys.modules.get(func.__module__)
    for name in func.__qualname__.split("."):
        target = getattr(target, name, None)
    if isinstance(target, Task) and target.func is func:
        return task.module_path

    if target is None:
        description = "nothing"
    elif isinstance(target, Task):
        description = "another task"
    else:
        description = f"a {type(target).__name__}"
    raise InvalidTask(
        f"Workers import this task from {task.module_path}, but would find {description} there. "
        f"Assign the task to the name of its function, {func.__name__!r}."
    )


# --- Import the modules of the installed apps that declare handlers, streams or schedules -------------------

# Streams come first, because handlers may refer to them.
MODULES: Final = ("streams", "handlers")

_is_worker = False


def is_worker() -> bool:
    """Return whether this process belongs to `runworker`. Only a worker must be able to import all of these modules."""
    return _is_worker


def become_worker() -> None:
    """Mark this process as a worker for the rest of its life."""
    global _is_worker
    _is_worker = True


@contextmanager
def as_worker() -> Iterator[None]:
    """Make `is_worker()` true in the block, for a command whose process may go on, as in a test."""
    global _is_worker
    was_worker = _is_worker
    _is_worker = True
    try:
        yield
    finally:
        _is_worker = was_worker


def checks_import_tasks() -> bool:
    """
    Return whether the system checks import the task modules.

    That can be slow, so among the management commands only three do it. Other programs, such as pytest, do it too.
    """
    command = sys.argv[1] if len(sys.argv) > 1 else ""
    is_management_command = command in get_commands()
    return not is_management_command or command in {"check", "runserver", "shell"}


def autodiscover(modules: Sequence[str] = MODULES, *, send_signal: bool = True) -> dict[str, Exception]:
    """
    Import these modules from every installed app. Return {module name: exception} for the imports that failed.

    A failed import does not stop the others. It sends the `handlers_not_loaded` signal, unless `send_signal` is false.
    """
    errors: dict[str, Exception] = {}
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
                if isinstance(error, Exception):
                    errors[name] = error
                else:
                    errors[name] = ImportError(f"Importing the module raised {error!r}.")
                if send_signal:
                    signals.handlers_not_loaded.send_robust(
                        sender=None, app=app.name, module=module, exception=errors[name]
                    )
    return errors


def is_missing(task: AnyTask) -> bool:
    """Return whether `task` is a placeholder for a task that cannot be imported."""
    return hasattr(task.func, "pgbus_missing")


@lru_cache(maxsize=256)  # Reuse the function, so that two results of the same task compare equal.
def missing_function(path: str) -> Callable[..., Any]:
    """Return a function that has the path of a task that cannot be imported, and raises ImportError."""

    def missing(*args: Any, **kwargs: Any) -> Any:
        raise ImportError(f"The task {path} cannot be imported.")

    module, _, name = path.rpartition(".")
    missing.__module__ = module
    missing.__name__ = name
    missing.__qualname__ = name
    missing.pgbus_missing = True  # type: ignore[attr-defined]
    return missing
