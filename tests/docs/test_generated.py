"""The committed pages that are generated from the code are current."""

from __future__ import annotations

from tests.support.pages import generator, text_of


def test_generated_pages_are_current() -> None:
    generate = generator()
    stale = [name for name in generate.PAGES if text_of(name) != generate.page(name)]
    assert not stale, "run `python3 dev.py run docs/generate.py`"
