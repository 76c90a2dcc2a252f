"""A job that requires a feature runs only on a worker that supports it."""

import pytest
from django.urls import reverse

from django_pgbus import cancel
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Message
from django_pgbus.operations.reporting import health
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.queues import requirements
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from tests.operations.doctor.support import findings
from tests.storage.jobs import noop
from tests.support.factories import IdleWorkerFactory
from tests.support.markup import listed_ids
from tests.support.queueing import COMMITTED, claim, dead_letter, put, state
from tests.support.requirements import requiring
from tests.support.running import run_burst


@pytest.fixture
def support(monkeypatch):
    """Return a function that sets the features of this process."""

    def set_features(*names):
        monkeypatch.setattr(requirements, "SUPPORTED", frozenset(names))
        constraints.read.cache_clear()

    yield set_features
    constraints.read.cache_clear()


def parked():
    return list(BlockedExecution.objects.order_by("id").values_list("id", "waits_for", "key", "attempts"))


@pytest.mark.django_db
@pytest.mark.parametrize("supported", [None, "", "teleport", "other,warp"], ids=repr)
def test_a_claim_parks_the_job_if_the_worker_lacks_a_feature(supported):
    [id] = requiring("warp", "teleport")
    [plain] = put()
    worker = {} if supported is None else {"worker": IdleWorkerFactory(features=supported).id}

    assert [delivery.id for delivery in claim(**worker)] == [plain]
    assert parked() == [(id, "feature", "default: teleport,warp", 0)]


@pytest.mark.django_db
def test_a_claim_returns_the_job_if_the_worker_has_every_feature():
    [id] = requiring("warp", "teleport")

    assert [delivery.id for delivery in claim(worker=IdleWorkerFactory(features="other,teleport,warp").id)] == [id]


@pytest.mark.django_db
@pytest.mark.parametrize("stored", ["[]", "[1]", '["warp"]', "[[], 2]", "[[null], {}]", '[[{"a": 1}], {}]'])
def test_malformed_requirements_do_not_break_the_claim(stored):
    broken, plain = put(2)
    Message.objects.filter(id=broken).update(constraints=stored)

    assert plain in [delivery.id for delivery in claim()]


@COMMITTED
def test_a_worker_runs_the_jobs_behind_those_that_it_does_not_understand():
    ids = requiring("teleport", count=30)
    plain = noop.enqueue()

    assert run_burst(threads=2) == 0

    assert Archived.objects.get().id == int(plain.id)
    assert parked() == [(id, "feature", "default: teleport", 0) for id in ids]


@COMMITTED
def test_a_newer_worker_takes_the_parked_jobs_that_it_supports(support):
    ids = requiring("teleport", count=30)
    others = [*requiring("teleport", "warp"), *requiring("teleport", queue="paused")]
    claim()
    lifecycle.pause_queue("paused")
    support("teleport")

    assert run_burst(threads=2) == 0

    assert list(Archived.objects.order_by("id").values_list("id", "outcome", "attempts")) == [
        (id, "succeeded", 1) for id in ids
    ]
    assert (
        sorted([*BlockedExecution.objects.values_list("id", flat=True), *Message.objects.values_list("id", flat=True)])
        == others
    )


@COMMITTED
def test_code_that_lacks_the_feature_keeps_the_requirement_when_it_moves_the_job(support):
    # `noop` declares no limit, so promoting or redriving a job that was understood would rewrite its constraints.
    limit = BoundLimit(key="k", name="", to=2, duration=60.0, on_conflict="block")
    [id] = requiring("teleport", rules=(limit,))
    stored = Constraints(requires=frozenset({"teleport"}), rules=(limit,)).text()
    assert Message.objects.get().constraints == stored

    dead_letter(*claim(worker=IdleWorkerFactory(features="teleport").id))
    assert DeadLetter.objects.get().id == id
    lifecycle.redrive([id])

    assert Message.objects.get().constraints == stored


@pytest.mark.django_db
def test_the_test_helper_runs_supported_jobs_and_fails_on_others(support):
    support("teleport")
    requiring("teleport")
    assert [result.status for result in run_enqueued()] == ["SUCCESSFUL"]

    requiring("warp")
    with pytest.raises(ValueError, match="warp"):
        run_enqueued()


@pytest.mark.django_db
def test_a_parked_job_can_be_cancelled():
    [id] = requiring("teleport")
    claim()

    cancel(str(id))

    assert state(id) == "discarded"


@pytest.mark.needs_session("the doctor opens a connection of its own")
@pytest.mark.django_db(transaction=True)
def test_the_doctor_the_health_report_and_the_admin_show_the_waiting_job(admin_client):
    IdleWorkerFactory()
    assert [one.grade for one in findings("features")] == [Grade.OK]
    [id] = requiring("teleport")
    claim()

    assert [one.grade for one in findings("features")] == [Grade.FAIL]
    assert health.health_report().status is health.Status.DEGRADED
    listing = f"{reverse('admin:pgbus_blockedexecution_changelist')}?waits_for=feature"
    assert listing in admin_client.get(reverse("admin:app_list", args=["pgbus"])).content.decode()
    assert listed_ids(admin_client, listing) == [id]

    IdleWorkerFactory(features="teleport")
    assert [one.grade for one in findings("features")] == [Grade.WARN]
