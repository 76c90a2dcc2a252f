"""From the overview, at most three clicks show the last line that a real worker's job has logged."""

from __future__ import annotations

import logging
import threading

import pytest

from django_pgbus import task
from django_pgbus.models import Message, StoredLog
from tests.browser import states
from tests.browser.checks import faults, keep
from tests.browser.on_call import Operator
from tests.support.factories import ArchivedFactory
from tests.support.running import a_worker, run_burst
from tests.support.waiting import until

pytestmark = [
    pytest.mark.browser,
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.usefixtures("strict"),
]

TOKEN = "tok-4111111111"
LAST_LINE = "Calling the <bank> with ********."
logger = logging.getLogger(__name__)
answered = threading.Event()


@task(max_attempts=2, backoff=lambda error, result: 0, sensitive=("token",))
def settle(token, hangs):
    for number in range(1000):
        logger.warning("Checked invoice %d.", number)
    logger.warning("Calling the <bank> with %s.", token)
    if not hangs:
        raise ConnectionError("The bank is closed.")
    answered.wait(120)


def assert_the_last_line_shows(page):
    """The log is longer than its pane, which must open at the end."""
    pane = page.locator(".pgbus-log-end")
    assert pane.inner_text().rstrip().endswith(LAST_LINE)
    outer, inner = pane.bounding_box(), pane.locator("pre").bounding_box()
    assert inner["height"] > outer["height"]
    assert inner["y"] + inner["height"] == pytest.approx(outer["y"] + outer["height"], abs=2)
    assert TOKEN not in page.content()


def test_read_the_last_line_of_a_failed_job(opened, complaints):
    settle.enqueue(TOKEN, hangs=False)
    run_burst()
    operator = Operator(page := opened(states.overview()))
    operator.open("error")
    operator.click(page.locator("tbody tr", has_text="ConnectionError").locator("a[href*='/change/']"))
    keep(page, "log-of-a-failed-job")
    assert_the_last_line_shows(page)
    assert faults(page, complaints) == []


def test_read_the_last_line_of_a_job_that_hangs(opened, monkeypatch):
    monkeypatch.setattr("django_pgbus.runtime.joblogs.storing.LIVE_AFTER_SECONDS", 0.1)
    settle.enqueue(TOKEN, hangs=True)
    answered.clear()
    with a_worker():
        try:
            until(StoredLog.objects.filter(tail__contains=LAST_LINE).exists, seconds=60, pause=0.1)
            operator = Operator(page := opened(states.overview()))
            operator.click(page.locator("#content a[href*='state=running']:visible").first)
            operator.click(operator.row_of(Message.objects.get()).locator(".field-job a"))
            keep(page, "log-of-a-hanging-job")
            assert_the_last_line_shows(page)
        finally:
            answered.set()


def test_run_a_finished_job_again(opened, complaints):
    job = ArchivedFactory()
    operator = Operator(page := opened(f"{states.overview()}archived/{job.pk}/change/"))
    operator.click(page.locator("a[href$='/rerun/']"))
    keep(page, "confirm-rerun")
    assert faults(page, complaints) == []
    operator.confirm()
    assert f"/message/{Message.objects.get().pk}/" in page.url
