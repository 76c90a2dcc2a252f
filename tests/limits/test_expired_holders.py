"""A job that has expired refuses no other: the enqueue ends it, and takes its key or slot."""

from __future__ import annotations

import contextlib
import uuid
from datetime import timedelta

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from django_pgbus import (
    Batch,
    ConcurrencyLimitExceeded,
    JobExpired,
    JobNotUnique,
    enqueue_many,
    ensures_uniqueness,
    limits_concurrency,
    task,
    workflows,
)
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.models import Archived, Message
from django_pgbus.models import Batch as BatchRow
from django_pgbus.storage.jobs import operations
from django_pgbus.tasks import redriving
from django_pgbus.testing import run_enqueued
from tests.brokers import inbox_tasks
from tests.limits import expiring
from tests.limits.expiring import EACH_RULE, has_expired, let_expire
from tests.storage.jobs import option_tasks, ways
from tests.support import constrained
from tests.support.constrained import enqueue, keys, run, slots
from tests.support.queueing import COMMITTED, dead_letter, fail, snooze, state
from tests.support.sessions import execute
from tests.support.statements import LockGuard
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = COMMITTED


def holders():
    return {*keys().values(), *slots()}


def ready(task):
    return enqueue(task, "k")


def scheduled(task):
    return enqueue(task, "k", after=30)


def awaiting_retry(task):
    id = enqueue(task, "k")
    fail(run(), delay=30)
    return id


@EACH_RULE
@pytest.mark.parametrize("waiting", [ready, scheduled, awaiting_retry])
def test_an_expired_holder_is_ended_and_the_call_accepted(task, waiting, expiries):
    stale = waiting(task)
    let_expire(stale)
    with connection.execute_wrapper(LockGuard()):
        fresh = enqueue(task, "k", "fresh")
    assert (has_expired(stale), state(fresh), holders(), expiries) == (True, "ready", {fresh}, [stale])
    assert task.get_result(str(stale)).errors[-1].exception_class is JobExpired


@ensures_uniqueness(key=lambda key: key)
@limits_concurrency(to=1, key=lambda key: "line")
@task(expires=60)
def in_line(key): ...


def test_a_holder_that_is_parked_for_a_slot_is_ended():
    first, stale = enqueue(in_line, "first"), enqueue(in_line, "k")
    let_expire(stale)
    fresh = enqueue(in_line, "k")
    assert (has_expired(stale), constrained.parked(), list(slots())) == (True, [fresh], [first])


def test_a_parked_job_that_counts_towards_the_limit_is_ended():
    stale = enqueue(expiring.one_or_error, "k")
    snooze(run(), delay=30)
    execute("UPDATE pgbus_blocked_executions SET due_at = NULL")
    let_expire(stale)
    with connection.execute_wrapper(LockGuard()):
        fresh = enqueue(expiring.one_or_error, "k")
    assert (has_expired(stale), list(slots())) == (True, [fresh])


@EACH_RULE
@pytest.mark.parametrize("is_running", [False, True], ids=["in time", "running"])
def test_a_holder_that_can_still_do_the_work_refuses_the_call(task, is_running):
    holder = enqueue(task, "k")
    if is_running:
        run()
        let_expire(holder)
        execute("UPDATE pgbus_messages SET claimed_at = enqueued_at")
    with contextlib.suppress(JobNotUnique, ConcurrencyLimitExceeded):
        task.enqueue("k")
    assert ([job.id for job in Message.objects.all()], holders()) == ([holder], {holder})


def test_a_holder_without_a_deadline_refuses_the_call():
    holder = enqueue(constrained.unique, "k")
    let_expire(holder)
    with pytest.raises(JobNotUnique):
        expiring.unique.enqueue("k")


def test_a_refused_call_without_expires_takes_one_statement():
    enqueue(constrained.unique, "k")
    with transaction.atomic(), CaptureQueriesContext(connection) as queries, pytest.raises(JobNotUnique):
        constrained.unique.enqueue("k")
    assert len(queries) == 1


