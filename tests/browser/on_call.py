"""An operator whose clicks are counted."""

from __future__ import annotations

from typing import Any

from tests.browser.checks import hidden_sideways

MAX_CLICKS = 3


class Operator:
    """Navigates from the overview, and fails on a click too many or on a control that needs sideways scrolling."""

    def __init__(self, page: Any) -> None:
        self.page = page
        self.clicks = 0

    def click(self, target: Any) -> None:
        self._count(target)
        with self.page.expect_navigation():
            target.click()

    def search(self, text: str) -> None:
        box = self.page.locator("#searchbar")
        self._count(box)
        box.fill(text)
        with self.page.expect_navigation():
            box.press("Enter")

    def confirm(self) -> None:
        assert hidden_sideways(self.page) == []
        with self.page.expect_navigation():
            self.page.locator(".pgbus-confirm input[type=submit]").click()

    def open(self, model: str) -> None:
        """Follow the overview's link to a page."""
        self.click(self.page.locator(f"#main a[href$='/pgbus/{model}/']:visible").first)

    def listed(self) -> list[int]:
        return [int(text) for text in self.page.locator("#result_list tbody .field-job").all_inner_texts()]

    def row_of(self, job: Any) -> Any:
        return self.page.locator(f"#result_list tbody tr:has(.field-job a:text-is('{job.pk}'))")

    def _count(self, target: Any) -> None:
        self.clicks += 1
        assert self.clicks <= MAX_CLICKS
        target.wait_for()
        assert hidden_sideways(self.page) == []
