"""Chains as operators see them: the job page, and the masking of later links in every view."""

from dataclasses import asdict
from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus.operations.reporting.job import MAX_NEIGHBOURS
from django_pgbus.operations.reporting.search import JobFilter, find
from django_pgbus.storage.queues.models import DeadLetter
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows import chain, ignore_previous
from tests.admin.hostile import EVIL
from tests.support.sessions import execute
from tests.support.terminal import pgbus
from tests.workflows.chained import add, call_api, echo, log_in, repeat

pytestmark = pytest.mark.django_db
SECRET = "hunter2-secret"


def page(client, id):
    return client.get(reverse("admin:pgbus_message_change", args=[id]), follow=True)


def links(response):
    return [row for row in response.context["pgbus_timeline"]["rows"] if row["depth"] == 0]


@pytest.fixture
def views(admin_client, settings):
    """Return a function that returns a job as the admin, the command line and the MCP tool show it."""
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": True}
    mcp = pytest.importorskip("django_pgbus.observability.mcp.tools.jobs")
    return lambda id: [
        page(admin_client, id).content.decode(),
        pgbus("show", id).out,
        str(asdict(mcp.pgbus_job(int(id), include_payload=True))),
    ]


def test_the_job_page_lists_the_links_before_and_after_the_job(admin_client):
    result = chain(add, add, add.using(run_after=timedelta(hours=1)), (echo, [EVIL])).enqueue(0)
    run_enqueued()
    execute("DELETE FROM pgbus_archive WHERE id = %s", [result.id])
    response = page(admin_client, result.job_ids[1])
    rows = links(response)
    assert [row["anchor"].removeprefix("job-") for row in rows] == ["", *result.job_ids[1:3], ""]
    assert [row["current"] for row in rows] == [False, True, False, False]
    assert rows[0]["state"] != rows[3]["state"]
    assert admin_client.get(rows[2]["url"]).context["original"].pk == int(result.job_ids[2])
    assert echo.module_path in rows[3]["text"]
    assert "<script>" not in response.content.decode()


def test_a_link_of_a_failed_chain_names_the_job_that_failed(admin_client, login, views):
    result = chain(echo, add, add).enqueue("text")
    assert page(admin_client, result.id).context["pgbus_standing"].kind != "lost"
    run_enqueued(include_delayed=True, raise_failures=False)
    failed = DeadLetter.objects.get().id
    assert all(f"at job {failed}" in view for view in views(result.id))
    for client, is_linked in ((admin_client, True), (login("view_message", "view_archived"), False)):
        top = page(client, result.id).context["pgbus_standing"]
        assert (top.kind, f"/deadletter/{failed}/change/" in top.reason) == ("lost", is_linked)


def test_the_page_of_a_long_chain_is_bounded(admin_client):
    result = chain(*[add] * 200).enqueue(0)
    with CaptureQueriesContext(connection) as queries:
        response = page(admin_client, result.id)
    assert len(links(response)) == MAX_NEIGHBOURS + 1
    assert len(queries) <= 25


@pytest.mark.parametrize("damage", [("", ""), ('"args":[0]', '"args":0'), ('"next"', '"other"'), ("log_in", "gone")])
def test_sensitive_arguments_of_later_links_are_never_shown_or_found(views, damage):
    result = chain(add, (log_in, [SECRET]), ignore_previous(call_api, [], {"token": SECRET})).enqueue(0)
    execute("UPDATE pgbus_messages SET payload = replace(payload::text, %s, %s)::json", list(damage))
    assert [SECRET in view for view in views(result.id)] == [False] * 3
    assert not find(JobFilter(text=SECRET)).jobs


@pytest.mark.parametrize(("second", "shown"), [(call_api, False), (echo, True), (ignore_previous(call_api, [1]), True)])
def test_a_result_is_masked_if_it_is_a_sensitive_argument_of_the_next_link(views, second, shown):
    result = chain(repeat, second).enqueue(17)
    run_enqueued()
    assert ["x" * 17 in view for view in views(result.id)] == [shown] * 3
