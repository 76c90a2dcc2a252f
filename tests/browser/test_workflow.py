"""The page of a suspended workflow."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connections
from django.urls import reverse

from django_pgbus import workflows
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows.patience import UNFINISHED_STEP
from tests.admin.workflow_jobs import CARD, fulfil
from tests.browser.checks import NARROW, keep, layout_faults, violations
from tests.workflows.scripted import ascripted, running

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
    page.locator(".pgbus-timeline details[open]").get_by_text("end-of-invoice").wait_for()
    page.set_viewport_size(NARROW)
    keep(page, "narrow-workflow")
    assert layout_faults(page) == []
    assert complaints == []


@pytest.fixture
def unfinished_url():
    async def workflow():
        await asyncio.gather(asyncio.Event().wait(), workflows.areceive("answer", key="answer"))

    id = ascripted.enqueue().id
    with running(workflow), ThreadPoolExecutor(1) as thread:
        thread.submit(run_enqueued).result()
        thread.submit(connections.close_all).result()
    return reverse("admin:pgbus_delayed_change", args=[id])


def test_the_page_names_an_unfinished_asyncio_task(unfinished_url, strict, opened, complaints):
    page = opened(unfinished_url)
    keep(page, "workflow-unfinished")
    assert page.locator(".pgbus-awaited code").get_by_text(UNFINISHED_STEP).count() == 1
    assert layout_faults(page) + violations(page) + complaints == []
