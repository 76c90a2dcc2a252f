"""The example shop's export, with a real worker: the bar advances, one export is cancelled and another finishes."""

from __future__ import annotations

from pathlib import Path

import pytest
from django.conf import settings
from django.db import connection
from shop.models import Export, Order

from tests.browser.checks import keep
from tests.processes.support.harness import started
from tests.support.shop import create_orders

# All databases: the live server's requests close the connections that earlier tests left open.
pytestmark = [
    pytest.mark.browser,
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.urls("config.urls"),
]

WORKER_SETTINGS = {
    "INSTALLED_APPS": [*settings.WORKER_APPS, "django.contrib.contenttypes", "django.contrib.auth", "shop"],
    "SHOP_EXPORT_PAUSE": 0.1,
}


def test_one_export_is_cancelled_and_another_is_downloaded(strict, opened, tmp_path):
    create_orders(600)  # This export would take a minute, so it cannot finish before the click on Cancel.
    with started(tmp_path, connection.settings_dict) as runworker:
        runworker("--queues", "exports: 1", settings=WORKER_SETTINGS)
        page = opened("/")
        page.get_by_role("link", name="Export the orders").click()
        page.get_by_role("button", name="Export all orders").click()
        bar, seen = page.get_by_role("progressbar"), 0
        for _ in range(2):
            bar.and_(page.locator(f":not([value='{seen}'])")).wait_for()
            previous, seen = seen, int(bar.get_attribute("value"))
            assert previous < seen < int(bar.get_attribute("max")) == 100
        keep(page, "shop-export-running")
        page.get_by_role("button", name="Cancel").click()
        page.get_by_text("The export was cancelled.").wait_for()
        assert page.get_by_role("link", name="Download").count() == 0
        assert Export.objects.get().content == ""

        Order.objects.filter(pk__gt=5).delete()
        page.get_by_role("link", name="All exports").click()
        page.get_by_role("button", name="Export all orders").click()
        with page.expect_download() as download:
            page.get_by_role("link", name="Download").click()
        keep(page, "shop-export-finished")
    lines = Path(download.value.path()).read_text().splitlines()
    assert lines[1:] == [f"{number},7,2024-06-17,1,9.90,," for number in range(1, 6)]
