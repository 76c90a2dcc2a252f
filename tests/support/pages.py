"""Find the documentation's pages and extract their code blocks."""

from __future__ import annotations

import importlib.util
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import NamedTuple
from unittest.mock import patch

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
PAGES = sorted(path.relative_to(DOCS).as_posix() for path in DOCS.rglob("*.md") if "_build" not in path.parts)

# A comment above a code block selects how it is tested: <!-- run -->, <!-- file: mysite/tasks.py -->
BLOCK = re.compile(
    r"^(?:<!-- (?P<mark>[^\n]*) -->\n+)?```(?P<language>\w*)[^\n]*\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL
)
FENCED_BLOCK = re.compile(r"^ *```.*?^ *```$", re.MULTILINE | re.DOTALL)  # also if it is indented, as in a list


class Block(NamedTuple):
    page: str
    line: int
    language: str
    mark: str
    text: str


def text_of(page: str) -> str:
    return (DOCS / page).read_text(encoding="utf-8")


def is_generated(page: str) -> bool:
    return text_of(page).startswith("<!-- Written by docs/generate.py")


def blocks_of(page: str) -> Iterator[Block]:
    text = text_of(page)
    for found in BLOCK.finditer(text):
        line = text.count("\n", 0, found.start("text"))
        yield Block(page, line, found["language"], found["mark"] or "", found["text"])


def is_of_model_changes(block: Block) -> bool:
    """Return whether a block belongs to the recipe for model changes, which is tested in a project of its own."""
    return block.mark == "migration" or block.mark.startswith("file: catalog/")


def all_blocks(language: str) -> list[Block]:
    return [block for page in PAGES for block in blocks_of(page) if block.language == language]


def generator() -> ModuleType:
    spec = importlib.util.spec_from_file_location("docs_generate", DOCS / "generate.py")
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    with patch.object(sys, "path", [str(DOCS), *sys.path]):  # as when it runs as a script
        spec.loader.exec_module(module)
    return module
