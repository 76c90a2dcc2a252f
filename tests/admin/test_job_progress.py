"""The progress of jobs and the end of timed pauses, in the admin and the MCP tools."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse

from django_pgbus import pause_queue
from django_pgbus.admin.common import formatting
from django_pgbus.runtime.progress import reporting
from django_pgbus.storage.queues import stats
from django_pgbus.storage.queues.message import ProgressReport
from tests.support.queueing import claim_one, complete, dead_letter, put

pytestmark = pytest.mark.django_db
MESSAGE = "<b>rows</b>"


@pytest.fixture
def running():
    put()
    delivery = claim_one()
    reporting.write({delivery: ProgressReport(30, 120, MESSAGE)})
    return delivery


def assert_shows_bar(response):
    html = response.content.decode()
    assert '<progress max="100" value="25"' in html
    assert "&lt;b&gt;rows&lt;/b&gt;" in html
    assert MESSAGE not in html


@pytest.mark.parametrize("query", [{}, {"state": "running"}])
def test_lists_show_a_bar_for_a_running_job(admin_client, running, query):
    assert_shows_bar(admin_client.get(reverse("admin:pgbus_message_changelist"), query))


@pytest.mark.parametrize("end", [lambda delivery: None, complete, dead_letter], ids=["running", "succeeded", "dead"])
def test_the_page_of_a_job_shows_a_bar(admin_client, running, end):
    end(running)
    assert_shows_bar(admin_client.get(reverse("admin:pgbus_message_change", args=[running.id]), follow=True))


def test_a_job_without_progress_has_no_bar(admin_client):
    put()
    assert b"<progress" not in admin_client.get(reverse("admin:pgbus_message_change", args=[claim_one().id])).content


def test_mcp_redacts_the_message_like_a_payload(running, settings):
    tools = pytest.importorskip("django_pgbus.observability.mcp.tools.jobs")
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": True}
    (listed,) = tools.pgbus_jobs().jobs
    assert listed.progress == tools.pgbus_job(running.id).progress
    assert (listed.progress.done, listed.progress.total, listed.progress.message) == (30, 120, "[redacted]")
    assert tools.pgbus_job(running.id, include_payload=True).progress.message == MESSAGE


def test_the_queues_page_shows_when_a_timed_pause_ends(admin_client):
    pause_queue("mail", until=timedelta(hours=1))
    (row,) = admin_client.get(reverse("admin:pgbus_queuestate_changelist")).context["rows"]
    assert formatting.timestamp(stats.pauses().queues["mail"].until) in row["detail"]


def test_mcp_shows_when_a_timed_pause_ends():
    tools = pytest.importorskip("django_pgbus.observability.mcp.tools.queues")
    pause_queue("mail", until=timedelta(hours=1))
    queue = tools.pgbus_queue("mail")
    assert (queue.state, queue.paused_until - queue.paused_at) == ("paused", timedelta(hours=1))
