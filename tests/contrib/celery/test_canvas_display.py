"""What operators see of a canvas as a whole, and of a Celery job's result."""

from __future__ import annotations

import pytest
from celery import chord, group
from celery.backends.base import DisabledBackend
from django.db import connection
from django.urls import reverse
from django_celery_results.models import TaskResult

from django_pgbus.contrib.celery import results
from django_pgbus.observability.mcp.tools.jobs import pgbus_job
from django_pgbus.operations.reporting import external, search
from django_pgbus.operations.reporting.job import read_job
from django_pgbus.storage.queues.models import Archived, DeadLetter
from django_pgbus.testing import enqueued, run_enqueued
from tests.contrib.celery.commands import pgbus
from tests.contrib.celery.tasks import add, echo

pytestmark = pytest.mark.django_db

SHAPES = {
    "chain": lambda s: s() | s().set(countdown=60) | s(),
    "group": lambda s: group(s(), s()),
    "chord": lambda s: chord([s(), s()], s()),
    "ends in a group": lambda s: s() | s() | group(s(), s()),
    "group of chains": lambda s: group(s() | s(), s() | s()),
    "two chords": lambda s: s() | group(s() | s(), s()) | s() | group(s(), s()) | s() | s(),
    "chain as a body": lambda s: chord([s(), s()], s() | s()),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_the_id_of_a_canvas_and_each_member_find_all_its_jobs(shape):
    add.delay(1, 2)
    id = SHAPES[shape](echo.si).delay().id
    run_enqueued(include_delayed=True)
    single, *members = Archived.objects.order_by("id").values_list("id", flat=True)
    assert external.canvas_jobs(id) == members[::-1]
    assert [read_job(one).canvas for one in members] == [members] * len(members)
    assert read_job(single).canvas == []


@pytest.mark.parametrize("serializer", ["json", "pickle"])
def test_a_member_is_registered_by_the_statement_that_sends_it(serializer, django_assert_num_queries):
    add.delay(1, 2)
    with django_assert_num_queries(1):
        id = (echo.si().set(serializer=serializer) | echo.si()).delay().id
    assert external.canvas_jobs(id) == [int(enqueued()[-1].id)]


def page_of(client, id):
    return client.get(reverse("admin:pgbus_archived_change", args=[id]))


@pytest.mark.parametrize("join", [lambda a, b: a | b | echo.s(), group, lambda a, b: chord([a, b], echo.s())])
def test_a_failed_canvas_leads_to_the_job_that_failed(admin_client, join):
    id = join(add.si(1, 2), add.si(1, "a")).delay().id
    run_enqueued(raise_failures=False)
    first, failed = Archived.objects.earliest("id").id, DeadLetter.objects.get().id
    top = page_of(admin_client, first).context["pgbus_standing"]
    assert (top.kind, f"/deadletter/{failed}/change/" in top.reason) == ("lost", True)
    assert [job.id for job in search.find(search.JobFilter(text=id)).jobs] == [failed, first]
    assert pgbus("show", id)["id"] == pgbus_job(id).id == pgbus("show", str(first))["failed_member"] == failed
    assert f"job {failed}" in pgbus_job(first).reason


def test_the_page_shows_the_result_and_names_the_arguments(admin_client):
    id = add.delay(40, y=2).id
    run_enqueued()
    page = page_of(admin_client, Archived.objects.get().id).text
    assert "<pre>x = 40\ny = 2</pre>" in page
    assert "<pre>42</pre>" in page
    assert pgbus("show", id)["result"] == 42


def test_a_result_reveals_no_hidden_argument():
    add.apply_async(["a", "b"], task_id="reused")
    add.apply_async(["swordfish", " is wrong"], argsrepr="(...)", task_id="reused")
    (add.s("sword", "fish") | echo.s().set(argsrepr="(...)")).delay()
    run_enqueued()
    views = [read_job(job.id) for job in Archived.objects.order_by("id")]
    assert [bool(view.result) for view in views[:3]] == [False, True, True]
    assert "swordfish" not in str([view.result for view in views])


@pytest.mark.parametrize("backend", ["absent", "down", "expired"])
def test_a_missing_result_is_explained(admin_client, monkeypatch, backend):
    id = add.delay(40, 2).id
    run_enqueued()
    monkeypatch.setattr(results, "_outages", {})
    if backend == "absent":
        monkeypatch.setattr(type(add.app), "backend", DisabledBackend(add.app))
    elif backend == "down":
        connection.cursor().execute(f"ALTER TABLE {TaskResult._meta.db_table} RENAME TO gone")
    else:
        TaskResult.objects.all().delete()
    page = page_of(admin_client, Archived.objects.get().id)
    assert (page.status_code, "<pre>null</pre>" in page.text) == (200, False)
    assert (note := pgbus("show", id)["result_note"])
    assert ("unavailable" in note) == (backend == "down")
    assert pgbus_job(id).result is None


@pytest.mark.parametrize("operand", [2, "a"])
def test_a_replaced_job_has_no_result_of_its_own(monkeypatch, operand):
    monkeypatch.setitem(vars(echo), "run", lambda: echo.replace(add.si(1, operand) | add.s(3)))
    echo.delay()
    run_enqueued(raise_failures=False)
    view = read_job(Archived.objects.earliest("id").id)
    assert (view.result, bool(view.result_note), bool(view.failed_member)) == (None, True, operand == "a")
