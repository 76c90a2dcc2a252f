"""What a new job takes from the deployed code and from the job that creates it."""

from __future__ import annotations

import pytest

from django_pgbus import Batch, cancel, workflows
from django_pgbus.compat import task_enqueued
from django_pgbus.concurrency.policy import Limit
from django_pgbus.models import DeadLetter
from django_pgbus.operations.reporting.masking import argument_previews
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.storage.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks import redriving
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.task import PgbusTask
from django_pgbus.testing import run_enqueued
from tests.storage.jobs import option_tasks as tasks
from tests.storage.jobs.option_tasks import SECRET
from tests.support import constrained, queueing

pytestmark = pytest.mark.django_db


@pytest.fixture
def deploy_a_limit(monkeypatch):
    def deploy(key=tasks.key):
        values = {"priority": 0, "backend": "default", "queue_name": "default", "run_after": None}
        monkeypatch.setattr(tasks, "plain", PgbusTask(func=tasks.plain.func, limit=Limit(to=1, key=key), **values))

    yield deploy
    runnable.forget()


def stored_constraints(id):
    return constraints.read(operations.find(int(id)).constraints)


def test_a_limit_deployed_before_a_redrive_applies(deploy_a_limit):
    ids = [int(tasks.plain.enqueue(number).id) for number in range(3)]
    queueing.dead_letter(*queueing.claim())
    deploy_a_limit()
    assert redriving.redrive(ids).ids == ids
    run_enqueued("nothing")
    assert (list(constrained.slots()), constrained.parked()) == (ids[:1], ids[1:])


def test_a_dead_letter_is_redriven_although_a_new_key_function_fails(deploy_a_limit):
    id = int(tasks.plain.enqueue(0).id)
    queueing.dead_letter(*queueing.claim())
    deploy_a_limit(key=lambda value: str(1 / value))
    assert redriving.redrive([id]).ids == [id]


def test_a_limit_deployed_before_the_next_link_applies(deploy_a_limit):
    chain = workflows.chain(tasks.previous, tasks.plain).enqueue(1)
    deploy_a_limit()
    run_enqueued("before")
    assert list(constrained.slots("key")) == [int(chain.job_ids[1])]


def test_a_limited_link_that_the_previous_worker_cannot_import_keeps_its_limit(monkeypatch):
    chain = workflows.chain(tasks.previous, tasks.limited).enqueue(1)
    with monkeypatch.context() as old_code:
        old_code.delattr(tasks, "limited")
        assert [result.status for result in run_enqueued("before")] == ["SUCCESSFUL"]
    assert stored_constraints(chain.job_ids[1]).requires == {UNBOUND_RULES}
    tasks.limited.using(queue_name="other").enqueue(2)  # takes the only slot
    run_enqueued("default")
    assert constrained.parked("key") == [int(chain.job_ids[1])]
    run_enqueued()
    result = tasks.limited.get_result(chain.job_ids[1])
    assert (result.return_value, result.attempts) == (1, 1)


def test_a_secret_stays_masked_in_the_child_that_receives_it():
    tasks.parent_with_secret.enqueue(SECRET)
    run_enqueued(raise_failures=False)
    children = DeadLetter.objects.filter(task=tasks.fails.module_path).order_by("id")
    for _ in range(2):
        assert list(argument_previews(children).values()) == [f"7, {MASK}", '8, "public"']
        assert SECRET not in str([letter.errors for letter in children])
        redriving.redrive([letter.id for letter in children])
        run_enqueued(raise_failures=False)
        children = children.all()


@pytest.mark.parametrize("importable", [True, False])
def test_a_secret_stays_masked_along_a_chain(importable, monkeypatch):
    chain = workflows.chain(tasks.sensitive.using(queue_name="other"), tasks.previous, tasks.plain).enqueue(SECRET)
    with monkeypatch.context() as old_code:
        if not importable:
            old_code.delattr(tasks, "previous")
        run_enqueued("other")
    results = run_enqueued()
    assert [result.id for result in results] == list(chain.job_ids[1:])
    assert [result.return_value for result in results] == [SECRET] * 2
    assert SECRET not in repr(results)


def test_a_duplicate_of_a_job_that_is_being_cancelled_is_a_new_job():
    first = tasks.unique.enqueue(1)
    queueing.claim_one()
    assert tasks.unique.enqueue(2).id == first.id
    assert cancel(first)
    again = tasks.unique.enqueue(2)
    assert again.status == "READY"
    assert again.id != first.id
    assert tasks.unique.enqueue(3).id == again.id


def test_a_receiver_that_raises_for_a_callback_does_not_affect_it():
    heard = []

    def receive(task_result, **kwargs):
        heard.append(task_result.id)
        raise RuntimeError

    task_enqueued.connect(receive)
    try:
        with Batch(on_success=tasks.plain):
            pass
        (callback,) = run_enqueued()
    finally:
        task_enqueued.disconnect(receive)
    assert (heard, callback.status) == ([callback.id], "SUCCESSFUL")


def test_a_running_job_sees_the_queue_and_priority_of_using():
    tasks.tells_its_task.using(queue_name="other", priority=7).enqueue()
    assert run_enqueued()[0].return_value == ["other", 7]
