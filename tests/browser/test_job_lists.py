"""The job lists refresh themselves without losing a selection, the focus or typed text."""

from __future__ import annotations

import pytest
from django.urls import reverse
from playwright.sync_api import expect

from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    DeadLetterFactory,
    DelayedFactory,
    RunningMessageFactory,
    WorkerFactory,
)

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.mark.parametrize("model", ["message", "deadletter"])
def test_a_list_refreshes_unless_jobs_are_selected(model, opened, strict):
    DeadLetterFactory()
    page = opened(reverse(f"admin:pgbus_{model}_changelist"))
    boxes, toggle = page.locator("input.action-select"), page.locator(".pgbus-refresh button")
    page.fill("#searchbar", "half typed")
    DeadLetterFactory()
    toggle.dispatch_event("click")  # Refreshing starts paused, because the browser prefers reduced motion.
    expect(boxes).to_have_count(2)
    expect(page.locator("#searchbar")).to_be_focused()
    expect(page.locator("#searchbar")).to_have_value("half typed")

    toggle.click()
    page.check("#action-toggle")
    expect(page.locator("input.action-select:checked")).to_have_count(2)
    DeadLetterFactory()
    toggle.click()
    expect(page.locator(".pgbus-refresh-said")).not_to_be_empty()
    expect(page.locator("input.action-select:checked")).to_have_count(2)
    expect(boxes).to_have_count(2)


def test_a_job_page_follows_the_job_until_it_has_ended(opened, strict):
    job = DelayedFactory()
    page = opened(reverse("admin:pgbus_delayed_change", args=[job.pk]))
    toggle, state = page.locator(".pgbus-refresh button"), page.locator(".pgbus-standing .pgbus-state")
    running = RunningMessageFactory(worker=WorkerFactory().id, id=job.pk)
    job.delete()
    toggle.click()
    expect(state).to_have_text("running")
    assert page.url.endswith(reverse("admin:pgbus_message_change", args=[running.pk]))
    expect(page.locator(".pgbus-tools a[href$='/hand_back/']")).to_be_visible()
    expect(page.locator(".field-delivery")).to_be_hidden()
    page.locator("#pgbus-details summary").click()
    expect(page.locator(".field-delivery .pgbus-help")).to_be_visible()

    toggle.click()
    ArchivedFactory(id=running.pk)
    running.delete()
    toggle.click()
    expect(state).to_have_text("succeeded")
    expect(toggle).to_have_count(0)
    page.reload()
    expect(page.locator(".messagelist")).to_have_count(0)


def test_on_call_see_which_worker_runs_a_job(opened):
    worker = WorkerFactory()
    job = RunningMessageFactory(worker=worker.id, payload=rows.payload(4711))
    page = opened(reverse("admin:app_list", args=["pgbus"]))
    page.fill("#content input[name=q]", "4711")
    page.keyboard.press("Enter")
    row = page.locator("#result_list tbody tr", has=page.locator(f"th a:text-is('{job.pk}')"))
    expect(row.locator(".field-worker_link")).to_contain_text(worker.name)