@EACH_RULE
def test_a_rollback_restores_the_holder(task, expiries):
    stale = enqueue(task, "k")
    let_expire(stale)
    with transaction.atomic():
        task.enqueue("k")
        assert has_expired(stale)
        transaction.set_rollback(True)
    assert (state(stale), holders(), expiries) == ("ready", {stale}, [])


@EACH_RULE
def test_a_bulk_enqueue_replaces_only_the_expired_holders(task):
    stale, alive = enqueue(task, "stale"), enqueue(task, "alive")
    let_expire(stale)
    enqueue_many(task, [([key, nth], {}) for nth, key in enumerate(["stale", "alive", "new", "stale"])])
    stored = [task.get_result(str(job.id)).args for job in Message.objects.order_by("id")]
    assert (has_expired(stale), stored) == (True, [["alive"], ["stale", 0], ["new", 2]])
    assert alive in holders()


@limits_concurrency(to=3, on_conflict="raise")
@task(expires=60)
def three(): ...


def test_an_enqueue_ends_no_more_jobs_than_it_needs():
    stale = [enqueue(three) for _ in range(3)]
    let_expire(*stale)
    three.enqueue()
    assert [has_expired(id) for id in stale] == [True, False, False]


@ensures_uniqueness(key=option_tasks.key, on_conflict="discard")
@task(expires=60, on_failure=option_tasks.note_failure)
def followed(value): ...


def test_the_batch_counts_the_holder_and_its_failure_task_is_enqueued():
    with Batch():
        stale = enqueue(followed, 1)
    let_expire(stale)
    followed.enqueue(2)
    option_tasks.failures.clear()
    run_enqueued("before")
    assert option_tasks.failures == [stale]
    assert BatchRow.objects.filter(finished_at__isnull=False, succeeded=0, failed=1).exists()


@ensures_uniqueness()
@task(expires=60)
def parent():
    workflows.gather("children", [(option_tasks.previous, [1])])


def test_the_children_of_the_holder_are_cancelled():
    stale = enqueue(parent)
    run_enqueued("default")
    child = Message.objects.get(queue="before").id
    let_expire(stale)
    parent.enqueue()
    assert (has_expired(stale), state(child)) == (True, "discarded")


@pytest.fixture
def inbox(settings):
    settings.PGBUS = inbox_tasks.inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[followed.module_path])
    return get_config().inboxes["default"]


@pytest.mark.parametrize("way", ["member", "async_member", "first_link", "child", "schedule", "inbox"])
def test_every_way_in_replaces_the_holder(way, inbox):
    stale = enqueue(followed, 1)
    let_expire(stale)
    ways.WAYS[way](followed)
    (fresh,) = keys().values()
    assert (has_expired(stale), state(fresh)) == (True, "ready")


def test_a_late_message_does_not_refuse_one_that_arrives_with_it(inbox):
    def message(value, seconds):
        deadline = (timezone.now() + timedelta(seconds=seconds)).isoformat()
        return inbox_tasks.message(str(uuid.uuid4()), inbox_tasks.job(followed, value, expires_at=deadline))

    receiving.store(inbox, [message("late", -60), message("fresh", 60)])
    (holder,) = keys().values()
    assert followed.get_result(str(holder)).args == ["fresh"]


def test_a_retried_dead_letter_replaces_the_holder():
    dead = enqueue(expiring.unique, "k")
    dead_letter(run())
    stale = enqueue(expiring.unique, "k")
    let_expire(stale)
    assert (redriving.redrive([dead]).ids, has_expired(stale)) == ([dead], True)


@ensures_uniqueness(key=lambda key: key)
@task(expires=60)
def series(key):
    if key == "first":
        workflows.restart("k")


def test_a_successor_replaces_the_holder():
    stale = enqueue(series.using(queue_name="before"), "k")
    let_expire(stale)
    first = enqueue(series, "first")
    run_enqueued("default")
    assert (has_expired(stale), operations.find(first).state) == (True, "succeeded")
    assert Archived.objects.filter(outcome="succeeded").count() == 2
