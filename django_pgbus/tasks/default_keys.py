"""The key of a rule that has no key function: the task's first path, which a rename does not change."""

from __future__ import annotations

from django.apps import apps

from django_pgbus.compat import AnyTask
from django_pgbus.postgres.keys import StoredKey
from django_pgbus.releases import first_names, known
from django_pgbus.tasks.declarations import TASKS
from django_pgbus.tasks.registry import task_modules


def of(task: AnyTask) -> str:
    """Return the task's default key. The first call in a process runs one statement."""
    path = task.module_path
    return first_names.of(TASKS, path) if path in task_modules else path  # A Celery task has a name instead.


def prepare(task: AnyTask) -> None:
    """Look up the task's default key if a rule needs it, so that describing its jobs runs no SQL."""
    for rule in getattr(task, "rules", ()):
        if rule.key is None or rule.merges_calls:
            of(task)


def meant_by(key: str, option: str | None = None) -> str:
    """
    Return the default key of the task whose path is `key`, or else `key`.

    With `option`, the task's rule of that kind must use the default key. Nothing is imported for a key that is not the path
    of a known task, because keys may come from users.
    """
    if isinstance(key, StoredKey):
        return key
    if is_imported := key in task_modules:
        found = TASKS.declared().get(key)
    elif known.is_in_apps(key.rpartition(".")[0], (config.name for config in apps.get_app_configs())):
        found = first_names.view().names(TASKS.name).get(key)
    else:
        return key
    if found is None or not any(not terms["key"] for name, terms in found.terms.items() if option in {None, name}):
        return key
    return first_names.of(TASKS, key) if is_imported else found.first_name or key
