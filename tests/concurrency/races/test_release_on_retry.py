"""With `on_retry="release"`, a failed job gives up its slot until its retry."""

from __future__ import annotations

import pytest

from django_pgbus import Limit, ensures_uniqueness, limits_concurrency, task
from django_pgbus.compat import InvalidTask
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.registry import task_rules
from django_pgbus.tasks.task import changed
from tests.support.constrained import claim_and_pick_up, enqueue, keys, parked, slots
from tests.support.guards import started, without_promotion_check
from tests.support.mutations import fails_if
from tests.support.queueing import COMMITTED, complete, expire_leases, fail, make_due, requeue_expired
from tests.support.sessions import sessions

pytestmark = [COMMITTED, pytest.mark.races]


@ensures_uniqueness(key=lambda order: f"charge-{order}")
@limits_concurrency(to=1, on_retry="release")
@task
def charge(order): ...


@limits_concurrency(to=1, on_retry="release", on_conflict="discard")
@task
def charge_or_drop(order): ...


def test_the_next_job_gets_the_slot_and_the_retry_goes_before_newer_jobs():
    failing = started(charge, 1)
    second = enqueue(charge, 2)
    third = enqueue(charge, 3)
    fail(failing, delay=60)
    assert slots() == {second: 1}
    assert keys()["charge-1"] == failing.id
    make_due(failing.id)
    recover.move_due(["default"])
    [running] = claim_and_pick_up().taken
    assert parked() == [failing.id, third]
    complete(running)
    [retry] = claim_and_pick_up().taken
    assert (retry.id, retry.attempts) == (failing.id, 2)
    assert retry.errors is not None


def test_a_retry_is_not_dropped_for_lack_of_a_slot():
    failing = started(charge_or_drop, 1)
    fail(failing, delay=60)
    running = started(charge_or_drop, 2)
    make_due(failing.id)
    recover.move_due(["default"])
    claim_and_pick_up()
    assert parked() == [failing.id]
    complete(running)
    assert slots() == {failing.id: 1}


@pytest.mark.parametrize(
    ("stored", "deployed", "releases"),
    [
        ({}, {"on_retry": "release"}, True),
        ({"on_retry": "release"}, {}, True),
        ({}, {}, False),
        ({"ordered": True}, {"on_retry": "release"}, False),
    ],
)
def test_a_deployed_release_applies_to_earlier_jobs(monkeypatch, stored, deployed, releases):
    monkeypatch.setitem(task_rules["limit"], charge.module_path, charge.limit)  # to restore it afterwards
    monkeypatch.setitem(globals(), "charge", changed(charge, limit=Limit(to=1, **stored)))
    failing = started(charge, 1, worker=UNREGISTERED_WORKER)
    second = enqueue(charge, 2)
    monkeypatch.setitem(globals(), "charge", changed(charge, limit=Limit(to=1, **deployed)))
    fail(failing, delay=60)
    assert slots() == {second if releases else failing.id: 1}


def test_a_superseded_run_that_fails_does_not_free_the_slot():
    old = started(charge, 1)
    enqueue(charge, 2)
    expire_leases(old.id)
    requeue_expired(old.id)
    assert fail(old, delay=60) == {}
    assert slots() == {old.id: 1}


@fails_if(without_promotion_check)
def test_a_job_that_is_parked_while_the_failure_commits_gets_the_slot():
    failing = started(charge, 1)
    with sessions() as worker:
        worker.open()
        worker.do(fail, failing, delay=60)
        second = enqueue(charge, 2)
        assert parked() == [second]
        worker.commit()
    assert slots() == {second: 1}


@pytest.mark.parametrize("terms", [{"on_retry": "release", "ordered": True}, {"on_retry": "free"}, {"on_retry": False}])
def test_invalid_terms_are_refused(terms):
    with pytest.raises(InvalidTask):
        Limit(to=1, **terms).validate()
