"""Tracing an event by the id that its publisher gave, and a duplicate to the job that runs instead."""

from __future__ import annotations

import pytest
from django.urls import reverse

from django_pgbus import publish, publish_many
from django_pgbus.events.running import decode_event
from django_pgbus.events.text_ids import id_from_text
from django_pgbus.models import Message
from django_pgbus.observability.mcp.tools.events import pgbus_event
from django_pgbus.observability.mcp.tools.jobs import pgbus_job, pgbus_jobs
from django_pgbus.operations.reporting import scan, search
from django_pgbus.operations.reporting.search import JobFilter
from django_pgbus.storage.jobs import end, operations, recover
from django_pgbus.storage.jobs.outcomes import Cancelled
from django_pgbus.tasks.masking import MASK
from tests.support import rows
from tests.support.factories import ArchivedFactory, MessageFactory, SubscriptionFactory
from tests.support.queueing import claim_one, put
from tests.support.terminal import document

pytestmark = pytest.mark.django_db

ID = "stripe:evt_1NQx7"
TOPIC = "secrets.paid"


@pytest.fixture
def subscribed():
    SubscriptionFactory(pattern=TOPIC, handler="tests.observability.mcp.carrying.heard")


def url_of(job):
    return reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.id])


def found(text, **filters):
    return [job.id for job in search.find(JobFilter(text=text, **filters)).jobs]


def discarded(note):
    return ArchivedFactory(outcome="discarded", note=note, attempts=0, result=None)


@pytest.mark.usefixtures("subscribed")
def test_every_tool_shows_and_finds_the_publishers_id(admin_client, settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": True}
    publish_many([(TOPIC, 1), (TOPIC, {"external_id": "other"})], event_ids=[ID, str(id_from_text("other"))])
    job, other = Message.objects.order_by("id")
    assert decode_event(job.payload) == (1, {})
    assert document("show", job.id)["external_id"] == pgbus_job(job.id).external_id == pgbus_event(ID).external_id == ID
    assert pgbus_job(other.id).external_id is None
    assert ID in admin_client.get(url_of(job)).text
    assert ID in admin_client.get(reverse("admin:pgbus_subscription_changelist"), {"q": job.event_id}).text
    assert url_of(job) in admin_client.get(reverse("admin:pgbus_message_changelist"), {"q": ID}).text
    assert [one["id"] for one in document("jobs", "--search", ID)["jobs"]] == [job.id]
    assert [one.id for one in pgbus_jobs(search=ID).jobs] == found("evt_1NQ") == [job.id]


@pytest.mark.usefixtures("subscribed")
@pytest.mark.parametrize(
    ("given", "shown"),
    [("x" * 200, "x" * 200), ("x" * 201, "x" * 200 + "..."), ('é"\x00\ud800', 'é"\\x00\\ud800')],
    ids=["longest", "cut", "unstorable"],
)
def test_any_string_can_be_shown(given, shown):
    publish(TOPIC, event_id=given)
    assert document("show", Message.objects.get().id)["external_id"] == shown


@pytest.mark.usefixtures("subscribed")
def test_a_secret_in_the_id_is_masked():
    publish(TOPIC, {"token": "tok_live_31337"}, event_id="paid:tok_live_31337")
    job = Message.objects.get()
    assert pgbus_job(job.id).external_id == pgbus_event(str(job.event_id)).external_id == f"paid:{MASK}"
    assert found("tok_live") == []


def test_an_event_that_has_only_the_hash_is_found_beyond_the_scan(monkeypatch):
    monkeypatch.setattr(scan, "FIRST_STEP_ROWS", 2)
    job = MessageFactory(**rows.event(event_id=id_from_text(ID)))
    MessageFactory.create_batch(3, **rows.event())
    mention = MessageFactory(**rows.event({"about": ID}))
    expected = [mention.id, job.id]
    assert [one.id for one in search.find(JobFilter(text=ID), steps=1).jobs] == expected
    assert list(search.matching_ids(JobFilter(text=ID))) == [expected]
    assert found(ID) == expected
    assert found(ID, queue="other") == []


@pytest.mark.parametrize("note", ["Replaced by job {}.", "Job {} held its key."])
def test_a_duplicate_leads_to_the_job_that_ran(admin_client, note):
    ran = ArchivedFactory()
    successor = discarded(f"Replaced by job {ran.id}.")
    job = discarded(note.format(successor.id))
    assert f'href="{url_of(ran)}"' in admin_client.get(url_of(job)).text
    assert document("show", job.id)["replaced_by"] == pgbus_job(job.id).replaced_by == ran.id
    assert pgbus_job(ran.id).replaced_by is None


@pytest.mark.parametrize("has_run", [False, True])
@pytest.mark.parametrize("is_requeued", [False, True])
def test_a_claimed_job_that_is_cancelled_has_a_start_only_if_it_ran(has_run, is_requeued):
    put()
    job = claim_one()
    job.started = has_run
    Message.objects.update(discard_requested=True)
    if is_requeued:
        recover.requeue_held([job])
    else:
        end.archive_cancelled([Cancelled(delivery=job, ran_for=float(has_run))], now=0.0)
    found = operations.find(job.id)
    assert found.state == "discarded"
    assert (found.started_at is not None) is has_run
