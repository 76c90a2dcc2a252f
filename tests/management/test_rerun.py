"""Run again, on the command line and in the admin."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from datetime import timedelta
from uuid import UUID

import pytest
from django.contrib.admin.models import LogEntry
from django.urls import reverse

from django_pgbus import Batch, Debounce, Limit, ensures_uniqueness, task, workflows
from django_pgbus.compat import task_enqueued
from django_pgbus.middleware import Middleware
from django_pgbus.models import Archived, Message
from django_pgbus.storage.formats.document import JobOptions, options_in
from django_pgbus.storage.jobs import operations
from django_pgbus.testing import enqueued, run_enqueued
from tests.support import rows
from tests.support.factories import ArchivedFactory, DeadLetterFactory, DelayedFactory
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db

SECRET = "tok-4111111111"
tenant = ContextVar("tenant", default=None)
calls = []


class Tenants(Middleware):
    def capture(self):
        return tenant.get()

    @contextmanager
    def wrap(self, context, job):
        token = tenant.set(context)
        yield
        tenant.reset(token)


@task(sensitive=("token",))
def plain(value=None, token=""):
    calls.append((value, token))


@ensures_uniqueness(key=lambda token: f"{tenant.get()}-{token}")
@task(sensitive=("token",))
def unique(token):
    calls.append(tenant.get())


@task(limit=Limit(to=1))
def limited(value):
    calls.append(value)


@task(limit=Limit(to=1, ordered=True))
def ordered(value):
    calls.append(value)


@task(debounce=Debounce(wait=60, key=lambda value: "all"))
def debounced(value):
    calls.append(value)


@task
def workflow(restarts):
    workflows.step("only", lambda: calls.append("step"))
    if restarts:
        workflows.restart(restarts - 1)


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


def finished(result):
    run_enqueued(include_delayed=True)
    calls.clear()
    return int(result.id)


def test_the_new_job_has_the_arguments_and_options_but_no_batch_or_deadline():
    with Batch():
        first = plain.using(priority=7, max_attempts=2, expires=60).enqueue(UUID(int=1), token=SECRET)
    id, announced = finished(first), []

    def receive(task_result, **kwargs):
        announced.append(int(task_result.id))

    task_enqueued.connect(receive)
    try:
        new = Message.objects.get(id=document("rerun", id)["id"])
    finally:
        task_enqueued.disconnect(receive)
    assert (new.priority, new.batch_id, new.constraints, announced) == (7, None, None, [new.id])
    assert options_in(new.payload) == JobOptions(max_attempts=2)
    assert SECRET not in pgbus("show", new.id).out
    run_enqueued()
    assert calls == [(UUID(int=1), SECRET)]
    assert {job.id for job in Archived.objects.all()} == {id, new.id}


def test_a_cancelled_job_runs_at_once():
    operations.cancel([id := int(plain.using(run_after=timedelta(days=1)).enqueue(1).id)])
    document("rerun", id)
    run_enqueued()
    assert calls == [(1, "")]


def test_the_new_job_has_the_first_callers_tenant_and_key(settings):
    settings.PGBUS = {"MIDDLEWARE": [f"{__name__}.Tenants"]}
    with Tenants().wrap("acme", None):
        id = finished(unique.enqueue(SECRET))
        holder = unique.enqueue(SECRET)
    refused = pgbus("rerun", id)
    assert (refused.code, SECRET in refused.err, len(enqueued())) == (1, False, 1)
    finished(holder)
    assert [pgbus("rerun", id).code for _ in range(2)] == [0, 1]
    run_enqueued()
    assert calls == ["acme"]


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("limited_task", [limited, ordered], ids=["limited", "ordered"])
def test_the_new_job_waits_for_its_slot(limited_task):
    id = finished(limited_task.enqueue("old"))
    limited_task.enqueue("new")
    assert operations.find(document("rerun", id)["id"]).state == "parked"
    run_enqueued()
    assert calls == ["new", "old"]


def test_old_arguments_do_not_replace_a_debounced_call():
    id = finished(debounced.enqueue("old"))
    debounced.enqueue("new")
    document("rerun", id)
    run_enqueued(include_delayed=True)
    assert calls == ["old", "new"]


def test_a_workflow_repeats_its_steps():
    document("rerun", finished(workflow.enqueue(0)))
    run_enqueued()
    assert calls == ["step"]


REFUSED = {
    "unknown": lambda: 10**12,
    "unfinished": lambda: DelayedFactory().id,
    "dead": lambda: DeadLetterFactory().id,
    "removed handler": lambda: ArchivedFactory(**rows.event(task="gone.handler")).id,
    "removed": lambda: ArchivedFactory(task="gone.task").id,
    "signature": lambda: ArchivedFactory(payload=rows.payload(1, 2, 3)).id,
    "malformed": lambda: ArchivedFactory(payload="[]").id,
    "restarted": lambda: finished(workflow.enqueue(1)),
    "link": lambda: (workflows.chain((plain, [1]), plain).enqueue().job_ids[0], run_enqueued())[0],
}


@pytest.mark.parametrize("kind", REFUSED)
def test_a_job_that_cannot_run_on_its_own_is_refused(kind):
    assert pgbus("rerun", REFUSED[kind]()).code == 1
    assert not Message.objects.exists()


@pytest.mark.parametrize("kind", REFUSED)
def test_a_refused_job_has_no_button(kind, admin_client):
    id = REFUSED[kind]()
    page = admin_client.get(reverse("admin:pgbus_archived_change", args=[id]), follow=True)
    assert reverse("admin:pgbus_archived_rerun", args=[id]) not in page.text


def test_the_admin_asks_first_and_leads_to_the_new_job(admin_client):
    id = finished(plain.enqueue(1, SECRET))
    url = reverse("admin:pgbus_archived_rerun", args=[id])
    assert url in admin_client.get(reverse("admin:pgbus_archived_change", args=[id])).text
    assert SECRET not in admin_client.get(url).text
    assert not Message.objects.exists()
    response = admin_client.post(url, {"post": "yes"})
    assert response.url == reverse("admin:pgbus_message_change", args=[Message.objects.get().id])
    assert LogEntry.objects.get().object_id == str(id)
