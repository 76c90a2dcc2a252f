"""Celery jobs in the admin, the command line and the MCP tools."""

from __future__ import annotations

import json
from uuid import UUID

import pytest
from django.urls import reverse

from django_pgbus.observability.mcp.tools.jobs import pgbus_job
from django_pgbus.observability.mcp.tools.why import pgbus_why
from django_pgbus.operations.reporting import search
from django_pgbus.operations.reporting.search import JobFilter
from django_pgbus.storage.queues.models import DeadLetter, Delayed, Message
from django_pgbus.testing import enqueued, run_enqueued
from tests.contrib.celery import tasks
from tests.contrib.celery.commands import pgbus
from tests.contrib.celery.send_tasks import log_in

pytestmark = pytest.mark.django_db


def test_the_tools_accept_a_celery_id():
    id = tasks.echo.delay(UUID(int=1), to="ada").id
    job = Message.objects.get().id
    tasks.echo.delay()
    shown = pgbus("show", id)
    assert (shown["id"], shown["task"], shown["external_id"]) == (job, "send-email", id)
    assert shown["max_attempts"] == tasks.echo.max_retries + 1
    assert shown["arguments"] == {"args": [str(UUID(int=1))], "kwargs": {"to": "ada"}}
    assert [one["id"] for one in pgbus("jobs", "--search", id)["jobs"]] == [job]
    assert (pgbus_job(id).id, pgbus_job(job).external_id, pgbus_why(id).id) == (job, id, job)
    pgbus("cancel", id, "--yes")
    assert len(enqueued(tasks.echo)) == 1


def test_a_search_reads_only_the_jobs_of_the_id():
    for task_id in ("same", "other", "same", "other", "same"):
        tasks.echo.apply_async(task_id=task_id, queue="mail")
    ids = [int(job.id) for job in enqueued()][::-2]
    first = search.find(JobFilter(text="same"), limit=2)
    rest = search.find(JobFilter(text="same"), cursor=first.cursor)
    assert ([job.id for job in (*first.jobs, *rest.jobs)], first.scanned, rest.cursor) == (ids, 3, "")
    assert search.count(JobFilter(text="same", queue="celery")).number == 0


@pytest.mark.parametrize(("model", "options"), [(Message, {}), (Delayed, {"countdown": 60})])
def test_the_admin_finds_and_shows_a_job(admin_client, model, options):
    id = tasks.echo.apply_async(["wanted"], **options).id
    job, name = model.objects.get().id, f"admin:pgbus_{model._meta.model_name}"
    tasks.echo.apply_async(["unrelated"], **options)
    listed = admin_client.get(reverse(f"{name}_changelist"), {"q": id}, follow=True).text
    assert ("wanted" in listed, "unrelated" in listed) == (True, False)
    assert "This is an event ID" not in listed
    page = admin_client.get(reverse(f"{name}_change", args=[job])).text
    assert all(text in page for text in (id, "send-email", "wanted"))


def test_custom_reprs_hide_the_arguments_even_after_a_retry():
    id = log_in.apply_async(["ada"], {"password": "swordfish"}, kwargsrepr="{...}").id
    run_enqueued(include_delayed=True, raise_failures=False)
    shown = pgbus("show", id)
    assert shown["id"] == DeadLetter.objects.get().id
    assert shown["arguments"]["kwargs"] == {"argsrepr": "['ada']", "kwargsrepr": "{...}"}
    assert "is wrong" in json.dumps(shown)
    assert "swordfish" not in json.dumps(shown)
    assert not search.find(JobFilter(text="swordfish")).jobs


class Unpicklable:
    def __reduce__(self):
        return pytest.fail, ("The body was unpickled outside a worker.",)

    def __repr__(self):
        return "<order>"


def test_a_pickled_body_is_shown_by_its_reprs():
    id = tasks.echo.apply_async([Unpicklable()], serializer="pickle").id
    assert pgbus("show", id)["arguments"]["kwargs"] == {"argsrepr": "[<order>]", "kwargsrepr": "{}"}


def test_a_positional_argument_is_found_by_its_name_unless_it_is_hidden():
    log_in.delay("ada", "hunter2")
    log_in.delay("bob", "ada")
    log_in.apply_async(("ada", "hunter2"), argsrepr="(hidden)")
    first = min(int(job.id) for job in enqueued())
    assert [job.id for job in search.find(JobFilter(text="user=ada")).jobs] == [first]
    assert not search.find(JobFilter(text="password=hunter2")).jobs
