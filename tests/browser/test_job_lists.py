"""The job lists refresh themselves without losing a selection, the focus or typed text."""

from __future__ import annotations

import pytest
from django.urls import reverse
from playwright.sync_api import expect

from tests.admin import rows

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.mark.parametrize("model", ["message", "deadletter"])
def test_a_list_refreshes_unless_jobs_are_selected(model, opened, strict):
    rows.a_dead_letter()
    page = opened(reverse(f"admin:pgbus_{model}_changelist"))
    boxes, toggle = page.locator("input.action-select"), page.locator(".pgbus-refresh button")
    page.fill("#searchbar", "half typed")
    rows.a_dead_letter()
    toggle.dispatch_event("click")  # Refreshing starts paused, because the browser prefers reduced motion.
    expect(boxes).to_have_count(2)
    expect(page.locator("#searchbar")).to_be_focused()
    expect(page.locator("#searchbar")).to_have_value("half typed")

    toggle.click()
    page.check("#action-toggle")
    expect(page.locator("input.action-select:checked")).to_have_count(2)
    rows.a_dead_letter()
    toggle.click()
    expect(page.locator(".pgbus-refresh-said")).not_to_be_empty()
    expect(page.locator("input.action-select:checked")).to_have_count(2)
    expect(boxes).to_have_count(2)
