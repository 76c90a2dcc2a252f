"""Workflows as operators see them: in the admin, on the command line, in the MCP tools, the metrics and the doctor."""

from __future__ import annotations

import json
from dataclasses import asdict
from datetime import timedelta

import pytest
from django.db import connection
from django.db.models import F
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus import cancel, task, workflows
from django_pgbus.compat import InvalidTask
from django_pgbus.models import DeadLetter, Delayed
from django_pgbus.operations.reporting.job import steps as masked_steps
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows import doctor, stats
from django_pgbus.workflows.models import StoredStep, WorkflowMessage
from tests.admin.hostile import EVIL
from tests.admin.workflow_jobs import (
    CARD,
    SESSION,
    declined,
    echoes,
    fulfil,
    gathers,
    label,
    looks_up,
    naps,
    naps_with_a_limit,
    races,
)
from tests.observability.reading import Scraped
from tests.support.factories import DelayedFactory
from tests.support.markup import ESCAPED, harmless
from tests.support.queueing import make_due
from tests.support.rows import now
from tests.support.terminal import document, pgbus
from tests.workflows.scripted import running, scripted

pytestmark = pytest.mark.django_db
CODE = "code-918273"


def started(workflow, *args, **kwargs):
    id = int(workflow.enqueue(*args, **kwargs).id)
    run_due()
    return id


def run_due():
    run_enqueued(raise_failures=False)


def page(client, id, **query):
    url = client.get(reverse("admin:pgbus_message_change", args=[id]), follow=True).request["PATH_INFO"]
    return client.get(url, query)


