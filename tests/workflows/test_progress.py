"""A finished step restarts the attempt count, and a workflow that has stored a step is not dropped in passing."""

from __future__ import annotations

import contextlib
from unittest import mock

import pytest
from django.urls import reverse

from django_pgbus import concurrency, ensures_uniqueness, limits_concurrency, task, workflows
from django_pgbus.limits.acquiring import acquire
from django_pgbus.models import Message
from django_pgbus.runtime.execution import killed
from django_pgbus.storage.jobs import operations, recover
from django_pgbus.storage.jobs.outcomes import HeldMessage
from django_pgbus.testing import run_enqueued
from tests.support.queueing import claim, claim_one
from tests.support.sessions import execute
from tests.workflows.scripted import outcome_of, run_to_end, running, scripted
from tests.workflows.waiting import let_time_pass, sleeper

pytestmark = pytest.mark.django_db


def state(id):
    return operations.find(int(id)).state


@pytest.mark.parametrize("atomic", [False, True])
def test_each_step_gets_all_attempts(atomic):
    calls = [mock.Mock(side_effect=[OSError, OSError, n]) for n in range(3)]

    result = run_to_end(lambda: [workflows.step(f"s{n}", call, atomic=atomic) for n, call in enumerate(calls)])

    assert result.return_value == [0, 1, 2]


@pytest.mark.django_db(transaction=True)
def test_a_committed_atomic_step_restarts_the_count_on_the_last_attempt():
    with running(lambda: (workflows.step("a", int, atomic=True), 1 / 0)):
        scripted.enqueue()
        Message.objects.update(attempts=2)
        outcome = outcome_of(claim_one())

    assert (outcome.reason, outcome.delivery.attempts) == ("retry", 1)


def test_replayed_steps_errors_and_waits_do_not_restart_the_count():
    broken = mock.Mock(side_effect=OSError)

    def workflow():
        workflows.step("a", int)
        with contextlib.suppress(KeyError):
            workflows.step("b", mock.Mock(side_effect=KeyError))
        workflows.sleep("nap", 60)
        workflows.step("c", broken)

    assert (run_to_end(workflow).status, broken.call_count) == ("FAILED", 3)


def expire(run):
    execute("UPDATE pgbus_messages SET started = true, leased_until = now() - interval '1 hour'")
    recover.requeue_expired([run.id], 0)


LOSSES = {
    "killed": lambda run: recover.reap([HeldMessage(id=run.id, delivery=run.delivery, started=True)]),
    "lease expired": expire,
    "hard timeout": lambda run: killed.fail_timed_out(run.id, run.delivery, max_attempts=3, ran_for=1, worker="w"),
}


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize(("has_step", "attempts"), [(True, 1), (False, 3)])
def test_a_run_without_an_outcome_keeps_its_progress(loss, has_step, attempts):
    with running(lambda: has_step and workflows.step("a", int)):
        scripted.enqueue()
        Message.objects.update(attempts=2)
        outcome_of(run := claim_one())

    LOSSES[loss](run)

    found = operations.find(run.id)
    assert (found.attempts, found.state == "dead") == (attempts, loss == "hard timeout" and not has_step)


@ensures_uniqueness(key=lambda: "account", strategy="while_executing", on_conflict="discard")
@task
def transfer():
    workflows.step("withdraw", int)
    workflows.sleep("clearing", 60)


@limits_concurrency(to=1, key=lambda: "gateway")
@task
def order():
    workflows.step("charge", int)
    workflows.sleep("cool-off", 60)


def test_a_started_workflow_waits_for_its_key_while_a_new_duplicate_is_dropped():
    first = sleeper(transfer)
    transfer.enqueue()
    (holder,) = acquire([claim_one()]).taken
    duplicate = transfer.enqueue()
    let_time_pass(first)

    picked = acquire(claim())

    assert ([one.id for one in picked.parked], [one.id for one in picked.dropped]) == ([first], [int(duplicate.id)])
    assert (state(first), state(duplicate.id)) == ("parked", "discarded")
    operations.requeue_running([holder.id])
    run_enqueued()
    assert state(first) == "succeeded"


@pytest.fixture
def parked_orders(transactional_db):
    """Return the ids of a sleeping workflow, a woken one that waits for the slot, and a job that has not started."""
    asleep, woken = sleeper(order), sleeper(order)
    order.enqueue()
    operations.run_now([woken])
    return asleep, woken, order.enqueue().id


def test_discard_parked_keeps_started_workflows(parked_orders):
    count = concurrency.discard_parked("gateway")

    assert (count, count.workflows_left) == (1, 2)
    assert [state(id) for id in parked_orders] == ["parked", "parked", "discarded"]


def test_the_admin_counts_only_the_jobs_that_it_discards(parked_orders, admin_client):
    url = reverse("admin:pgbus_semaphore_discard_parked", query={"key": "gateway"})
    page = admin_client.get(url)
    assert ("1 parked job" in page.text, "2 workflows" in page.text) == (True, True)

    done = admin_client.post(url, {"post": "yes", "up_to": parked_orders[-1]}, follow=True)

    assert [(str(one)[0], one.level_tag) for one in done.context["messages"]] == [("1", "success"), ("2", "warning")]
