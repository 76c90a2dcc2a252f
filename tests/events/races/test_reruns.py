"""An operator makes one handler handle an event again. Duplicates stay skipped, and runs of one event never overlap."""

from __future__ import annotations

import uuid

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import Permission
from django.db import transaction
from django.urls import reverse

from django_pgbus import publish, subscribe
from django_pgbus.events import names, processed_events, subscriptions
from django_pgbus.events import sweeps as claim_sweeps
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, BlockedExecution, Message, ProcessedEvent
from django_pgbus.operations.actions.rerun import RERUN
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues import requirements
from django_pgbus.tasks import lifecycle, tenant_keys
from django_pgbus.testing import deliver_published
from tests.events.sample_handlers import (
    EVENTS,
    ONCE,
    claim_of,
    declare,
    expire_event_claim,
    pick_up,
    picked_up,
    publish_once,
)
from tests.support.queueing import COMMITTED, claim, complete, dead_letter, expire_leases, fail
from tests.support.sessions import execute, sessions
from tests.support.terminal import document, pgbus

pytestmark = [COMMITTED, pytest.mark.races]

seen = []


@subscribe("reruns.paid", idempotent=True, transactional=True)
def book(event):
    seen.append(("book", event.id, event.topic, event.payload, event.published_at))


@subscribe("reruns.paid")
def thank(event):
    seen.append(("thank", event.id, event.topic, event.payload, event.published_at))


old_book = book


@pytest.fixture(autouse=True)
def nothing_is_remembered():
    seen.clear()
    yield
    processed_events.completed.clear()


@pytest.fixture
def done():
    """Return a run that has completed its event. This process has cached the claim."""
    complete(run := picked_up())
    assert run in processed_events.completed
    return run


def claim_events():
    """Claim as a worker that supports every feature."""
    return claim(levels=[EVENTS], worker=requirements.UNREGISTERED_WORKER)


def claim_event():
    [delivery] = claim_events()
    return delivery


def started_rerun(job):
    document("rerun", job.id)
    run = claim_event()
    assert pick_up(run).taken == [run]
    return run


def skips_a_duplicate(event):
    processed_events.completed.clear()
    publish_once(event)
    duplicate = claim_event()
    return pick_up(duplicate).skipped == [duplicate]


def delivered():
    subscriptions.declare(handlers[f"{__name__}.{name}"] for name in ("book", "thank"))
    publish("reruns.paid", {"invoice": uuid.uuid4()})
    deliver_published()


@pytest.mark.parametrize("name", ["book", "thank"])
def test_only_that_handler_gets_the_same_event_again(name):
    delivered()
    first = next(call for call in seen if call[0] == name)
    id = Archived.objects.get(task=f"{__name__}.{name}").id
    for _ in range(2):  # The second round repeats the rerun.
        seen.clear()
        id = document("rerun", id)["id"]
        deliver_published()
        assert seen == [first]
    assert [one.handler for one in ProcessedEvent.objects.all()] == [f"{__name__}.book"]


def cancel(run):
    fail(run)
    operations.cancel([run.id])


@pytest.mark.parametrize("is_purged", [False, True], ids=["kept", "purged"])
@pytest.mark.parametrize("ending", [complete, fail, dead_letter, cancel])
def test_duplicates_are_skipped_during_and_after_a_rerun(done, ending, is_purged):
    if is_purged:
        ProcessedEvent.objects.all().delete()
    run = started_rerun(done)
    assert skips_a_duplicate(done.event)
    ending(run)
    assert skips_a_duplicate(done.event)
    assert ProcessedEvent.objects.count() == 1


def test_a_rerun_that_is_a_dead_letter_can_be_retried(done):
    dead_letter(run := started_rerun(done))
    lifecycle.redrive([run.id])
    assert len(pick_up(claim_event()).taken) == 1


@pytest.mark.parametrize("topic", ["eventful.once", "eventful.plain"])
def test_two_reruns_take_turns(topic):
    declare()
    publish(topic)
    pick_up(original := claim_event())
    complete(original)
    for _ in range(2):
        document("rerun", original.id)
    picked = pick_up(*claim_events())
    [first], [second] = picked.taken, picked.waiting
    fail(first)
    operations.run_now([second.id])
    pick_up(second := claim_event())
    operations.run_now([first.id])
    assert len(pick_up(claim_event()).waiting) == 1
    complete(second)
    operations.run_now([first.id])
    assert len(pick_up(claim_event()).taken) == 1