@pytest.fixture
def mcp(settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": True}
    return pytest.importorskip("django_pgbus.observability.mcp.tools.jobs")


@pytest.fixture
def views(admin_client, mcp):
    """Return a function that returns a job as the admin, both formats of `show` and the MCP tool print it."""
    return lambda id, step=1: [
        page(admin_client, id, step=step).content.decode(),
        pgbus("show", id, "--step", step).out,
        json.dumps(document("show", id, "--step", step)),
        str(asdict(mcp.pgbus_job(id, include_payload=True, step=step))),
    ]


def test_every_view_says_what_a_workflow_waits_for(admin_client, mcp):
    expected = {
        started(naps): "sleeping",
        started(naps_with_a_limit): "sleeping",
        started(fulfil, 1, CARD): "waiting for a message",
        started(gathers): "waiting for children",
        DelayedFactory(reason="snoozed", due_at=now() + timedelta(hours=1)).id: "snoozed",
    }
    rows = admin_client.get(reverse("admin:pgbus_message_changelist")).context["rows"]
    for found in (
        {int(row["id"]): str(row["standing"].state) for row in rows},
        {id: str(page(admin_client, id).context["pgbus_standing"].state) for id in expected},
        {job["id"]: job["status"] for job in document("jobs")["jobs"]},
        {id: document("show", id)["status"] for id in expected},
        {job.id: job.standing for job in mcp.pgbus_jobs().jobs},
    ):
        assert {id: found[id] for id in expected} == expected
    assert Scraped().of("pgbus_workflows_waiting") == {("sleep",): 2, ("receive",): 1, ("gather",): 1}


@pytest.mark.parametrize("workflow", [gathers, scripted])
def test_a_wait_without_a_timeout_has_no_due_time(mcp, workflow):
    from django_pgbus.observability.mcp.tools.why import pgbus_why

    with running(lambda: workflows.receive("paid", key="k")):
        id = started(workflow)
    why = pgbus_why(id)
    assert [job["due_at"] for job in document("jobs")["jobs"] if job["id"] == id] == [None]
    assert [job.due_at for job in mcp.pgbus_jobs().jobs if job.id == id] == [None]
    assert (document("show", id)["due_at"], mcp.pgbus_job(id).due_at, why.due_at, why.due_in_seconds) == (None,) * 4


@pytest.mark.parametrize("end", [cancel, lambda id: Delayed.objects.update(delivery=F("delivery") + 1)])
def test_a_stale_wait_is_ignored(end):
    id = started(naps)
    end(id)
    assert document("show", id)["waiting_in"] is None
    assert stats.waiting_kinds([id]) == {}
    assert Scraped().value("pgbus_workflows_waiting", "sleep") == 0


def test_steps_are_listed_in_order_with_values_and_the_wait():
    shown = document("show", started(fulfil, 1, CARD))
    assert [(step["name"], step["state"]) for step in shown["steps"]] == [
        *((name, "done") for name in ("login", f"charge {MASK}", "reserve", "invoice")),
        ("paid", "waiting"),
    ]
    assert shown["steps"][1]["value"] == {"card": MASK, "session": MASK, "amount": "19.99"}
    assert (shown["waiting_in"]["key"], shown["waiting_in"]["number"]) == (f"order-1/{MASK}", 5)
    assert shown["waiting_in"]["due_at"] is not None


def test_secrets_are_masked_in_names_keys_values_messages_and_the_result(views):
    workflows.send(f"order-1/{CARD}", {"note": "paid-in-full", "card": CARD})
    workflows.send("code-1", CODE)
    id = started(fulfil, 1, CARD)
    for text in views(id):
        assert "paid-in-full" in text
        assert f"shipped in {MASK}" in text
        assert "end-of-invoice" not in text, "a large value is read only on request"
        assert not any(secret in text for secret in (CARD, SESSION, CODE))
    for text in views(id, step=4):
        assert f"{MASK} {MASK} end-of-invoice" in text


def test_secrets_are_masked_in_the_stored_error_of_a_step(views):
    for text in views(started(declined, CARD)):
        assert f"no funds on {MASK}" in text
        assert not any(secret in text for secret in (CARD, SESSION))


def test_a_dead_letter_shows_its_steps_and_stores_no_sensitive_value_in_its_error(views):
    id = started(fulfil, 1, CARD, fail=True)
    assert f"Refused {MASK}." in DeadLetter.objects.get().errors[0]["traceback"]
    assert all("parcel-1" in text and SESSION not in text for text in views(id))


@pytest.mark.parametrize("cause", ["missing task", "large secrets"])
def test_everything_is_hidden_if_the_secrets_are_unknown(views, monkeypatch, cause):
    id = started(fulfil, 1, CARD)
    if cause == "missing task":
        Delayed.objects.update(task="gone.fulfil")
    else:
        monkeypatch.setattr(masked_steps, "MAX_SECRET_BYTES", 4)
    for text in views(id):
        assert not any(part in text for part in (CARD, SESSION, "parcel-1", "order-1"))


def test_step_values_are_hidden_if_the_next_link_of_a_chain_takes_a_sensitive_argument():
    id = started(workflows.chain(looks_up, label))
    assert [step["value"] for step in document("show", id)["steps"]] == [MASK]


def test_mcp_redacts_values_and_keys_by_default(mcp):
    job = mcp.pgbus_job(started(fulfil, 1, CARD))
    assert [step.value for step in job.steps] == [*["[redacted]"] * 4, None]
    assert (job.waiting_in.name, job.waiting_in.key) == ("paid", "[redacted]")


def test_a_parent_and_its_children_link_to_each_other(admin_client, views):
    parent = started(gathers)
    child = Delayed.objects.exclude(pk=parent).get()
    assert document("show", parent)["waiting_in"]["children"] == {
        "batch": child.batch_id,
        "total": 2,
        "ended": 1,
        "failed": 0,
    }
    assert reverse("admin:pgbus_batch_change", args=[child.batch_id]) in page(admin_client, parent).content.decode()
    assert reverse("admin:pgbus_delayed_change", args=[parent]) in page(admin_client, child.id).content.decode()
    assert document("show", child.id)["parent"] == parent
    make_due(child.id)
    run_due()
    make_due(parent)
    run_due()
    assert document("show", parent)["steps"][0]["state"] == "done"
    assert all(CARD not in text for text in views(parent)), "only the child's task knows that its result is sensitive"


def test_many_steps_are_paged(admin_client):
    id = started(naps)
    common = {"job_id": id, "kind": "step", "state": "done", "atomic": False, "delivery": 1, "started_at": now()}
    StoredStep.objects.bulk_create(StoredStep(name=f"s{n}", number=n, value="1", **common) for n in range(2, 121))

    def numbers(**query):
        shown = page(admin_client, id, **query).context
        assert [step["name"] for step in shown["pgbus_awaited"]] == ["cool-off"]
        return [int(row["anchor"].removeprefix("step-")) for row in shown["pgbus_timeline"]["rows"] if row["anchor"]]

    assert numbers(step=21) == [*range(21, 71)]
    assert numbers(step=101) == [*range(101, 121)]
    for invalid in ("", "0", "121", "x\0", 2**63 - 1):
        assert numbers(step=invalid) == [*range(71, 121)]
    assert pgbus("show", id, "--step", 0).code == 2
    with CaptureQueriesContext(connection) as queries:
        admin_client.get(reverse("admin:pgbus_delayed_change", args=[id]))
    assert len(queries) <= 25


def test_names_keys_and_values_are_escaped(admin_client):
    id = started(echoes, EVIL)
    assert ESCAPED in harmless(admin_client, reverse("admin:pgbus_delayed_change", args=[id]))


def test_a_receive_without_a_timeout_shows_no_due_time(admin_client):
    id = started(echoes, "ping")
    year = str(Delayed.objects.get().due_at.year)
    lists = [
        admin_client.get(reverse(f"admin:pgbus_{model}_changelist"), follow=True) for model in ("message", "delayed")
    ]
    for response in (*lists, page(admin_client, id)):
        assert "no timeout" in response.content.decode()
        assert f", {year} " not in response.content.decode().replace("\xa0", " ")
    assert document("show", id)["due_at"] is None


def test_unread_messages_are_counted_and_the_doctor_warns_before_they_expire(monkeypatch):
    for key in "abc":
        workflows.send(key)
    WorkflowMessage.objects.filter(key="a").update(expires_at=now() - timedelta(minutes=1))
    assert Scraped().value("pgbus_workflow_messages_unread") == 2
    assert [finding.grade for finding in doctor.check()] == ["ok"]
    WorkflowMessage.objects.filter(key="b").update(sent_at=now() - timedelta(days=100))
    assert [finding.grade for finding in doctor.check()] == ["warn"]
    monkeypatch.setattr(stats, "MAX_COUNT", 1)
    assert Scraped().value("pgbus_scrape_lower_bounds", "pgbus_workflow_messages_unread") == 1


@pytest.mark.parametrize("entry", ["step:", "login"])
def test_a_sensitive_step_needs_the_prefix_and_a_name(entry):
    with pytest.raises(InvalidTask):
        task(sensitive=(entry,))(naps.func)


def test_every_concurrent_wait_is_shown(admin_client):
    id = started(races)
    shown = page(admin_client, id)
    assert {step["name"] for step in shown.context["pgbus_awaited"]} == {"paid", "signed", "remind"}
    assert shown.content.decode().count('class="pgbus-awaited"') == 3
    assert {step["name"] for step in document("show", id)["awaited_steps"]} == {"paid", "signed", "remind"}
    assert all(name in pgbus("show", id).out.partition("Queue")[0] for name in ("paid", "signed", "remind"))
