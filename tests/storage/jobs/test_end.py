"""Every way of ending a job reaches the features once, and a plain job reaches none."""

from __future__ import annotations

import time

import pytest

from django_pgbus import Batch, workflows
from django_pgbus.batches import hooks as batch_hooks
from django_pgbus.concurrency import operations as slot_operations
from django_pgbus.runtime.execution import killed
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs import end, hooks, operations, recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.jobs.outcomes import Cancelled, Success
from django_pgbus.tasks import create
from tests.events.sample_handlers import claim_events, publish_once
from tests.storage.jobs import noop, option_tasks
from tests.support.constrained import alone_or_none, enqueue, one, run
from tests.support.queueing import COMMITTED, claim_one, complete, dead_letter, fail, put, requeue, snooze, state

pytestmark = COMMITTED


@pytest.fixture
def ended(monkeypatch):
    """Return the (id, state) of the jobs that a feature's `on_end` hook receives."""
    seen, on_end = [], batch_hooks.on_end

    def record(jobs):
        seen.extend((job.id, job.state) for job in jobs)
        on_end(jobs)

    monkeypatch.setattr(batch_hooks, "on_end", record)
    return seen


def cancel_running(delivery):
    operations.cancel([delivery.id])
    end.archive_cancelled([Cancelled(delivery=delivery, ran_for=0.1)], time.monotonic())


def cancel_and_crash(delivery):
    operations.cancel([delivery.id])
    recover.requeue([delivery.token])


def time_out(delivery):
    killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=1, ran_for=1, worker="w")


RUN_ENDINGS = {
    "complete": (complete, "succeeded"),
    "retry": (fail, "waiting"),
    "snooze": (snooze, "waiting"),
    "requeue": (requeue, "waiting"),
    "dead letter": (dead_letter, "dead"),
    "expire": (lambda delivery: dead_letter(delivery, reason="expired"), "discarded"),
    "hard timeout": (time_out, "dead"),
    "cancel": (cancel_running, "discarded"),
    "cancel and crash": (cancel_and_crash, "discarded"),
}


@pytest.mark.parametrize("way", RUN_ENDINGS)
def test_the_end_of_a_run_reaches_the_features(way, ended):
    ending, expected = RUN_ENDINGS[way]
    id = enqueue(one, "key")
    ending(run())
    assert ended == [(id, expected)]


@pytest.mark.parametrize("way", RUN_ENDINGS)
def test_the_end_of_a_plain_run_reaches_no_feature(way, ended):
    put()
    RUN_ENDINGS[way][0](claim_one())
    assert ended == []


def test_a_plain_job_is_enqueued_run_and_completed_without_a_hook(monkeypatch):
    create.open_batch.set(None)  # An earlier test may have abandoned a block.
    with Batch():
        pass
    monkeypatch.setattr(hooks.Hook, "functions", lambda hook: pytest.fail(f"{hook.name} was called"))
    id = int(noop.enqueue().id)
    end.complete([Executor(worker="w", watch=TimeoutWatch()).prepare(claim_one()).sync()], time.monotonic())
    assert state(id) == "succeeded"


@pytest.mark.parametrize("ending", [operations.cancel, operations.cancel_queued])
def test_a_cancelled_or_purged_job_reaches_the_features(ending, ended):
    with Batch():
        id = int(noop.enqueue().id)
    ending([id])
    assert ended == [(id, "discarded")]


def test_a_discarded_parked_job_reaches_the_features(ended):
    enqueue(one, "key")
    id = enqueue(one, "key")
    slot_operations.discard_parked("key")
    assert ended == [(id, "discarded")]


def test_a_dropped_duplicate_reaches_the_features(ended):
    enqueue(alone_or_none, "key")
    run()
    with Batch():
        id = enqueue(alone_or_none, "key")
    pick_up([claim_one()])
    assert ended == [(id, "discarded")]


def test_a_skipped_event_reaches_the_features(ended):
    publish_once(publish_once())
    first, second = claim_events()
    pick_up([first])
    pick_up([second])
    assert ended == [(second.id, "skipped")]


def test_a_stopped_chain_reaches_the_features(ended):
    with Batch():
        first, second = map(int, workflows.chain(option_tasks.plain, option_tasks.previous).enqueue("a").job_ids)
    outcome = Executor(worker="w", watch=TimeoutWatch()).prepare(claim_one()).sync()
    assert isinstance(outcome, Success)
    operations.cancel([first])
    end.complete([outcome], time.monotonic())
    assert ended == [(first, "succeeded"), (second, "discarded")]
