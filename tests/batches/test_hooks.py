"""Jobs that `on_commit` hooks of a batch's block enqueue are members of the batch."""

from __future__ import annotations

import contextlib
from functools import partial

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.db import connection, transaction

from django_pgbus import Batch, enqueue_many, publish
from django_pgbus.batches import finish
from django_pgbus.models import DeadLetter, Delayed, Message
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from tests.batches.tasks import CALLBACKS, called
from tests.storage.jobs import noop
from tests.support.queueing import COMMITTED


def enqueue_on_commit():
    transaction.on_commit(noop.enqueue)


def member_batches():
    return list(Message.objects.filter(task=noop.module_path).order_by("id").values_list("batch_id", flat=True))


@COMMITTED
@pytest.mark.parametrize("outer", [contextlib.nullcontext, transaction.atomic])
def test_hooks_of_the_block_add_members_and_other_hooks_do_not(outer):
    with outer():
        enqueue_on_commit()
        with Batch(**CALLBACKS) as batch:
            enqueue_on_commit()
            transaction.on_commit(partial(enqueue_many, noop, [([], {})]), robust=True)
            transaction.on_commit(partial(batch.add, noop))
            transaction.on_commit(transaction.atomic(enqueue_on_commit))
            transaction.on_commit(partial(publish, "nobody.listens"))
            with transaction.atomic():
                enqueue_on_commit()
            with transaction.atomic():
                enqueue_on_commit()
                transaction.set_rollback(True)
        enqueue_on_commit()
    assert member_batches() == [None, *[batch.id] * 5, None]
    assert (batch.progress().total, batch.progress().finished_at) == (5, None)
    assert not Delayed.objects.exists()
    run_enqueued()
    assert set(called()) == {"finish", "success"}


@COMMITTED
def test_a_worker_cannot_finish_or_repair_the_batch_between_two_hooks():
    def work():
        assert not connection.in_atomic_block
        assert finish.finish_batches([batch.id]) == finish.repair_batches([batch.id]) == 0

    with Batch(**CALLBACKS) as batch:
        transaction.on_commit(work)
        enqueue_on_commit()
    assert member_batches() == [batch.id]


@COMMITTED
def test_hooks_that_enqueue_nothing_leave_an_empty_batch_that_finishes():
    with Batch(**CALLBACKS) as batch:
        transaction.on_commit(lambda: None)
        transaction.on_commit(lambda: 1 / 0, robust=True)
    assert batch.progress().total == 0
    assert set(called()) == {"finish", "success"}


@COMMITTED
def test_hooks_of_a_discarded_batch_enqueue_nothing():
    with Batch(key="import") as first:
        noop.enqueue()
    with Batch(key="import", on_conflict="discard"):
        enqueue_on_commit()
    assert member_batches() == [first.id]


@COMMITTED
def test_a_hook_that_raises_fails_the_batch():
    with pytest.raises(ZeroDivisionError), Batch(**CALLBACKS):
        transaction.on_commit(lambda: 1 / 0)
        enqueue_on_commit()
    run_enqueued(raise_failures=False)
    assert set(called()) == {"finish", "failure"}
    assert "BatchError" in str(DeadLetter.objects.get().errors)


@COMMITTED
def test_a_batch_whose_hooks_never_run_fails_when_the_placeholder_is_due():
    with transaction.atomic():
        with Batch(**CALLBACKS):
            enqueue_on_commit()
        connection.run_on_commit.clear()  # as if the process exited after the commit
    lifecycle.run_now([Delayed.objects.get().id])
    run_enqueued(raise_failures=False)
    assert set(called()) == {"finish", "failure"}


@COMMITTED
def test_a_hook_can_open_a_batch_of_its_own():
    inner = Batch()

    def hook():
        with inner:
            noop.enqueue()
        noop.enqueue()

    with Batch() as batch:
        transaction.on_commit(hook)
    assert member_batches() == [inner.id, batch.id]


@COMMITTED
@pytest.mark.parametrize("outer", [contextlib.nullcontext, transaction.atomic])
def test_hooks_of_an_asynchronous_block_add_members(outer):
    async def fill():
        async with Batch() as batch:
            await sync_to_async(transaction.atomic(enqueue_on_commit))()
        return batch

    with outer():
        batch = async_to_sync(fill)()
    assert member_batches() == [batch.id]
    assert batch.progress().total == 1


@pytest.mark.django_db
def test_a_test_case_needs_no_placeholder(django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True), Batch() as batch:
        enqueue_on_commit()
    assert member_batches() == [batch.id]
    with Batch():
        enqueue_on_commit()
    assert not Delayed.objects.exists()
