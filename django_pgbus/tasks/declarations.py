"""
Describe this code's tasks for `storage/releases/`, which stores them so that processes with other code can read them.

A `Declaration` has a module and terms, which are JSON. There are four kinds:

    kind        name                 terms
    TASKS       the task's path      its rules, such as {"limit": {"key": true, "to": 4, ...}}
    SIGNATURES  the task's path      its parameters
    MODULES     the module's name    the queues of its tasks, such as {"queues": ["default"]}
    MIDDLEWARE  its context's name   none
"""

from __future__ import annotations

import contextlib
import sys
from typing import Any, Final

from django.apps import apps

from django_pgbus import features
from django_pgbus.storage.releases import call_shapes, own
from django_pgbus.storage.releases.kinds import Declaration, Kind
from django_pgbus.storage.releases.needs import MIDDLEWARE_KIND
from django_pgbus.storage.releases.task_modules import KIND as MODULE_KIND
from django_pgbus.tasks import middleware
from django_pgbus.tasks.lookup import import_task, is_worker, task_at
from django_pgbus.tasks.registry import task_modules, task_rules
from django_pgbus.utils.signatures import read_signature


def _declared_tasks() -> dict[str, Declaration]:
    rules_by_option = list(task_rules.items())
    declarations = {}
    for path, module in _imported_tasks().items():
        terms = {option: _terms(rule_by_path[path]) for option, rule_by_path in rules_by_option if path in rule_by_path}
        declarations[path] = Declaration(module, terms)
    return declarations


def _imported_tasks() -> dict[str, str]:
    """Return the module of each task by path, without the tasks that a module registered before its import failed."""
    return {path: module for path, module in list(task_modules.items()) if module in sys.modules}


def _terms(rule: Any) -> dict[str, Any]:
    """Return the terms of a `Rule` as a job stores them. "key" is False if the rule uses the task's default key."""
    # The times of a debounce rule concern only new calls. Any other rule is bound to a dummy key and name.
    terms = {} if rule.merges_calls else rule.bind(key="", name="").terms()
    return {**terms, "key": rule.key is not None}


def _resolve(path: str, declaration: Declaration | None) -> str | None:
    """
    Return this code's path for a task that another release declares, and that may have been renamed.

    None means that no rename is known, so the task's keys stay as they are.
    """
    # `declaration` is None only for a name that pgbus stored before it recorded releases, and `TASKS` lists no such names.
    assert declaration is not None
    # A default key is made from the task's first path, and so is every debounce key. Only these depend on noticing a
    # rename, so no other task is worth a module's import, which may be slow.
    has_default_key = "debounce" in declaration.terms or any(not terms["key"] for terms in declaration.terms.values())
    if not has_default_key and declaration.module not in sys.modules:
        return None
    task = task_at(path)
    return None if task is None else task.module_path


def _declared_signatures() -> dict[str, Declaration]:
    """Return the parameters of the imported tasks, so that a call can wait for code that accepts it."""
    declarations = {}
    for signatures_of_feature in features.attributes("declarations", "signatures"):
        declarations.update(signatures_of_feature())
    for path, module in _imported_tasks().items():
        with contextlib.suppress(ImportError, TypeError, ValueError):  # A worker could not check this task's calls.
            task = import_task(path)
            # A worker calls the outermost decorator's wrapper, which may take other arguments than the function inside it.
            signature = read_signature(task.func, follow_wrapped=False)
            terms = call_shapes.terms_of(signature, takes_context=bool(task.takes_context))
            declarations[path] = Declaration(module, terms)
    return declarations


def _declared_modules() -> dict[str, Declaration]:
    """
    Return the queues of each module's tasks. An app's `tasks` is listed even if it has none, to show that they are gone.

    `migrate` and the workers of the same code may import different modules, but must get the same hash in `Release.core`.
    So each `Declaration` here is given "" as its module, which keeps it out of that hash.
    """
    app_task_modules = (f"{app.name}.tasks" for app in apps.get_app_configs())
    queues: dict[str, set[str]] = {module: set() for module in app_task_modules if module in sys.modules}
    for path, module in _imported_tasks().items():
        with contextlib.suppress(ImportError):
            queues.setdefault(module, set()).add(import_task(path).queue_name)
    return {module: Declaration("", {"queues": sorted(names)}) for module, names in queues.items()}


def _declared_middleware() -> dict[str, Declaration]:
    """Return the installed middleware, so that a job can wait for a worker that restores its context."""
    return {name: Declaration("", {}) for name in middleware.installed()}


TASKS: Final = Kind(name="task", declared=_declared_tasks, resolve=_resolve)
SIGNATURES: Final = Kind(name=call_shapes.KIND, declared=_declared_signatures)
MODULES: Final = Kind(name=MODULE_KIND, declared=_declared_modules)
MIDDLEWARE: Final = Kind(name=MIDDLEWARE_KIND, declared=_declared_middleware)


def all_kinds() -> list[Kind]:
    """Return every kind of declaration that a release stores: those of tasks, and those of the features."""
    return [TASKS, SIGNATURES, MODULES, MIDDLEWARE, *features.collect("declarations", "KINDS")]


def store_release_of_worker() -> None:
    """Store a worker's release unless that is done. The thread that normally does it starts together with the others."""
    if is_worker() and own.fingerprint() is None:
        own.store_for_worker(all_kinds())


def is_held_back(kind: Kind, name: str) -> bool:
    """Return whether this worker or `migrate` must skip a declaration, because it seems to have been renamed."""
    store_release_of_worker()
    return own.is_held_back(kind, name)
