"""Purging a queue discards the jobs that were ready or delayed at the confirmation, and no others."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models.functions import Now

from django_pgbus.exceptions import InvalidQueue
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message, Slot, UniquenessKey
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.operations import purge_queue, queue_contents
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import lifecycle
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
)

pytestmark = pytest.mark.django_db


def purged(seen_at, **options):
    return [id for batch in purge_queue("default", seen_at, **options) for id in batch.discarded]


def test_only_ready_and_delayed_jobs_of_the_queue_are_discarded():
    waiting = [MessageFactory().pk, DelayedFactory(reason="retry", attempts=1, errors=[rows.error()]).pk]
    running, other = RunningMessageFactory(), MessageFactory(queue="default2")
    BlockedExecutionFactory(), BlockedExecutionFactory(queue="default2"), DeadLetterFactory()
    seen = queue_contents("default")
    later = MessageFactory(), DelayedFactory()

    assert (seen.purgeable, seen.running, seen.parked) == (Count(2), Count(1), Count(1))
    assert purged(seen.seen_at) == waiting
    assert sorted(Archived.objects.filter(outcome="discarded").values_list("pk", flat=True)) == waiting
    assert {job.pk for job in Message.objects.filter(discard_requested=False)} == {running.pk, other.pk, later[0].pk}
    assert (Delayed.objects.count(), BlockedExecution.objects.count(), DeadLetter.objects.count()) == (1, 2, 1)


def test_a_parked_job_that_the_purge_promotes_stays(monkeypatch, django_capture_on_commit_callbacks):
    monkeypatch.setattr(operations, "JOBS_PER_TRANSACTION", 1)
    holder = MessageFactory(constraints=rows.constraints(limit="printer", unique="order-17"))
    SemaphoreFactory(), SlotFactory(message_id=holder.pk), UniquenessKeyFactory(message_id=holder.pk, key="order-17")
    parked = BlockedExecutionFactory()
    batches = purge_queue("default", queue_contents("default").seen_at)
    with django_capture_on_commit_callbacks(execute=True):
        assert next(batches).discarded == [holder.pk]

    assert list(batches) == []
    assert Message.objects.get().pk == parked.pk
    assert not Slot.objects.filter(message_id=holder.pk).exists()
    assert not UniquenessKey.objects.exists()


def test_jobs_are_judged_by_their_state_at_the_confirmation():
    due = [DelayedFactory().pk, DelayedFactory(reason="retry", attempts=1, delivery=1, errors=[rows.error()]).pk]
    dead, running = DeadLetterFactory(), RunningMessageFactory()
    seen_at = queue_contents("default").seen_at
    lifecycle.run_now(due)
    lifecycle.redrive([dead.pk])
    lifecycle.hand_back_running([running.pk])
    failed_since = [rows.error(failed_at=(seen_at + timedelta(seconds=1)).isoformat())]
    DelayedFactory(reason="retry", attempts=1, errors=failed_since, enqueued_at=seen_at - timedelta(minutes=1))

    assert purged(seen_at) == due
    assert set(Message.objects.values_list("pk", flat=True)) == {dead.pk, running.pk}


def test_a_job_claimed_after_it_was_found_is_not_asked_to_stop(monkeypatch):
    MessageFactory()
    discard = operations.cancel_queued

    def claim_first(*args):
        Message.objects.update(leased_until=Now())
        return discard(*args)

    monkeypatch.setattr(operations, "cancel_queued", claim_first)
    assert purged(queue_contents("default").seen_at) == []
    assert not Message.objects.get().discard_requested


def test_a_purge_can_stop_and_continue_and_a_failed_record_undoes_its_batch(monkeypatch):
    monkeypatch.setattr(operations, "JOBS_PER_TRANSACTION", 2)
    ids = [make().pk for make in (DelayedFactory, MessageFactory, MessageFactory, DelayedFactory, MessageFactory)]
    seen_at = queue_contents("default").seen_at
    first = next(purge_queue("default", seen_at))
    with pytest.raises(ZeroDivisionError):
        purged(seen_at, record=lambda ids: 1 / 0)
    recorded = []

    assert first.discarded == ids[:2]
    assert purged(seen_at, after=first.found[-1], record=recorded.append) == ids[2:]
    assert recorded == [ids[2:4], ids[4:]]


def test_counts_say_when_they_were_cut_short(monkeypatch):
    monkeypatch.setattr(operations, "MAX_COUNTED_ROWS", 1)
    for make in (MessageFactory, DelayedFactory, BlockedExecutionFactory) * 2:
        make()
    seen = queue_contents("default")
    assert seen.ready == seen.delayed == seen.parked == Count(1, True)


def test_an_invalid_name_is_refused_before_any_query(django_assert_num_queries):
    with django_assert_num_queries(0), pytest.raises(InvalidQueue):
        queue_contents("a\x00")
