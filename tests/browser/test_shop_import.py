"""The example shop's upload, under WSGI: the bar advances to 100% and the orders arrive."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.browser.checks import keep
from tests.browser.shop_import import import_until_the_invalid_row, run_jobs
from tests.support.shop import HEADER

# All databases: the live server's requests close the connections that earlier tests left open.
pytestmark = [
    pytest.mark.browser,
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.urls("config.urls"),
]

TIMEOUT_MILLISECONDS = 30_000


def test_the_bar_reaches_100_percent_and_the_orders_arrive(strict, opened):
    page = opened("/")
    page.get_by_role("link", name="Import an order file").click()
    amounts = ["1.50", "2.50", "<b>", "4.50"]
    rows = [f"{number},7,2024-06-17,1,{amount}\n" for number, amount in enumerate(amounts, start=1)]
    rows.append("1,7,2024-06-17,1,9.00\n")
    import_until_the_invalid_row(page, HEADER + "".join(rows))

    bar, numbers = page.get_by_role("progressbar"), page.locator("#orders td:first-child")
    expect(bar).to_have_attribute("value", "75", timeout=TIMEOUT_MILLISECONDS)
    expect(numbers).to_have_text(["2", "1"], timeout=TIMEOUT_MILLISECONDS)
    keep(page, "shop-import-running")

    run_jobs("imports")
    page.get_by_role("listitem").filter(has_text="'<b>'").wait_for()  # `done` has reloaded the page.
    assert (bar.get_attribute("value"), bar.get_attribute("max")) == ("100", "100")
    expect(numbers).to_have_text(["4", "2", "1"], timeout=TIMEOUT_MILLISECONDS)
    expect(page.get_by_role("listitem").filter(has_text="line 6")).to_be_visible()
    assert page.locator("#stopped").is_hidden()
    keep(page, "shop-import-finished")
