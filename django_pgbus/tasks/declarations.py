"""What a release declares about its tasks. See `releases/`."""

from __future__ import annotations

import contextlib
import sys
from typing import Any, Final

from django.apps import apps

from django_pgbus import features
from django_pgbus.releases import call_shapes
from django_pgbus.releases.kinds import Declaration, Kind
from django_pgbus.releases.task_modules import KIND as MODULE_KIND
from django_pgbus.signatures import read_signature
from django_pgbus.tasks.lookup import import_task, task_at
from django_pgbus.tasks.registry import task_modules, task_rules


def _declared() -> dict[str, Declaration]:
    """Return the imported tasks. The terms of each are its rules, by option."""
    options = list(task_rules.items())
    return {
        path: Declaration(module, {option: _terms(by_path[path]) for option, by_path in options if path in by_path})
        for path, module in _imported_tasks().items()
    }


def _imported_tasks() -> dict[str, str]:
    """Return the module of each task by path, without the tasks that a module registered before its import failed."""
    return {path: module for path, module in list(task_modules.items()) if module in sys.modules}


def _terms(rule: Any) -> dict[str, Any]:
    """Return the terms of a `Rule` as a job stores them. Its "key" is whether it has a key function."""
    return {**({} if rule.merges_calls else rule.bind("", "").terms()), "key": rule.key is not None}


def _resolve(path: str, declaration: Declaration | None) -> str | None:
    """Return the task's path in this code. A module may be slow to import, so only a default key is worth that."""
    assert declaration is not None
    has_default_key = "debounce" in declaration.terms or any(not rule["key"] for rule in declaration.terms.values())
    task = task_at(path) if has_default_key or declaration.module in sys.modules else None
    return None if task is None else task.module_path


def _declared_signatures() -> dict[str, Declaration]:
    """Return the parameters of the imported tasks, so that a call can wait for code that accepts it."""
    found = {}
    for signatures in features.attributes("declarations", "signatures"):
        found.update(signatures())
    for path, module in _imported_tasks().items():
        with contextlib.suppress(ImportError, TypeError, ValueError):  # A worker could not check this task's calls.
            task = import_task(path)
            signature = read_signature(task.func, follow_wrapped=False)
            found[path] = Declaration(module, call_shapes.terms_of(signature, takes_context=bool(task.takes_context)))
    return found


def _declared_modules() -> dict[str, Declaration]:
    """
    Return the queues of each module's tasks. An app's `tasks` is listed even if it has none, to show that they are gone.

    The declarations name no module, which keeps them out of the hash in `Release.core`.
    """
    of_apps = (f"{app.name}.tasks" for app in apps.get_app_configs())
    queues: dict[str, set[str]] = {module: set() for module in of_apps if module in sys.modules}
    for path, module in _imported_tasks().items():
        with contextlib.suppress(ImportError):
            queues.setdefault(module, set()).add(import_task(path).queue_name)
    return {module: Declaration("", {"queues": sorted(names)}) for module, names in queues.items()}


TASKS: Final = Kind(name="task", declared=_declared, resolve=_resolve)
SIGNATURES: Final = Kind(name=call_shapes.KIND, declared=_declared_signatures)
MODULES: Final = Kind(name=MODULE_KIND, declared=_declared_modules)


def all_kinds() -> list[Kind]:
    """Return every kind of declaration that a release stores: those of tasks, and those of the features."""
    return [TASKS, SIGNATURES, MODULES, *features.collect("declarations", "KINDS")]