def test_a_rerun_that_lost_its_claim_cannot_succeed(done):
    silent = started_rerun(done)
    expire_leases(silent.id)
    expire_event_claim(done.event)
    started_rerun(done)
    complete(silent)
    assert not Archived.objects.filter(id=silent.id).exists()


def test_a_rerun_is_refused_beside_a_duplicate_that_runs_after_a_purge(done):
    ProcessedEvent.objects.all().delete()
    processed_events.completed.clear()
    duplicate = picked_up(done.event)
    assert pgbus("rerun", done.id).code == 1
    assert Message.objects.count() == 1
    complete(duplicate)
    started_rerun(done)


def test_an_abandoned_claim_does_not_refuse_a_rerun(done):
    execute("UPDATE pgbus_processed_events SET completed_at = NULL, message_id = 0")
    started_rerun(done)
    assert claim_of(done.event).completed_at is not None


def test_a_purge_spares_the_claim_of_an_uncommitted_rerun(done):
    execute("UPDATE pgbus_processed_events SET completed_at = completed_at - interval '1 year'")
    with sessions() as sweeper, transaction.atomic():
        document("rerun", done.id)
        assert sweeper.do(claim_sweeps.purge_claims) == 0
    assert claim_of(done.event) is not None


def test_a_tenants_rerun_restores_and_takes_that_tenants_claims(monkeypatch):
    monkeypatch.setattr(tenant_keys, "owner", lambda tenant: "acme")
    complete(done := picked_up())
    ProcessedEvent.objects.all().delete()
    started_rerun(done)
    assert [one.handler.endswith("@acme") for one in ProcessedEvent.objects.all()] == [True, True]
    assert skips_a_duplicate(done.event)


def test_the_job_of_a_renamed_handler_runs_again():
    delivered()
    job = Archived.objects.get(task=f"{__name__}.book")
    Archived.objects.filter(id=job.id).update(task=f"{__name__}.old_book")
    seen.clear()
    document("rerun", job.id)
    deliver_published()
    assert [call[0] for call in seen] == ["book"]


def test_a_rerun_restores_the_claim_under_the_handlers_first_name(done, monkeypatch):
    monkeypatch.setattr(names, "first_names", lambda view: {ONCE: "first"})
    ProcessedEvent.objects.all().delete()
    document("rerun", done.id)
    assert ProcessedEvent.objects.get().handler == "first"


def test_an_event_that_was_never_completed_is_handled_once():
    cancel(cancelled := picked_up())
    for _ in range(2):
        document("rerun", cancelled.id)
    picked = pick_up(*claim_events())
    assert (len(picked.taken), len(picked.skipped)) == (1, 1)


def test_a_worker_that_would_skip_a_rerun_parks_it(done):
    document("rerun", done.id)
    assert claim(levels=[EVENTS]) == []
    assert BlockedExecution.objects.get().event_id == done.event


@pytest.mark.django_db(transaction=True)
def test_the_admin_needs_the_permission_asks_first_and_logs(done, client, django_user_model):
    user = django_user_model.objects.create(username="operator", is_staff=True)
    user.user_permissions.add(Permission.objects.get(codename="view_archived"))
    client.force_login(user)
    url = reverse("admin:pgbus_archived_rerun", args=[done.id])
    assert client.post(url, {"post": "yes"}).status_code == 403
    user.user_permissions.add(Permission.objects.get(codename="rerun_job"))
    assert url in client.get(reverse("admin:pgbus_archived_change", args=[done.id])).text
    warning = str(client.get(url).context["warning"])
    assert not Message.objects.exists()
    client.post(url, {"post": "yes"})
    assert (Message.objects.get().event_id, LogEntry.objects.get().object_id) == (done.event, str(done.id))
    assert warning in pgbus("rerun", done.id).out


@pytest.mark.django_db(transaction=True)
def test_an_event_that_is_completed_after_the_confirmation_is_not_repeated(admin_client):
    cancel(cancelled := picked_up())
    shown = RERUN.ask(RERUN.find_or_refuse({"job": cancelled.id}))
    complete(picked_up(cancelled.event))
    assert RERUN.ask(RERUN.find_or_refuse({"job": cancelled.id})).warning != shown.warning
    admin_client.post(reverse("admin:pgbus_archived_rerun", args=[cancelled.id]), {"post": "yes", **dict(shown.hidden)})
    assert len(pick_up(claim_event()).skipped) == 1
