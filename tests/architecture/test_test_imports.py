"""No module imports a test module, which would also declare that module's tasks and handlers."""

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
