"""On-call actions on a queue, a schedule, a workflow and a task. Each takes three clicks, including the confirmation."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connections

from django_pgbus import schedule
from django_pgbus.models import Message, QueueState
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows.models import WorkflowMessage
from tests.admin.workflow_jobs import echoes
from tests.browser import states
from tests.browser.checks import faults, keep
from tests.storage import jobs
from tests.support import queueing

pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]
CONFIRM = ".pgbus-confirm [type=submit]"


def click(page, selector):
    with page.expect_navigation():
        page.locator(f"#main {selector}:visible").first.click()


def test_on_call_pause_run_send_and_enqueue(strict, opened, complaints, settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "ENQUEUEABLE_TASKS": [jobs.noop.module_path]}
    workflow = echoes.enqueue("order-4711").id
    with ThreadPoolExecutor(1) as pool:  # Playwright runs an event loop in this thread, where a sync step is refused.
        pool.submit(run_enqueued).result()
        pool.submit(connections.close_all).result()
    schedule("nightly", jobs.noop, "0 3 * * *")

    def confirm(name):
        keep(page, name)
        assert faults(page, complaints) == []
        click(page, CONFIRM)
        keep(page, f"{name}-done")

    page = opened(states.overview())
    click(page, "a[href$='/queuestate/']")
    click(page, "a[href$='/default/pause/']")
    page.fill("#id_until", "10min")
    confirm("pause-for-a-time")
    assert QueueState.objects.get().paused_until is not None

    page = opened(states.overview())
    click(page, "a[href$='/schedule/']")
    keep(page, "schedules-with-run-now")
    click(page, "#content a[href$='/run/']")
    confirm("run-schedule")
    assert "/schedule/" in page.url
    assert page.locator(f"#content a[href*='/{Message.objects.get().pk}/change/']").count()

    page = opened(states.overview())
    page.fill("#searchbar", "order-4711")
    with page.expect_navigation():
        page.press("#searchbar", "Enter")
    click(page, f"a[href*='/{workflow}/change/']")
    keep(page, "waiting-workflow")
    click(page, "a[href*='/send/']")
    page.fill("#id_value", '{"paid": true}')
    confirm("send-message")
    assert (WorkflowMessage.objects.get().key, queueing.state(int(workflow))) == ("order-4711", "ready")

    page = opened(states.overview())
    keep(page, "overview-with-enqueue")
    click(page, "a[href$='/enqueue/']")
    page.fill("#id_args", "[4711]")
    confirm("enqueue-by-hand")
    assert "4711" in Message.objects.latest("pk").payload
