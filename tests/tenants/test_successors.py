"""A new tenant with the name of a deleted one loses no work to it."""

from datetime import timedelta

import pytest

from django_pgbus import Batch, Debounce, JobNotUnique, Unique, enqueue_many, models, publish, task, workflows
from django_pgbus.events import processed_events
from django_pgbus.storage.jobs import claim
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from tests.events import sample_handlers
from tests.support import queueing
from tests.support.tenants import replace_tenant, tenant

LATER = timedelta(days=30)


@task(unique=Unique(key=lambda user: f"user-{user}"))
def remind(user): ...


@task(unique=Unique(key="export", strategy="while_executing", on_conflict="discard"))
def export(): ...


@task(unique=Unique(key="index", strategy="while_executing", on_conflict="keep_last"))
def index(): ...


@task(debounce=Debounce(key="digest", wait=60))
def digest(): ...


@task
def receives():
    return workflows.receive("it", key="k")


def hold_with_job():
    remind.using(run_after=LATER).enqueue(1)


def hold_with_batch():
    with Batch(key="user-1"):
        receives.using(run_after=LATER).enqueue()


@pytest.mark.parametrize("old", [hold_with_job, hold_with_batch])
@pytest.mark.parametrize("new", [hold_with_job, hold_with_batch, lambda: remind.enqueue(1)])
def test_a_key_is_taken_over_once(old, new):
    with tenant("acme"):
        old()
    replace_tenant("acme")
    with tenant("acme"):
        new()
        with pytest.raises(JobNotUnique):
            new()


def test_a_bulk_enqueue_takes_keys_over_and_still_refuses_duplicates():
    with tenant("acme"):
        enqueue_many(remind, [((1,), {}), ((2,), {})])
    replace_tenant("acme")
    with tenant("acme"):
        remind.enqueue(3)
        results = enqueue_many(remind, [((user,), {}) for user in (1, 1, 2, 3, 4)])
    assert [isinstance(result, JobNotUnique) for result in results] == [False, True, False, True, False]


def test_a_dead_letter_of_the_old_tenant_does_not_take_the_new_ones_key():
    with tenant("acme"):
        old = remind.enqueue(1)
    replace_tenant("acme")
    run_enqueued(raise_failures=False)
    with tenant("acme"):
        new = remind.enqueue(1)
    lifecycle.redrive([int(old.id)])
    assert models.UniquenessKey.objects.get().message_id == int(new.id)


def test_the_end_of_the_old_job_leaves_the_key_with_the_new_one():
    with tenant("acme"):
        old = remind.enqueue(1)
    replace_tenant("acme")
    with tenant("acme"):
        hold_with_job()
    run_enqueued(raise_failures=False)
    assert models.DeadLetter.objects.get().id == int(old.id)
    with tenant("acme"), pytest.raises(JobNotUnique):
        remind.enqueue(1)


@pytest.mark.parametrize(("is_replaced", "state"), [(True, "parked"), (False, "discarded")])
def test_a_job_is_no_duplicate_of_the_old_tenants_running_job(is_replaced, state):
    with tenant("acme"):
        export.enqueue()
    claim.pick_up([queueing.claim_one()])
    if is_replaced:
        replace_tenant("acme")
    with tenant("acme"):
        new = export.enqueue()
    claim.pick_up([queueing.claim_one()])
    assert queueing.state(int(new.id)) == state


@pytest.mark.parametrize("merged", [index, digest])
def test_a_call_that_replaces_an_old_one_runs(merged):
    with tenant("acme"):
        merged.enqueue()
    replace_tenant("acme")
    with tenant("acme"):
        new = merged.enqueue()
        run_enqueued(raise_failures=False, include_delayed=True)
        new.refresh()
    assert new.status == "SUCCESSFUL"


def published():
    with tenant("acme"):
        publish("eventful.once", event_id="order-1-paid")


def is_handled():
    taken = sample_handlers.pick_up(sample_handlers.claim_event()).taken
    return bool(taken and queueing.complete(*taken))


@pytest.fixture
def handler():
    sample_handlers.declare()
    yield
    processed_events.completed.clear()


@pytest.mark.parametrize("is_cached", [False, True])
def test_each_tenant_handles_an_event_once(handler, is_cached):
    published()
    [delivery] = sample_handlers.pick_up(sample_handlers.claim_event()).taken
    queueing.complete(delivery)
    processed_events.completed.add([delivery] * is_cached)
    replace_tenant("acme")
    published()
    assert is_handled()
    published()
    assert not is_handled()


def test_an_old_job_does_not_take_the_new_tenants_claim(handler):
    published()
    old = sample_handlers.claim_event()
    replace_tenant("acme")
    published()
    assert is_handled()
    assert not sample_handlers.pick_up(old).taken
    published()
    assert not is_handled()


def test_a_claim_without_an_id_goes_by_the_name(handler):
    published()
    assert is_handled()
    models.ProcessedEvent.objects.update(tenant_id=None)
    replace_tenant("acme")
    published()
    assert not is_handled()


def test_an_unread_message_does_not_reach_the_new_tenant(django_capture_on_commit_callbacks):
    with tenant("acme"):
        workflows.send("k", "old")
    replace_tenant("acme")
    with tenant("acme"):
        result = receives.enqueue()
        run_enqueued()
        with django_capture_on_commit_callbacks(execute=True):
            workflows.send("k", "new")
        run_enqueued()
        result.refresh()
    assert result.return_value == "new"
