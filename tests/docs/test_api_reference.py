"""The API reference describes every name that the package exports or that the manual imports."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator
from pkgutil import resolve_name

from django_pgbus import exceptions
from django_pgbus.testing import pytest_plugin
from tests.compatibility.manual import NOT_IN_MANUAL
from tests.compatibility.project.python_api import MODULES_WITH_ALL, NAMES
from tests.support.pages import PAGES, blocks_of, text_of

PATH = re.compile(r"django_pgbus(?:\.\w+)+")
API_PAGES = [page for page in PAGES if page.startswith("reference/api/")]
OWN_PAGES = {"django_pgbus.models": "reference/tables.md", "django_pgbus.signals": "reference/signals.md"}


def paths_used_by(page: str) -> Iterator[str]:
    """Yield what the page's Python blocks import, read from an imported module, or name in a string."""
    blocks = [block for block in blocks_of(page) if block.language == "python"]
    nodes = [node for block in blocks for node in ast.walk(ast.parse(block.text))]
    imported = {
        alias.asname or alias.name: f"{node.module}.{alias.name}"
        for node in nodes
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("django_pgbus")
        for alias in node.names
    }
    yield from imported.values()
    modules = {name: path for name, path in imported.items() if inspect.ismodule(resolve_name(path))}
    for node in nodes:
        match node:
            case ast.Attribute(value=ast.Name(id=name), attr=attribute) if name in modules:
                yield f"{modules[name]}.{attribute}"
            case ast.Constant(value=str(text)) if PATH.fullmatch(text):
                yield text


def public_paths() -> list[str]:
    modules = [f"django_pgbus{suffix}" for suffix in MODULES_WITH_ALL]
    errors = [cls for _, cls in inspect.getmembers(exceptions, inspect.isclass) if issubclass(cls, Exception)]
    paths = {
        *(f"{module}.{name}" for module in modules for name in resolve_name(module).__all__),
        *(f"django_pgbus{suffix}.{name}" for suffix, names in NAMES.items() for name in names.split()),
        *(f"django_pgbus.exceptions.{error.__name__}" for error in errors),
        *(path for page in PAGES if not page.startswith(NOT_IN_MANUAL) for path in paths_used_by(page)),
    }
    return sorted(path for path in paths if not inspect.ismodule(resolve_name(path)))


def described_paths() -> set[str]:
    """Return the paths that have a signature or are listed as an alias. A mention in other text does not count."""
    signatures = [block.text for page in API_PAGES for block in blocks_of(page)]
    aliases = [line for page in API_PAGES for line in text_of(page).splitlines() if line.startswith("Also available")]
    errors = re.findall(r"^## class (\w+)", text_of("reference/api/exceptions.md"), re.MULTILINE)
    return {
        *PATH.findall("\n".join([*signatures, *aliases])),
        *(f"django_pgbus.exceptions.{name}" for name in errors),
        *(f"{module}.{name}" for module, page in OWN_PAGES.items() for name in re.findall(r"`(\w+)`", text_of(page))),
    }


def test_every_public_name_is_in_the_reference() -> None:
    missing = set(public_paths()) - described_paths()
    assert not missing, "add them to docs/generators/api_contents.py, and run `python3 dev.py run docs/generate.py`"


def test_every_public_name_has_a_docstring() -> None:
    docstrings = {path: resolve_name(path).__doc__ for path in public_paths()}
    # A dataclass, named tuple or model without a docstring gets its signature as one.
    assert [path for path, text in docstrings.items() if not text or re.fullmatch(r"\w+\(.*\)", text)] == []


def test_every_fixture_is_in_the_reference() -> None:
    fixtures = {name for name in vars(pytest_plugin) if name.startswith("pgbus_")}
    assert set(re.findall(r"`(pgbus_\w+)`", text_of("reference/api/testing.md"))) == fixtures
