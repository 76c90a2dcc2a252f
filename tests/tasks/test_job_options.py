"""Retry rules, expiry and the options of a single job."""

from __future__ import annotations

import pickle
import time
from datetime import timedelta
from unittest.mock import patch

import pytest
from django.db.models import F
from django.utils import timezone

from django_pgbus import (
    Batch,
    GiveUp,
    InvalidSchedule,
    JobExpired,
    Limit,
    TaskTimeout,
    Unique,
    enqueue_many,
    publish,
    recurring,
    run_schedule,
    schedule,
    signals,
    subscribe,
    task,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message, Slot, UniquenessKey
from django_pgbus.runtime.execution import killed, outcomes
from django_pgbus.runtime.execution.runnable import Invocation
from django_pgbus.storage.formats import document as job_options
from django_pgbus.storage.queues import leases
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import deliver_published, run_enqueued
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import LEASE, claim, holding
from tests.support.running import run_burst
from tests.tasks.acting import act, plain, ran

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _nothing_ran():
    ran.clear()


@task(max_attempts=3, retry_on=LookupError, no_retry_on=(KeyError,))
def ruled(what):
    act(what)


@task(no_retry_on=BaseException)
def never_retried(what):
    act(what)


@task(expires=60, backoff=lambda exception, result: 20, unique=Unique(key=lambda what: "expiring"), limit=Limit(to=1))
def guarded(what):
    act(what)


@task(expires=timedelta(seconds=60), limit=Limit(to=1))
def limited(what):
    act(what)


@task
def callback(batch):
    ran.append((batch["succeeded"], batch["failed"]))


@task(takes_context=True)
def tells_options(context, batch=None):
    return [context.task_result.task.max_attempts, context.task_result.task.timeout]


@task(timeout=60)
def spins():
    for _ in range(2000):
        time.sleep(0.005)


def age(seconds):
    for model in (Message, Delayed, BlockedExecution, DeadLetter):
        model.objects.update(enqueued_at=F("enqueued_at") - timedelta(seconds=seconds))


def drain():
    return run_enqueued(include_delayed=True, raise_failures=False)


def errors_of(result):
    result.refresh()
    assert result.status == "FAILED"
    return [error.exception_class for error in result.errors]


@pytest.mark.parametrize(
    ("what", "runs", "reason"),
    [("index", 3, "exhausted"), ("key", 1, "gave_up"), ("value", 1, "gave_up"), ("timeout", 1, "gave_up")],
)
def test_only_listed_exceptions_are_retried_and_no_retry_on_wins(what, runs, reason):
    ruled.enqueue(what)
    drain()
    assert (len(ran), DeadLetter.objects.get().reason) == (runs, reason)


@pytest.mark.parametrize("attempts", [1, 3])
def test_give_up_makes_a_dead_letter_with_its_reason(attempts):
    result = plain.using(max_attempts=attempts).enqueue("give up")
    drain()
    assert errors_of(result) == [GiveUp]
    assert "The card was declined." in result.errors[0].traceback
    assert DeadLetter.objects.get().reason == "gave_up"


def test_a_snooze_is_not_subject_to_the_rules():
    never_retried.enqueue(30)
    run_enqueued()
    assert Delayed.objects.get().reason == "snoozed"


def test_a_task_that_cannot_be_imported_is_retried_up_to_the_limit_of_its_job():
    never_retried.using(max_attempts=2).enqueue("")
    Message.objects.update(task="tests.gone.task")
    drain()
    assert DeadLetter.objects.values_list("reason", "attempts").get() == ("exhausted", 2)


@pytest.mark.parametrize(
    "options",
    [{"retry_on": KeyError()}, {"no_retry_on": (KeyError, int)}, {"expires": 0}, {"expires": timezone.now()}],
)
def test_invalid_options_are_refused(options):
    with pytest.raises(InvalidTask):
        task(**options)(act)


@pytest.mark.parametrize("options", [{"max_attempts": 0}, {"timeout": "1"}, {"expires": float("nan")}])
def test_using_validates_its_options(options):
    with pytest.raises(InvalidTask):
        plain.using(**options)


@fails_if(
    without_code(
        "not delivery.payload.startswith(PLAIN_PREFIX) and outcomes.expires_within(invocation, 0.0)",
        "False",
        fault="a job runs after it has expired",
    )
)
def test_an_expired_job_does_not_run_and_frees_its_key_and_slot():
    result = guarded.enqueue("")
    age(61)
    run_enqueued()
    assert (ran, errors_of(result), result.attempts, result.started_at) == ([], [JobExpired], 0, None)
    assert Archived.objects.values_list("outcome", "note").get() == ("discarded", "expired")
    assert not UniquenessKey.objects.exists()
    assert not Slot.objects.exists()


def test_a_lease_renewal_does_not_hide_the_time_that_a_claimed_job_waited_for_a_thread():
    plain.using(expires=60).enqueue()
    (delivery,) = claim()
    delivery.confirmed_at -= 61  # as if the claim had been sent 61 seconds ago
    for _ in range(2):
        leases.renew(holding(delivery), LEASE)
    assert outcomes.expires_within(Invocation(delivery, None, time.monotonic()), 0.0)


def test_a_retry_past_the_deadline_does_not_run_and_fails_the_batch():
    with Batch(on_finish=callback):
        result = guarded.enqueue("value")
    age(50)
    drain()
    assert ran == ["value", (0, 1)]
    assert (errors_of(result), result.attempts) == ([ValueError, JobExpired], 1)
    assert not UniquenessKey.objects.exists()


@pytest.mark.parametrize("what", ["value", 20])
def test_the_deadline_survives_a_retry_and_a_snooze(what):
    result = guarded.enqueue(what)
    run_enqueued(raise_failures=False)
    result.refresh()
    assert result.status == "READY"
    age(61)
    drain()
    assert (ran, errors_of(result)[-1]) == ([what], JobExpired)


def test_a_snooze_past_the_deadline_ends_the_job():
    result = guarded.enqueue(61)
    run_enqueued()
    assert errors_of(result) == [JobExpired]


def test_the_deadline_survives_parking():
    enqueued = enqueue_many(limited, [([""], {})] * 3)
    assert BlockedExecution.objects.exists()
    age(61)
    run_enqueued()
    assert (ran, [errors_of(result) for result in enqueued]) == ([], [[JobExpired]] * 3)


@pytest.mark.parametrize(("waited", "runs"), [(3650, 1), (3661, 0)])
def test_the_time_counts_from_when_the_job_is_due(waited, runs):
    plain.using(run_after=timedelta(hours=1), expires=60).enqueue()
    age(waited)
    drain()
    assert len(ran) == runs


@pytest.mark.parametrize(("hours", "waited"), [(1, 600), (-1, 0)])
def test_a_datetime_is_due_at_that_time_but_not_before_the_enqueue(hours, waited):
    plain.using(run_after=timezone.now() + timedelta(hours=hours), expires=60).enqueue()
    age(waited)
    drain()
    assert len(ran) == 1


@pytest.mark.parametrize("declared", [plain, guarded])
def test_a_redrive_drops_the_deadline_and_keeps_the_other_options(declared):
    result = declared.using(expires=60, max_attempts=1).enqueue("value")
    drain()
    age(61)
    lifecycle.redrive([int(result.id)])
    drain()
    assert (len(ran), errors_of(result)) == (2, [ValueError, ValueError])


def test_options_apply_to_one_job_only():
    changed = pickle.loads(pickle.dumps(tells_options.using(max_attempts=7).using(timeout=9, priority=1)))
    stored = changed.enqueue()
    tells_options.enqueue()
    with Batch(on_finish=changed):
        pass
    assert sorted((result.return_value for result in run_enqueued()), key=str) == [[7, 9], [7, 9], [None, None]]
    assert tells_options.get_result(stored.id).task.max_attempts == 7


def test_an_argument_named_options_is_not_read_as_options():
    plain.enqueue("value", options={"max_attempts": 1})
    drain()
    assert len(ran) == 3


def test_options_follow_the_slot_of_a_schedule():
    document = '{"slot":"2026-01-01T00:00:00+00:00","args":[],"kwargs":{}}'
    carried = job_options.Document("2026-01-01T00:00:00+00:00", {"expires": 5}).around('{"args":[],"kwargs":{}}')
    assert job_options.slot_in(carried).year == 2026
    assert job_options.options_in(carried).expires == 5
    assert job_options.without_expiry(carried) == document


def test_a_schedule_refuses_the_options_of_using():
    with pytest.raises(InvalidSchedule):
        recurring("0 * * * *")(plain.using(timeout=5))


def test_a_hard_timeout_uses_the_attempts_of_the_job():
    plain.using(max_attempts=1).enqueue()
    [held] = claim()
    killed.fail_timed_out(held.id, held.delivery, max_attempts=3, ran_for=1.0, worker="w")
    assert DeadLetter.objects.get().reason == "exhausted"


def test_a_lost_worker_uses_the_attempts_of_the_job_and_ignores_the_rules():
    never_retried.using(max_attempts=1).enqueue("last")
    never_retried.using(max_attempts=2).enqueue("again")
    Message.objects.update(attempts=1)
    run_enqueued()
    assert (ran, DeadLetter.objects.get().reason) == (["again"], "exhausted")


@pytest.mark.django_db(transaction=True)
def test_a_worker_honours_the_expiry_and_the_timeout_of_a_job():
    expired = plain.using(expires=60).enqueue()
    age(61)
    timed_out = spins.using(timeout=0.05, max_attempts=1).enqueue()
    seen = []

    def receiver(delivery, **kwargs):
        seen.append(str(delivery.id))

    signals.job_expired.connect(receiver)
    try:
        run_burst()
    finally:
        signals.job_expired.disconnect(receiver)
    assert (errors_of(expired), errors_of(timed_out), seen) == ([JobExpired], [TaskTimeout], [expired.id])


def handles(event):
    act(event.payload)


@pytest.mark.parametrize(("what", "runs"), [("give up", 1), ("key", 1), ("value", 1), ("index", 2)])
def test_event_handlers_follow_the_rules(what, runs):
    with patch.dict(handlers):
        subscribe("job_options.rules", max_attempts=2, retry_on=LookupError, no_retry_on=KeyError)(handles)
        subscriptions.declare([handlers[f"{__name__}.handles"]])
        publish("job_options.rules", what)
        deliver_published(include_delayed=True, raise_failures=False)
    assert (len(ran), DeadLetter.objects.get().attempts) == (runs, runs)


@task(expires=60)
def outlives_its_deadline():
    age(3600)
    current_job.get().enqueued_at -= timedelta(hours=1)
    return "done"


def test_a_run_that_passes_the_deadline_succeeds():
    outlives_its_deadline.enqueue()
    assert [result.return_value for result in run_enqueued()] == ["done"]


def test_the_jobs_of_a_schedule_expire():
    schedule("job-options", limited, cron="0 * * * *", args=[""])
    result = run_schedule("job-options")
    age(61)
    run_enqueued()
    assert (ran, errors_of(result)) == ([], [JobExpired])
