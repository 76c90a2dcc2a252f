"""Every way of creating a job, and the checks that apply to all of them."""

from __future__ import annotations

import json
import uuid
from datetime import timedelta
from unittest import mock
from unittest.mock import ANY

import pytest
from asgiref.sync import async_to_sync
from django.test import TestCase
from django.utils import timezone

from django_pgbus import Batch, cancel, enqueue_many, run_schedule, schedule, workflows
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.concurrency import operations as slot_operations
from django_pgbus.limits.debounce.policy import BoundDebounce
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.queues.message import Level
from django_pgbus.tasks import redriving
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import claiming, inline, run_enqueued
from tests.brokers.inbox_tasks import job, message
from tests.storage.jobs import option_tasks as tasks
from tests.storage.jobs.option_tasks import SECRET
from tests.support import constrained, queueing
from tests.support.sessions import execute


def as_member(task):
    with Batch():
        task.enqueue(SECRET)


@async_to_sync
async def as_async_member(task):
    async with Batch():
        await task.aenqueue(SECRET)


def as_callback(task):
    with Batch(on_finish=task, properties={"note": SECRET}):
        pass
    run_enqueued("before")


def as_later_link(task):
    with Batch():
        workflows.chain(tasks.previous, task).enqueue(SECRET)
    run_enqueued("before")


def as_child(task):
    tasks.children[:] = [(task, [SECRET])]
    tasks.parent.enqueue()
    run_enqueued("before")


def on_cancel(task):
    tasks.children[:] = [(task, [SECRET])]
    workflow = tasks.compensated.enqueue()
    run_enqueued("before")
    with TestCase.captureOnCommitCallbacks(execute=True):
        cancel(workflow)


def by_restart(task):
    id = int(task.enqueue(SECRET).id)
    delivery = start(id)
    with mock.patch.object(tasks, "run", workflows.restart):
        inline._InlineExecutor().run_and_settle(delivery)
    assert operations.find(id).state == "succeeded"


def by_schedule(task):
    schedule("every-way", task, every=3600, args=[SECRET])
    run_schedule("every-way")


def by_inbox(task):
    members = {name: getattr(task, name) for name in task.overridden if name != "expires"}
    if "expires" in task.overridden:
        members |= {"queue": task.queue_name, "priority": task.priority}
        members["expires_at"] = (timezone.now() + timedelta(seconds=task.expires)).isoformat()
    if task.run_after:
        members["run_after"] = (timezone.now() + task.run_after).isoformat()
    batch = receiving.store(get_config().inboxes["default"], [message(str(uuid.uuid4()), job(task, SECRET, **members))])
    assert batch.totals == {"accepted": 1}


def by_redrive(task):
    id = int(task.enqueue(SECRET).id)
    queueing.dead_letter(start(id))
    run_enqueued("before")  # its `on_failure` task
    assert redriving.redrive([id]).ids == [id]


WAYS = {
    "enqueue": lambda task: task.enqueue(SECRET),
    "bulk": lambda task: enqueue_many(task, [([SECRET], {})]),
    "member": as_member,
    "async_member": as_async_member,
    "callback": as_callback,
    "first_link": lambda task: workflows.chain(task, tasks.previous).enqueue(SECRET),
    "later_link": as_later_link,
    "child": as_child,
    "schedule": by_schedule,
    "inbox": by_inbox,
    "redrive": by_redrive,
    "on_cancel": on_cancel,
    "restart": by_restart,
}
REFUSED = {
    "callback": {"unique", "alone", "limited", "limited_or_error", "ordered", "paced", "guarded"},
    "first_link": {"debounced"},
    "later_link": {"unique", "alone", "limited_or_error", "debounced", "ordered"},
    "schedule": {"using", "run_after"},
}
DEBOUNCING_WAYS = {"enqueue", "bulk", "inbox"}


def make_ready(id):
    operations.run_now([id])
    run_enqueued("nothing")  # Promotes parked jobs, as the commit hooks would.


def takes_a_key(task, job):
    """A batch's callback has no debounce rule, even if its task has one."""
    return bool(task.unique or constraints.read(job.constraints).get(BoundDebounce))


def start(id):
    """Claim a job and check that it holds the key and the slot that its task declares."""
    make_ready(id)
    found = operations.find(id)
    if (found.state, found.note) == ("parked", "rate"):  # A worker claims such a job where it waits.
        keys = [key for waits_for, key in claiming.sql.SURVEY.row().awaited_keys if waits_for == "rate"]
        picked = pick_up(
            claiming._claim_rate_limited(keys, inline._task_queues(found.queue), [], requirements.UNREGISTERED_WORKER)
        )
    else:
        picked = constrained.claim_and_pick_up(
            levels=[Level(found.queue, found.priority)], worker=requirements.UNREGISTERED_WORKER
        )
    (delivery,) = picked.taken
    task = result_of(id).task
    held = (id in constrained.keys().values(), id in constrained.slots())
    assert held == (takes_a_key(task, delivery), bool(task.limit))
    return delivery


def purge(id):
    found = operations.find(id)
    if found.state == "parked":
        (key,) = {rule.key for rule in constraints.read(found.constraints).rules}
        assert slot_operations.discard_parked(key, waits_for=found.note) == 1
    else:
        list(operations.purge_queue(found.queue, timezone.now() + timedelta(seconds=5)))
    return "discarded"


def result_of(id):
    return tasks.plain.get_backend().get_result(str(id))


def left_behind():
    tables = " UNION ALL ".join(f"SELECT '{table}' FROM pgbus_{table}" for table in MUST_BE_EMPTY)
    batches = "SELECT 'batches' FROM pgbus_batches WHERE finished_at IS NULL OR total <> succeeded + failed"
    return execute(f"{tables} UNION ALL {batches}")


MUST_BE_EMPTY = (
    "messages",
    "delayed",
    "blocked_executions",
    "semaphore_slots",
    "uniqueness_keys",
    "processed_events",
    "batch_counts",
    "workflow_waits",
    "compensations",
)


def assert_applies(task, way, id):
    found, result = operations.find(id), result_of(id)
    for name in ("queue_name", "priority", "max_attempts", "timeout", "backoff", "no_retry_on", "keep_log"):
        assert getattr(result.task, name) == getattr(task, name)
    # A redriven job has no deadline, and is due at once.
    expires = 0 if way == "redrive" else task.expires or 0
    assert (options_in(found.payload).expires or 0) == pytest.approx(expires, rel=0.1)
    delayed = (task.run_after and way not in {"redrive", "restart"}) or (task.debounce and way in DEBOUNCING_WAYS)
    assert (found.state == "delayed") == bool(delayed)
    bound = constraints.read(found.constraints).rules
    keys = [(rule.option, ANY if rule.merges_calls else "key") for rule in task.rules]  # A debounce key is a hash.
    assert [(rule.option, rule.key) for rule in bound] == ([] if way == "callback" else keys)
    assert (MASK in repr(result), SECRET in repr(result)) == (bool(task.sensitive), not task.sensitive)
    assert SECRET in json.dumps(result.args)
