"""Default retries outlast an outage of five minutes, unless waiting that long would cost a deadline or block a key."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from django_pgbus import limits_concurrency, publish, signals, subscribe, task, workflows
from django_pgbus.models import BlockedExecution, Delayed, Message, StoredStep
from django_pgbus.runtime.execution.killed import fail_timed_out
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.testing import declare_subscriptions, deliver_published, run_enqueued
from tests.support.queueing import claim
from tests.support.signals import record_signal

pytestmark = pytest.mark.django_db

FOURFOLD = [5, 20, 80, 300]
DOUBLING = [5, 10, 20, 40]


@pytest.fixture(autouse=True)
def _without_jitter(settings):
    settings.PGBUS = {"BACKOFF_JITTER": 0}


def fail():
    raise ConnectionError


@task
def plain():
    fail()


@task(expires=timedelta(days=1))
def expiring():
    fail()


@limits_concurrency(to=1)
@task
def holding():
    fail()


@limits_concurrency(to=4, key="service-with-four-slots")
@task
def holding_one_of_four():
    fail()


@limits_concurrency(to=1, on_retry="release")
@task
def releasing():
    fail()


@limits_concurrency(to=1, share_by=lambda: "acme")
@task
def in_shares():
    fail()


@limits_concurrency(to=1, ordered=True)
@task
def halting():
    fail()


@limits_concurrency(to=1, ordered=True, on_dead_letter="continue")
@task
def continuing():
    fail()


@task(backoff=lambda exception, task_result: 1 / 0)
@limits_concurrency(to=1)
def holding_with_broken_backoff():
    fail()


@subscribe("waits.plain")
def plain_handler(event):
    fail()


@limits_concurrency(to=2, key="forwarding")
@subscribe("waits.service")
def service_handler(event):
    fail()


@limits_concurrency(to=1, on_retry="hold")
@subscribe("waits.holding")
def holding_handler(event):
    fail()


def fail_in_step():
    workflows.step("call", fail, max_attempts=5)


@task
def workflow():
    fail_in_step()


@limits_concurrency(to=1)
@task
def limited_workflow():
    fail_in_step()


@limits_concurrency(to=1, ordered=True, on_dead_letter="continue")
@task
def continuing_workflow():
    fail_in_step()


TASKS = [
    (plain, FOURFOLD),
    (releasing, FOURFOLD),
    (in_shares, FOURFOLD),
    (halting, FOURFOLD),
    (expiring, DOUBLING),
    (plain.using(expires=timedelta(days=1)), DOUBLING),
    (holding, DOUBLING),
    (holding_one_of_four, DOUBLING),
    (continuing, DOUBLING),
    (holding_with_broken_backoff, DOUBLING),
]


def waits(run, signal=signals.attempt_failed):
    """Run a failing job to its end, and return the seconds that it was to wait after each attempt."""
    calls, _kept = record_signal(signal)
    run(include_delayed=True, raise_failures=False)
    return [round(call["delay"]) for call in calls if call["delay"] is not None]


@pytest.mark.parametrize(("failing", "expected"), TASKS)
def test_the_waits_of_a_task(failing, expected):
    failing.enqueue()
    assert waits(run_enqueued) == expected


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(("failing", "expected"), TASKS)
def test_a_job_that_was_killed_at_its_hard_limit_waits_as_after_any_failure(failing, expected):
    failing.enqueue()
    Message.objects.update(attempts=F("attempts") + 2)
    [job] = claim(worker=UNREGISTERED_WORKER)
    outcome = fail_timed_out(job.id, job.delivery, max_attempts=5, ran_for=1.0, worker="w")
    assert outcome.delay == expected[2]


@pytest.mark.parametrize(
    ("topic", "expected"), [("waits.plain", FOURFOLD), ("waits.service", FOURFOLD), ("waits.holding", DOUBLING)]
)
def test_the_waits_of_a_handler(topic, expected):
    declare_subscriptions()
    publish(topic, {})
    assert waits(deliver_published, signals.event_failed) == expected


@pytest.mark.parametrize(
    ("failing", "expected"), [(workflow, FOURFOLD), (limited_workflow, FOURFOLD), (continuing_workflow, DOUBLING)]
)
def test_the_waits_of_a_step_double_only_if_its_job_keeps_its_slot_meanwhile(failing, expected):
    failing.enqueue()
    seen = []
    for _ in expected:
        run_enqueued()
        seen.append(StoredStep.objects.values_list(F("due_at") - Now(), flat=True).get().total_seconds())
        StoredStep.objects.update(due_at=Now())
        Delayed.objects.update(due_at=Now())
        BlockedExecution.objects.update(due_at=Now())
    assert all(wait / 2 < left <= wait for left, wait in zip(seen, expected, strict=True)), seen


@pytest.mark.parametrize(
    ("given", "failing", "expected"),
    [
        ({"BACKOFF_BASE": 5}, plain, DOUBLING),
        ({"BACKOFF_BASE": ""}, plain, FOURFOLD),
        ({"BACKOFF_BASE": 5, "BACKOFF_FACTOR": ""}, plain, DOUBLING),
        ({"BACKOFF_BASE": 2, "BACKOFF_FACTOR": "3"}, plain, [2, 6, 18, 54]),
        ({"BACKOFF_FACTOR": 2}, plain, DOUBLING),
        ({"BACKOFF_FACTOR": 3}, holding, DOUBLING),
        ({"BACKOFF_FACTOR": 1}, holding, [5, 5, 5, 5]),
        ({"BACKOFF_FACTOR": 1e300}, plain, [5, 300, 300, 300]),
    ],
)
def test_the_settings_choose_the_factor(settings, given, failing, expected):
    settings.PGBUS = {"BACKOFF_JITTER": 0} | given
    failing.enqueue()
    assert waits(run_enqueued) == expected
