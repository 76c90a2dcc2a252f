"""With django-stubs, mypy and pyright accept the examples of the guides, and know the types of tasks."""

from __future__ import annotations

import ast
import builtins
import dis
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import django_pgbus
from tests.support.pages import PAGES, ROOT, blocks_of, is_generated

pytestmark = [pytest.mark.timeout(600)]

# An example may use the reader's own names without defining them, but it must import these.
# In an example, `migrations` and `operations` are Django's. `dir()` lists ours once another test has imported them.
MUST_BE_IMPORTED = {*dir(django_pgbus), *sys.stdlib_module_names} - {"migrations", "operations"}

# pyright rejects factory-boy's documented `class Meta` and `factory.Sequence` in any project.
FACTORY_BOY = "\n# pyright: reportIncompatibleVariableOverride=false, reportPrivateImportUsage=false\n"

# A `type: ignore` that is not needed is an error too, so these lines assert that the checker finds the mistake.
TASKS = """
from typing import Any, assert_type

from django.tasks import TaskContext

from django_pgbus import circuit_breaker, debounce, ensures_uniqueness, limits_concurrency, limits_rate, task

@task
async def bare(order: int) -> int: return order

@task(max_attempts=2)
async def with_options(order: int) -> int: return order

@task(takes_context=True)
async def with_context(context: TaskContext[Any, Any], order: int) -> int: return order

@task(takes_context=True)
def sync_with_context(context: TaskContext[Any, Any], order: int) -> int: return order

@ensures_uniqueness(key=str)
@limits_concurrency(to=1)
@limits_rate(to=1, per=1)
@debounce(key=str, wait=1)
@circuit_breaker(on=OSError)
@task
def above(order: int) -> int: return order

@task(max_attempts=2)
@limits_concurrency(to=1)
@circuit_breaker(on=OSError)
async def below(order: int) -> int: return order
""" + "".join(
    f"""
assert_type({name}.enqueue(1).return_value, int)
assert_type({name}.using(max_attempts=1).call(1), int)
{name}.enqueue("one")  # type: ignore
"""
    for name in ("bare", "with_options", "with_context", "sync_with_context", "above", "below")
)


def modules_of(page: str) -> dict[str, str]:
    """Return one module per example, with the page's line numbers. Its first line imports from the earlier examples."""
    modules, defined_in = {}, {}
    for block in blocks_of(page):
        if block.language != "python":
            continue
        name = re.sub(r"\W", "_", f"{page}_{block.line}")
        tree = ast.parse(block.text)
        code = dis.get_instructions(compile(tree, page, "exec"))
        defined = {instruction.argval for instruction in code if instruction.opname == "STORE_NAME"}
        defined -= {ast.unparse(node.target) for node in tree.body if isinstance(node, ast.AugAssign)}
        used = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)} - defined
        imports = [f"from {defined_in[one]} import {one}" for one in sorted(used & defined_in.keys())]
        placeholders = sorted(used - defined_in.keys() - MUST_BE_IMPORTED - set(dir(builtins)))
        header = ["import typing as _typing", *imports, *(f"{one}: _typing.Any = ..." for one in placeholders)]
        modules[name] = "; ".join(header) + "\n" * block.line + block.text
        if "factory" in defined:
            modules[name] += FACTORY_BOY
        # A checker infers too narrow a type from one example of DATABASES for another to add OPTIONS to it.
        defined_in |= dict.fromkeys(defined - {"DATABASES"}, name)
        # pyright does not pass on a name from a module that it cannot find, such as the reader's models.
        for node in tree.body:
            if isinstance(node, ast.ImportFrom) and not node.level:
                defined_in |= {alias.name: node.module for alias in node.names if not alias.asname}
    return modules


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    pytest.importorskip("django_stubs_ext")
    folder = tmp_path_factory.mktemp("typed")
    modules = {"declared_tasks": TASKS}
    for page in PAGES:
        if page.startswith(("guides/", "operations/", "reference/", "tutorial.md")) and not is_generated(page):
            modules |= modules_of(page)
    assert len(modules) > 100
    for name, text in modules.items():
        (folder / f"{name}.py").write_text(text, encoding="utf-8")
    return folder


def test_mypy_accepts_the_examples(project: Path) -> None:
    pytest.importorskip("mypy")
    options = ["--check-untyped-defs", "--warn-unused-ignores", "--ignore-missing-imports", "--follow-imports=silent"]
    done = subprocess.run(
        [sys.executable, "-m", "mypy", *options, "--cache-dir", ROOT / ".mypy_cache/examples", "."],
        cwd=project,
        env={**os.environ, "MYPYPATH": str(ROOT)},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("pyright"), reason="pyright is not on PATH")
def test_pyright_accepts_the_examples(project: Path) -> None:
    options = {"extraPaths": [str(ROOT)], "reportMissingImports": False, "reportUnnecessaryTypeIgnoreComment": True}
    (project / "pyrightconfig.json").write_text(json.dumps(options))
    done = subprocess.run(["pyright", "--pythonpath", sys.executable], cwd=project, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
