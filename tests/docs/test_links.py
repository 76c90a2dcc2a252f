"""Relative links in the documentation lead to files that exist."""

from __future__ import annotations

import re

from tests.support.pages import DOCS, PAGES, text_of

LINK = re.compile(r"\]\((?!https?:|#|mailto:)([^)\s#]+)[^)]*\)")


def test_links_resolve() -> None:
    links = [(page, target) for page in PAGES for target in LINK.findall(text_of(page))]
    assert links
    assert [(page, target) for page, target in links if not ((DOCS / page).parent / target).exists()] == []
