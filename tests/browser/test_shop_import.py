"""The example shop's upload, under WSGI: the bar advances to 100% and the orders arrive."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect
from shop.rows import BrokenRowError
from shop.streams import ledger

from django_pgbus.models import Batch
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
    expect(bar).to_have_attribute("value", "60", timeout=TIMEOUT_MILLISECONDS)
    expect(numbers).to_have_text(["2", "1"], timeout=TIMEOUT_MILLISECONDS)
    keep(page, "shop-import-running")

    with pytest.raises(BrokenRowError):  # The last row contradicts the first.
        run_jobs("imports")
    run_jobs("imports")
    page.get_by_role("listitem").filter(has_text="'<b>'").wait_for()  # `done` has reloaded the page.
    assert (bar.get_attribute("value"), bar.get_attribute("max")) == ("100", "100")
    expect(numbers).to_have_text(["4", "2", "1"], timeout=TIMEOUT_MILLISECONDS)
    expect(page.get_by_role("listitem").filter(has_text="line 6")).to_be_visible()
    assert page.locator("#stopped").is_hidden()
    keep(page, "shop-import-finished")


def test_a_double_click_starts_one_import(strict, opened):
    ledger.ensure()  # The flush after each test removes it.
    page = opened("/imports/")
    content = f"{HEADER}1,7,1/2/2027,1,5\n2,7,13/7/2027,1,5\n".encode()
    page.get_by_label("Order file").set_input_files({"name": "us.csv", "mimeType": "text/csv", "buffer": content})
    page.get_by_label("Month first").check()
    keep(page, "shop-upload")
    page.get_by_role("button", name="Import").dblclick()
    expect(page.get_by_role("status")).to_contain_text("0 of 2", timeout=TIMEOUT_MILLISECONDS)
    assert Batch.objects.count() == 1
