"""A parent is woken whenever its last child ends, and a cancelled parent leaves no children behind."""

from __future__ import annotations

from unittest import mock

import pytest

from django_pgbus import cancel
from django_pgbus.batches import finish
from django_pgbus.models import Batch, Message, StoredStep
from django_pgbus.storage.queues.message import Level
from django_pgbus.tasks import lifecycle
from django_pgbus.workflows import children
from django_pgbus.workflows.run import WorkflowRun
from tests.support.guards import waits
from tests.support.queueing import COMMITTED, claim_one, complete
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS
from tests.workflows.families import SCRIPT, children_of, echo, finished, run, start, state_of

pytestmark = [COMMITTED, pytest.mark.races]


@pytest.fixture
def other():
    """A second connection."""
    with mock.patch.dict(SCRIPT, clear=True), sessions() as session:
        yield session


def before(owner, name, action):
    """Patch a function so that `action` runs before its first call."""
    original, pending = getattr(owner, name), [action]

    def patched(*args, **kwargs):
        if pending:
            pending.pop()()
        return original(*args, **kwargs)

    return mock.patch.object(owner, name, patched)


def end_the_child():
    complete(claim_one(levels=[Level("children", 0)]), result="7")


def parent_id():
    return Message.objects.get(queue="default").id


def test_the_last_child_ends_after_the_parent_has_gone_to_sleep(other):
    job = start([echo])
    other.do(end_the_child)
    assert state_of(job) == {"ready"}
    assert finished(job) == [7]


def test_the_last_child_ends_before_the_parent_goes_to_sleep(other):
    with before(WorkflowRun, "raise_suspension", lambda: other.do(end_the_child)):
        job = start([echo])
    assert finished(job) == [7]


def test_the_last_child_ends_after_the_parent_has_checked_again(other):
    job = start([echo])
    lifecycle.run_now([int(job.id)])
    with before(WorkflowRun, "raise_suspension", lambda: other.do(end_the_child)):
        run("default")
    assert (state_of(job), finished(job)) == ({"succeeded"}, [7])


def test_the_parent_goes_to_sleep_while_the_batch_is_being_finished(other):
    def finish_without_committing():
        with mock.patch("django_pgbus.batches.finish.finish_after_commit"):
            other.do(end_the_child)
        other.open()
        assert other.do(finish.finish_batches, [Batch.objects.get().id]) == 1

    with before(WorkflowRun, "raise_suspension", finish_without_committing):
        job = start([echo])
    assert state_of(job) == {"delayed"}
    other.commit()
    assert state_of(job) == {"ready"}


def test_a_cancel_during_the_enqueueing_rolls_the_children_back(other):
    with before(children, "lock_and_read_cancel_request", lambda: other.do(cancel, parent_id())):
        job = start([echo])
    assert state_of(job) == {"discarded"}
    assert (Message.objects.count(), Batch.objects.count(), StoredStep.objects.count()) == (0, 0, 0)


def test_a_cancel_just_before_the_commit_waits_and_finds_the_children(other):
    cancelling = []

    def begin_cancel():
        cancelling.append(other.begin(cancel, parent_id()))
        cancelling.append(waits(other, cancelling[0]))

    with (
        before(WorkflowRun, "write", begin_cancel),
        before(WorkflowRun, "raise_suspension", lambda: cancelling[0].result(TIMEOUT_SECONDS)),
    ):
        job = start([echo])
    assert cancelling[1]
    assert state_of(job, *children_of(job)) == {"discarded"}


def test_a_superseded_run_enqueues_no_children(other):
    def supersede():
        other.do(lifecycle.hand_back_running, [parent_id()])
        other.do(lifecycle.pause_queue, "default")

    with before(WorkflowRun, "lock_job_or_raise", supersede):
        job = start([echo])
    assert (Message.objects.count(), Batch.objects.count()) == (1, 0)
    lifecycle.resume_queue("default")
    assert finished(job) == [None]
