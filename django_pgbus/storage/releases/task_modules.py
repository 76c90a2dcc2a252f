"""
Tell which modules held tasks when a release last imported them.

A worker that fails to import a module cannot see whether it has tasks, but the stored releases can tell. Each lists the
modules that it could import as declarations of the kind `KIND`, with terms such as {"queues": ["mail"]}.
"""

from __future__ import annotations

from typing import Final

from django_pgbus.storage.releases import known

KIND: Final = "task module"


def queues_by_module() -> dict[str, list[str]]:
    """Return the modules that held tasks, each with the queues of those tasks. Locks: none."""
    module_queues: dict[str, list[str]] = {}
    oldest_first = sorted(known.view().releases, key=lambda release: release.deployed_at)
    for release in oldest_first:  # The newest release that could import a module decides.
        for module, declaration in release.declared(KIND).items():
            module_queues[module] = declaration.terms["queues"]
    # A module whose tasks were all removed is stored without queues.
    return {module: queues for module, queues in module_queues.items() if queues}


def module_of(path: str) -> str:
    """Return the module of the function at this path if it held tasks, and otherwise an empty string. Locks: none."""
    enclosing_modules = [module for module in queues_by_module() if path.startswith(f"{module}.")]
    return max(enclosing_modules, key=len, default="")  # The others are packages around the longest one.
