"""Run a function once the project has imported an optional library, which a task may do inside its own body."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType
from typing import Any


def after_import(library: str, callback: Callable[[], object]) -> None:
    """Call `callback` now if `library` has been imported, or else at the end of its import."""
    if sys.modules.get(library) is not None:
        callback()
    elif find_spec(library) is not None:  # It is installed, so a job may import it later.
        sys.meta_path.insert(0, _Finder(library, callback))


@dataclass(eq=False)
class _Finder:
    """An entry of `sys.meta_path` that lets the other finders find one library, and wraps its loader in a `_Loader`."""

    library: str
    callback: Callable[[], object]
    # True while this finder asks the others, which calls it again. Python's import lock keeps other threads out meanwhile.
    is_searching: bool = False

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name != self.library or self.is_searching:
            return None

        try:
            self.is_searching = True
            spec = find_spec(name)  # This asks the other finders, including those of monitoring agents.
        finally:
            self.is_searching = False

        if spec is not None and spec.loader is not None:
            loader: Any = _Loader(spec.loader, self.callback)
            spec.loader = loader
        return spec


@dataclass(eq=False)
class _Loader:
    """Behaves as the library's real loader, but calls `callback` once the module has been executed."""

    loader: Any
    callback: Callable[[], object]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self.loader.exec_module(module)
        self.callback()
