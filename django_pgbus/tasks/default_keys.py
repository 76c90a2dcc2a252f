"""
Find a task's default key, which a rule uses if it was declared without a key.

It is the path that the task had before any rename. Jobs from before and after a rename thus share the key.
"""

from __future__ import annotations

from django.apps import apps

from django_pgbus.compat import AnyTask
from django_pgbus.storage.postgres.keys import StoredKey
from django_pgbus.storage.releases import first_names, known
from django_pgbus.storage.releases.kinds import Declaration
from django_pgbus.tasks.declarations import TASKS
from django_pgbus.tasks.registry import task_modules


def of(task: AnyTask) -> str:
    """Return the task's default key. The first call in a process runs one statement."""
    path = task.module_path
    if path not in task_modules:  # A feature's task may have a name instead of a path.
        return path
    return first_names.of(TASKS, path)


def prepare(task: AnyTask) -> None:
    """Look up the task's default key if a rule needs it, so that describing its jobs runs no SQL."""
    for rule in getattr(task, "rules", ()):
        if rule.key is None or rule.merges_calls:  # A debounce key always includes the default key.
            of(task)


def meant_by(key: str, option: str | None = None) -> str:
    """
    Return the key that a user means by `key`. A task's path stands for that task's default key, and any other for itself.

    Say `shop.tasks.bill` was renamed to `shop.tasks.charge`. The new path then gives "shop.tasks.bill", but only if a rule
    of the task uses the default key. `option`, such as "limit", names the one rule to consider.

    Nothing is imported for a key that is not the path of a known task, because keys may come from users.
    """
    if isinstance(key, StoredKey):  # It was read from the database, so it is a key already.
        return key

    if key in task_modules:
        declaration = TASKS.declared().get(key)
        if declaration is not None and _uses_default_key(declaration, option):
            return first_names.of(TASKS, key)
        return key

    # A task that this process has not imported may be known from a stored release.
    module = key.rpartition(".")[0]
    if known.is_in_apps(module, (config.name for config in apps.get_app_configs())):
        declaration = first_names.view().names(TASKS.name).get(key)
        if declaration is not None and _uses_default_key(declaration, option):
            return declaration.first_name or key
    return key


def _uses_default_key(declaration: Declaration, option: str | None) -> bool:
    """Return whether the task's rule for `option`, or with None any of its rules, was declared without a key."""
    # The terms look like {"limit": {"key": False, "to": 4}}, where "key" is whether the rule has its own.
    return any(not terms["key"] for name, terms in declaration.terms.items() if option in {None, name})
