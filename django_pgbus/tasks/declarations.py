"""What a release declares about its tasks. See `releases/`."""

from __future__ import annotations

import sys
from dataclasses import asdict
from typing import Any, Final

from django_pgbus.releases.kinds import Declaration, Kind
from django_pgbus.tasks import rules
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.task import task_modules


def _declared() -> dict[str, Declaration]:
    """Return the imported tasks. The terms of each are its rules, by option."""
    options = list(rules.declared.items())
    return {
        path: Declaration(module, {option: _terms(by_path[path]) for option, by_path in options if path in by_path})
        for path, module in list(task_modules.items())
    }


def _terms(rule: rules.Rule) -> dict[str, Any]:
    """Return a rule's terms as a job stores them. Its "key" is whether it has a key function."""
    return {**({} if rule.merges_calls else asdict(rule.bind("", ""))), "key": rule.key is not None}


def _resolve(path: str, declaration: Declaration | None) -> str | None:
    """Return the task's path in this code. A module may be slow to import, so only a default key is worth that."""
    assert declaration is not None
    has_default_key = "debounce" in declaration.terms or any(not rule["key"] for rule in declaration.terms.values())
    task = task_at(path) if has_default_key or declaration.module in sys.modules else None
    return None if task is None else task.module_path


TASKS: Final = Kind(name="task", declared=_declared, resolve=_resolve)
