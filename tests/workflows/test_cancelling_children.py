"""Cancelling a workflow cancels the children that it waits for."""

from __future__ import annotations

from unittest import mock

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import cancel
from django_pgbus.models import Archived, Delayed, Message
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import lifecycle
from django_pgbus.workflows import hooks, stats
from django_pgbus.workflows.sweeps import ChildCanceller
from tests.support.factories import BlockedExecutionFactory
from tests.support.queueing import COMMITTED, claim, claim_one, dead_letter, make_due, put
from tests.support.sessions import execute
from tests.support.terminal import pgbus
from tests.workflows.families import adds_a_job, children_of, echo, limited_parent, parent, run, start, state_of, tree

pytestmark = [COMMITTED, pytest.mark.usefixtures("script")]


def ready(id):
    lifecycle.run_now([id])
    return id


def running(id):
    ready(id)
    return claim_one()


def discard_dead_letter(id):
    dead_letter(running(id))
    assert state_of(*children_of(id)) == {"ready"}
    lifecycle.discard_dead([id])


def expire(id):
    execute("UPDATE pgbus_delayed SET enqueued_at = enqueued_at - interval '2 days'")
    make_due(id)
    run("default")


WAYS = {
    "waiting": cancel,
    "ready": lambda id: cancel(ready(id)),
    "running": lambda id: cancel(running(id).id),
    "purged": lambda id: operations.cancel_queued([id]),
    "dead letter": discard_dead_letter,
    "expired": expire,
}


@pytest.mark.parametrize("way", WAYS)
def test_discarding_the_parent_cancels_its_children(way):
    job = start([echo, echo], parent.using(expires=86400))
    other = echo.enqueue()
    WAYS[way](int(job.id))
    assert (state_of(*children_of(job)), state_of(other)) == ({"discarded"}, {"ready"})


def test_discarding_a_parked_parent_cancels_its_children():
    job = start([echo], limited_parent, "key")
    assert state_of(job) == {"parked"}
    cancel(job)
    assert state_of(job, *children_of(job)) == {"discarded"}


def test_a_confirmation_counts_the_parked_descendants(monkeypatch):
    job = int(tree.enqueue(2).id)
    run("default")
    parked = BlockedExecutionFactory.create_batch(3, queue="default", batch_id=Message.objects.latest("id").batch_id)
    other = BlockedExecutionFactory(queue="default")

    assert stats.parked_descendants([job]) == Count(3)
    assert stats.parked_descendants([job, parked[0].pk, *children_of(job)]) == Count(2)
    assert stats.parked_descendants([job], "children") == Count(0)
    asked = pgbus("purge", "default", "--dry-run").out
    assert "3 parked" in asked
    assert "1 parked" in asked
    monkeypatch.setattr(stats, "MAX_COUNT", 2)
    assert stats.parked_descendants([job]).more

    cancel(job)
    assert (state_of(*(child.pk for child in parked)), state_of(other.pk)) == ({"discarded"}, {"parked"})


def test_all_descendants_are_cancelled(monkeypatch):
    monkeypatch.setattr(operations, "MAX_DISCARDS_PER_TRANSACTION", 1)
    job = tree.enqueue(3)
    run("default")
    cancel(job)
    assert (Archived.objects.filter(outcome="discarded").count(), Message.objects.count()) == (15, 0)
    assert not Delayed.objects.exists()


def test_running_children_and_added_jobs_are_cancelled():
    job = start([(adds_a_job, [1]), echo.using(queue_name="other")])
    run("children")
    child = claim_one(levels=[Level("other", 0)])
    cancel(job, force=True)
    assert list(Message.objects.values_list("id", "discard_requested", "interrupt_requested")) == [
        (child.id, True, True)
    ]


def test_a_cancellation_that_is_rolled_back_leaves_the_children():
    job = start([echo])
    with transaction.atomic():
        cancel(job)
        transaction.set_rollback(True)
    assert state_of(*children_of(job)) == {"ready"}


def test_the_sweep_cancels_children_that_a_crash_left_behind():
    job, alive = start([echo]), start([echo])
    with mock.patch.object(hooks, "cancel_children"):
        cancel(job)
    assert [ChildCanceller().sweep() for _ in range(2)] == [1, 0]
    assert (state_of(*children_of(job)), state_of(*children_of(alive))) == ({"discarded"}, {"ready"})


@pytest.mark.parametrize("is_running", [False, True])
def test_cancelling_a_plain_job_takes_four_statements(is_running):
    (id,) = put()
    if is_running:
        claim()
    with CaptureQueriesContext(connection) as queries:
        cancel(id)
    assert sum("pgbus_" in query["sql"] for query in queries) <= 4
