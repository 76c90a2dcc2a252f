"""Relative links in the documentation lead to files that exist."""

from __future__ import annotations

import re

from tests.support.pages import DOCS, PAGES, text_of

LINK = re.compile(r"\]\((?!https?:|#|mailto:)([^)\s#]+)[^)]*\)")
FIGURE = re.compile(r"\d+\.\d+")


def test_links_resolve() -> None:
    links = [(page, target) for page in PAGES for target in LINK.findall(text_of(page))]
    assert links
    assert [(page, target) for page, target in links if not ((DOCS / page).parent / target).exists()] == []


def test_the_files_to_read_exist() -> None:
    files = re.findall(r"`([\w/]+\.py)`", text_of("architecture/core.md"))
    assert files
    assert [file for file in files if not (DOCS.parent / "django_pgbus" / file).exists()] == []


def test_the_figures_of_the_readme_are_on_the_page_that_it_links() -> None:
    speed = (DOCS.parent / "README.md").read_text("utf-8").split("\n## Speed\n")[1].split("\n## ")[0]
    (target,) = LINK.findall(speed)
    figures = set(FIGURE.findall(speed))
    assert figures
    assert figures <= set(FIGURE.findall((DOCS.parent / target).read_text("utf-8")))
