"""The guides stay short enough to read."""

from tests.support.pages import PAGES, is_generated, text_of


def test_the_guides_keep_their_word_limits():
    written = {page: len(text_of(page).split()) for page in PAGES if not is_generated(page)}
    guides = {page: words for page, words in written.items() if page.startswith("guides/")}
    assert {page: words for page, words in guides.items() if words > 1_500} == {}
    assert 0 < sum(guides.values()) <= 30_000
