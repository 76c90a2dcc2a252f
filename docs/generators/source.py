"""Read what the package's modules define and use, without importing them. Some need optional libraries."""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from generators.common import PACKAGE


class Module:
    """The top-level definitions and the imports of a file. Dotted names are relative to the package."""

    def __init__(self, file: Path) -> None:
        self.path = file.relative_to(PACKAGE).as_posix()
        self.name = self.path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        self.definitions: dict[str, ast.stmt] = {}
        self.imports: dict[str, str] = {}
        tree = ast.parse(file.read_text(encoding="utf-8"))
        for node in tree.body:
            match node:
                case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                    self.definitions[name] = node
                case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                    self.definitions[name] = node
        for found in ast.walk(tree):
            if isinstance(found, ast.ImportFrom):
                for alias in found.names:
                    self.imports[alias.asname or alias.name] = f"{found.module}.{alias.name}".removeprefix(
                        "django_pgbus."
                    )

    def dotted_name(self, node: ast.AST) -> str:
        """Return what a name or attribute refers to, or "" for any other node."""
        if isinstance(node, ast.Attribute):
            return f"{self.dotted_name(node.value)}.{node.attr}"
        if isinstance(node, ast.Name):
            return self.imports.get(node.id, f"{self.name}.{node.id}")
        return ""


@cache
def modules() -> dict[str, Module]:
    files = (file for file in sorted(PACKAGE.rglob("*.py")) if file.parent.name != "migrations")
    return {module.name: module for module in map(Module, files)}


@cache
def users() -> defaultdict[str, set[str]]:
    """Map each dotted name to the top-level definitions that mention it."""
    found = defaultdict(set)
    for module in modules().values():
        for name, definition in module.definitions.items():
            for node in ast.walk(definition):
                if isinstance(getattr(node, "ctx", None), ast.Load):
                    found[module.dotted_name(node)].add(f"{module.name}.{name}")
    return found


def public(names: Iterable[str]) -> list[str]:
    """Replace each private definition by the public ones that lead to it."""
    found, waiting = set(), list(names)
    while waiting:
        name = waiting.pop()
        if name not in found:
            found.add(name)
            waiting += users()[name] if "._" in name else ()
    return sorted(name for name in found if "._" not in name)


def by_file(names: Iterable[str]) -> str:
    """Format dotted names as their files, each followed by its names."""
    files = defaultdict(list)
    for dotted_name in names:
        module, _, name = dotted_name.rpartition(".")
        files[modules()[module].path].append(f"`{name}`")
    return "; ".join(f"`{path}`: {', '.join(inside)}" for path, inside in files.items())
