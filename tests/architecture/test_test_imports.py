"""
No module imports a test module, which would also declare that module's tasks and handlers.

Tools import the helpers of tests, so only the tests of tools import tools.
"""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]


def imports_a_test_module(source: str) -> bool:
    if not re.search(r"(?<!def )\btest_", source):  # This saves parsing most files.
        return False
    imports = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Import | ast.ImportFrom)]
    return any(re.match(r"(from|import) (tests\b|\.).*\btest_", ast.unparse(node)) for node in imports)


def test_no_module_imports_a_test_module():
    assert [file for file in TESTS.rglob("*.py") if imports_a_test_module(file.read_text(encoding="utf-8"))] == []


@pytest.mark.parametrize(
    "source",
    ["import tests.a.test_b", "from tests.a import test_b", "from tests.a.test_b import c", "from .test_b import c"],
)
def test_each_form_of_import_is_found(source):
    assert imports_a_test_module(source)


def test_only_the_tests_of_tools_import_tools():
    imports_tools = re.compile(r"^\s*(from|import) tools\b", re.MULTILINE)
    importers = [file for file in TESTS.rglob("*.py") if imports_tools.search(file.read_text(encoding="utf-8"))]
    assert {file.relative_to(TESTS).parts[0] for file in importers} == {"tools"}
