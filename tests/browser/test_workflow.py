"""The page of a suspended workflow."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connections
from django.urls import reverse

from django_pgbus.testing import run_enqueued
from tests.admin.workflow_jobs import CARD, fulfil
from tests.browser.checks import NARROW, keep, layout_faults, violations

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


@pytest.fixture
def url():
    id = fulfil.enqueue(4711, CARD).id
    with ThreadPoolExecutor(1) as thread:  # Playwright's event loop occupies this thread.
        thread.submit(run_enqueued).result()
        thread.submit(connections.close_all).result()
    return reverse("admin:pgbus_delayed_change", args=[id])


def test_steps_are_accessible_and_a_large_value_opens(url, strict, opened, complaints):
    page = opened(url)
    keep(page, "workflow")
    assert layout_faults(page) + violations(page) == []
    page.locator(".pgbus-step-value a").click()
    page.locator(".pgbus-steps details[open]").get_by_text("end-of-invoice").wait_for()
    page.set_viewport_size(NARROW)
    keep(page, "narrow-workflow")
    assert layout_faults(page) == []
    assert complaints == []
