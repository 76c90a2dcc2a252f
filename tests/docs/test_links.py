"""Relative links in the Markdown files lead to files and headings that exist."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.support.pages import DOCS, FENCED_BLOCK, PAGES, ROOT

LINK = re.compile(r"\]\((?!https?:|mailto:)(?=[^)])([^)\s#]*)(?:#([^)\s]*))?[^)]*\)")
FIGURE = re.compile(r"\d+\.\d+")
OUTSIDE_DOCS = ("*.md", "django_pgbus/*.md", "example_project/*.md", "tools/**/*.md")


def prose_of(file: Path) -> str:
    return FENCED_BLOCK.sub("", file.read_text("utf-8"))


def slug(heading: str) -> str:
    """Return a heading's anchor, as GitHub and MyST build it. The tests do not depend on MyST."""
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading)
    return re.sub(r"[^\w\- ]", "", text.strip().lower()).replace(" ", "-")


@cache
def anchors_of(file: Path) -> set[str]:
    """Return the anchors of the three levels of headings that `docs/conf.py` gives one. Repeated ones are numbered."""
    slugs = [slug(heading) for heading in re.findall(r"^#{1,3} (.*)", prose_of(file), re.MULTILINE)]
    return {f"{name}-{count}" if (count := slugs[:index].count(name)) else name for index, name in enumerate(slugs)}


def broken_links(file: Path) -> Iterator[str]:
    for path, anchor in LINK.findall(prose_of(file)):
        target = file.parent / path if path else file
        if not target.exists():
            yield path
        elif anchor and target.suffix == ".md" and anchor not in anchors_of(target):
            yield f"{path}#{anchor}"


def test_links_resolve() -> None:
    files = [*(DOCS / page for page in PAGES), *(file for pattern in OUTSIDE_DOCS for file in ROOT.glob(pattern))]
    assert ROOT / "README.md" in files
    assert [f"{file.relative_to(ROOT)}: {link}" for file in files for link in broken_links(file)] == []


def test_the_search_finds_missing_files_and_anchors(tmp_path: Path) -> None:
    (tmp_path / "other.md").write_text("# The `a_b()` [call](x.md)\n## Limits\n## Limits\n```sh\n# comment\n```\n")
    working = ["other.md", "other.md#the-a_b-call", "other.md#limits-1", "#own", "https://example.com/#any"]
    broken = ["gone.md", "other.md#limits-2", "other.md#comment", "#limits"]
    page = tmp_path / "page.md"
    page.write_text("# Own\n" + " ".join(f"[text]({target})" for target in working + broken))
    assert list(broken_links(page)) == broken


@pytest.mark.parametrize("page", ["docs/architecture/core.md", "django_pgbus/README.md"])
def test_the_files_to_read_exist(page: str) -> None:
    text = (ROOT / page).read_text("utf-8")
    files = re.findall(r"`([\w/]+\.py)`", text)
    assert files
    assert [file for file in files if not (ROOT / "django_pgbus" / file).exists()] == []


def test_the_figures_of_the_readme_are_on_the_page_that_it_links() -> None:
    speed = (DOCS.parent / "README.md").read_text("utf-8").split("\n## Speed\n")[1].split("\n## ")[0]
    [(target, _)] = LINK.findall(speed)
    figures = set(FIGURE.findall(speed))
    assert figures
    assert figures <= set(FIGURE.findall((DOCS.parent / target).read_text("utf-8")))
