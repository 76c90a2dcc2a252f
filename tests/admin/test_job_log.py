"""A job's log in the admin, on the command line and through MCP."""

from __future__ import annotations

import pytest
from django.urls import reverse
from django.utils.html import strip_tags

from django_pgbus import task, workflows
from django_pgbus.observability.mcp.payloads import REDACTED
from django_pgbus.observability.mcp.tools.jobs import pgbus_job
from django_pgbus.testing import run_enqueued
from tests.admin import tasks
from tests.support.factories import ArchivedFactory, DeadLetterFactory, RunningMessageFactory, StoredLogFactory
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db

SECRET = "tok-4111111111"


@task(sensitive=("step:token",))
def log_in():
    workflows.step("token", lambda: SECRET)


@task
def issue_token():
    return SECRET


@task(sensitive=("token",))
def use_token(token):
    pass


def page(client, id):
    return client.get(reverse("admin:pgbus_archived_change", args=[id]), follow=True).text


@pytest.fixture
def everywhere(admin_client, settings):
    settings.PGBUS = {"MCP_PAYLOADS": True}
    return lambda id: [
        page(admin_client, id),
        pgbus("show", id, "--all-logs").out,
        "".join(log.text for log in pgbus_job(id, include_payload=True).logs),
    ]


def test_the_latest_attempt_comes_first_with_its_start_gap_and_end(everywhere):
    id = DeadLetterFactory().id
    StoredLogFactory(job_id=id, head="x" * 30_000 + "first-try")
    StoredLogFactory(job_id=id, head="the-start", attempt=2, cut=12_345, tail="x" * 20_000 + "the-end")
    for text in everywhere(id):
        assert text.index("the-start") < text.index("12,345") < text.index("the-end") < text.index("first-try")
    assert [(log["attempt"], log["cut"]) for log in document("show", id)["logs"]] == [(2, 12_345), (1, 0)]
    assert [word in pgbus("show", id).out for word in ("the-end", "first-try")] == [True, False]


SECRETS = {
    "argument": lambda: tasks.charge.enqueue(1, SECRET).id,
    "step": lambda: log_in.enqueue().id,
    "result": lambda: workflows.chain(issue_token, use_token).enqueue().job_ids[0],
}


@pytest.mark.parametrize("kind", SECRETS)
def test_a_secret_that_the_worker_did_not_know_is_masked(kind, everywhere):
    id = int(SECRETS[kind]())
    run_enqueued()
    StoredLogFactory(job_id=id, head=f"signing-with {SECRET}")
    for text in everywhere(id):
        assert ("signing-with" in text, SECRET in text) == (True, False)


def test_text_stays_text(admin_client):
    id = RunningMessageFactory().id
    StoredLogFactory(job_id=id, head="<b>bold</b>\x1b[2J\x9b\r\u202e\nResult  forged")
    html, printed = page(admin_client, id), pgbus("show", id).out
    assert "&lt;b&gt;bold" in html
    assert "\n  Result  forged" in printed
    assert not set("\x1b\x9b\r\u202e") & set(html + printed + pgbus("show", id, "--json").out)


@pytest.mark.parametrize("use_tz", [True, False])
def test_people_see_local_times_and_programs_get_utc(admin_client, settings, use_tz):
    stored = "2026-01-02 03:04:05.678Z INFO shop: one\n2026-13-45 03:04:05.678Z no date"
    StoredLogFactory(job_id=(id := ArchivedFactory().id), head=stored)
    settings.TIME_ZONE, settings.USE_TZ = "America/New_York", use_tz
    for text in page(admin_client, id), pgbus("show", id).out:
        assert "2026-01-01 22:04:05.678 INFO" in text
    assert document("show", id)["logs"][0]["text"] == stored


def test_a_jobs_page_names_its_task_once(admin_client):
    job = ArchivedFactory()
    assert strip_tags(page(admin_client, job.id).partition("</head>")[2]).count(job.task) == 1


def test_a_log_needs_its_own_permission(login):
    StoredLogFactory(job_id=(id := ArchivedFactory().id), head="the-line")
    assert "the-line" not in page(login("view_archived"), id)
    assert "the-line" in page(login("view_archived", "view_job_log", username="reader"), id)


@pytest.mark.parametrize("allowed", [False, True])
def test_mcp_needs_both_the_setting_and_the_request(settings, allowed):
    settings.PGBUS = {"MCP_PAYLOADS": allowed}
    StoredLogFactory(job_id=(id := ArchivedFactory().id), head="the-line")
    assert [log.text for log in pgbus_job(id, include_payload=not allowed).logs] == [REDACTED]
