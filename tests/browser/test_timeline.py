"""The timeline as it is drawn."""

from __future__ import annotations

import pytest
from django.urls import reverse

from tests.admin.histories import a_fulfilled_order, a_long_workflow
from tests.browser.checks import NARROW, faults, keep

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


def share_of_axis(row):
    return row.locator("rect").bounding_box()["width"] / row.locator("svg").bounding_box()["width"]


def test_three_clicks_from_the_overview_show_where_a_workflow_spent_its_time(strict, opened):
    job = a_long_workflow(1000, slow=412)
    page = opened(reverse("admin:app_list", args=["pgbus"]))
    page.locator("#nav-sidebar").get_by_role("link", name="Jobs", exact=True).first.click()
    page.locator(".pgbus-tabs a[href*='state=finished']").click()
    page.get_by_role("link", name=str(job.pk), exact=True).click()
    page.wait_for_url("**/change/**")
    keep(page, "timeline-long")
    longest = page.locator(".pgbus-timeline-note").get_by_role("link", name="page-412")
    assert 0 < longest.bounding_box()["y"] < page.viewport_size["height"]
    assert share_of_axis(page.get_by_role("row").filter(has_text="page-412")) > 0.5

    longest.click()
    page.wait_for_url("**#step-412")
    assert share_of_axis(page.locator("tr:target")) == pytest.approx(0.5, abs=0.01)


def test_the_bars_are_drawn_on_a_phone_in_dark_mode(strict, opened, page, complaints):
    page.set_viewport_size(NARROW)
    opened(reverse("admin:pgbus_archived_change", args=[a_fulfilled_order().pk]), "dark")
    keep(page, "narrow-timeline")
    row = page.get_by_role("row", name="collected")
    assert row.locator("svg").bounding_box()["width"] > 0.75 * NARROW["width"]
    assert share_of_axis(row) == pytest.approx(0.34, abs=0.01)
    assert faults(page, complaints) == []
