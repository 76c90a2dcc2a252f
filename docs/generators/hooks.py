"""Build the table of the names that the engine looks up in its features, with their callers and implementers."""

from __future__ import annotations

import ast
from collections import defaultdict

from generators.common import code_list, table
from generators.source import by_file, modules, public, users

INTRO = """# Hooks

The engine imports no [feature](index.md#the-engine-and-its-features), so "go to definition" cannot follow these calls.
It looks each name up in the features' modules: `sweeps.SWEEPS` is `SWEEPS` in every feature's `sweeps` module.
`storage/jobs/hooks.py` has the contracts of the functions in the `hooks` modules.

Paths are relative to `django_pgbus/`. Implementers are listed in the order of their features."""

INSTALLABLE_FEATURES = ("contrib.celery",)


def page() -> str:
    rows = [
        (f"`{module}.{name}`", by_file(public(callers)), code_list(_implementers(module, name)))
        for (module, name), callers in sorted(_callers().items())
    ]
    return f"{INTRO}\n\n{table(('Hook', 'Callers', 'Implementers'), rows)}"


def _callers() -> dict[tuple[str, str], set[str]]:
    """Map the module and name of each hook to the definitions that call it."""
    callers = defaultdict(set)
    declaring = modules()["storage.jobs.hooks"]
    for name, definition in declaring.definitions.items():
        if isinstance(definition, ast.FunctionDef) and definition.decorator_list:
            callers["hooks", name] |= users()[f"{declaring.name}.{name}"]
    for module in modules().values():
        for caller, definition in module.definitions.items():
            for call in (node for node in ast.walk(definition) if isinstance(node, ast.Call)):
                match module.dotted_name(call.func), call.args:
                    case "features.attributes" | "features.collect", [ast.Constant(where), ast.Constant(what)]:
                        callers[str(where), str(what)].add(f"{module.name}.{caller}")
                    case "operations.reporting.external._first_answer", [ast.Constant(what), _]:
                        callers["display", str(what)].add(f"{module.name}.{caller}")
    return callers


def _implementers(module_name: str, name: str) -> list[str]:
    """Return the files that define a hook for their features. Raise if there are none."""
    from django_pgbus.features import FEATURES

    paths = []
    for feature in (*FEATURES, *INSTALLABLE_FEATURES):
        module = modules().get(f"{feature}.{module_name}")
        if module and name in module.definitions:
            paths.append(module.path)
        elif module and name in module.imports:
            paths.append(modules()[module.imports[name].rpartition(".")[0]].path)
    if not paths:
        raise ValueError(f"Expected a feature to define {module_name}.{name}, but none does. Remove the hook.")
    return paths
