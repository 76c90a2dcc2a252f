"""By default, the dead letter of an ordered job halts its key until it is retried or discarded."""

from __future__ import annotations

import pytest

from django_pgbus import Batch, GiveUp, Limit, enqueue_many, ensures_uniqueness, limits_concurrency, task
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.limits.sweeps import PromotionSweep, SlotReaper
from django_pgbus.models import DeadLetter
from django_pgbus.runtime.execution import killed
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues import retention_sql
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks import redriving
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows import chain, gather, step
from tests.brokers.inbox_tasks import inbox_settings, job, message
from tests.support.constrained import enqueue, expire_job_and_slot_leases, keys, run, slots
from tests.support.queueing import COMMITTED, requeue_expired
from tests.support.running import run_burst
from tests.support.sessions import execute
from tests.support.terminal import pgbus
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = COMMITTED

DONE = []
FAILING = set()

in_order = limits_concurrency(to=1, key=lambda name: name[0], ordered=True)


@pytest.fixture(autouse=True)
def _reset(settings):
    settings.PGBUS = inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[plain.module_path])
    DONE.clear()
    FAILING.clear()
    FAILING.add("a1")


def work(name):
    if name in FAILING:
        raise GiveUp("The service is down.")
    DONE.append(name)


@in_order
@task(max_attempts=1)
def plain(name):
    work(name)


@in_order
@task
async def coroutine(name):
    work(name)


@in_order
@task(transactional=True)
def transactional(name):
    work(name)


@in_order
@task
def workflow(name):
    step("work", lambda: work(name))


@in_order
@ensures_uniqueness(key=lambda name: name, on_conflict="reject")
@task
def unique(name):
    work(name)


@in_order
@ensures_uniqueness(key=lambda name: name, on_conflict="discard")
@task
def unique_or_dropped(name):
    work(name)


@task
def parent(names):
    gather("children", [(plain, (name,)) for name in names])


@task
def last_link(result): ...


def in_a_batch(names):
    with Batch():
        for name in names:
            plain.enqueue(name)


def from_another_database(names):
    receiving.store(get_config().inboxes["default"], [message(name, job(plain, name)) for name in names])


def each_as(ordered_task):
    return lambda names: [ordered_task.enqueue(name) for name in names]


SENDERS = {
    **{one.name: each_as(one) for one in (plain, coroutine, transactional, workflow, unique)},
    "bulk": lambda names: enqueue_many(plain, [([name], {}) for name in names]),
    "batch": in_a_batch,
    "chain": lambda names: [chain((plain, (name,)), (last_link, ())).enqueue() for name in names],
    "child": parent.enqueue,
    "remote": from_another_database,
}


def drain():
    """Run the sweeps and every job that can run, and return the work that was done."""
    retention_sql.PURGE_DEAD_LETTERS.execute(age="0 seconds", after=0, limit=10)
    SlotReaper().reap()
    PromotionSweep().sweep()
    run_enqueued(include_delayed=True, raise_failures=False)
    return DONE


@pytest.mark.parametrize(("repair", "then"), [("retry", ["a1", "a2", "a3"]), ("cancel", ["a2", "a3"])])
@pytest.mark.parametrize("sender", SENDERS)
def test_a_dead_letter_halts_only_its_key_until_the_repair(sender, repair, then):
    SENDERS[sender](["a1", "a2", "b1", "a3"])
    drain()
    assert drain() == ["b1"]

    FAILING.clear()
    assert pgbus(repair, DeadLetter.objects.get().id).code == 0
    assert (drain(), slots()) == (["b1", *then], {})


def crash(delivery):
    execute("UPDATE pgbus_messages SET started = true, attempts = 100 WHERE id = %s", [delivery.id])
    expire_job_and_slot_leases(delivery)
    requeue_expired(delivery.id)
    run_burst()


def time_out(delivery):
    killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=1, ran_for=1.0, worker="w")


@pytest.mark.parametrize("lose", [crash, time_out])
def test_a_job_whose_process_was_lost_halts_its_key(lose):
    FAILING.clear()
    first, _ = enqueue(plain, "a1"), enqueue(plain, "a2")
    lose(run(worker=UNREGISTERED_WORKER))
    assert (drain(), DeadLetter.objects.get().id) == ([], first)


def test_a_retry_that_fails_halts_the_key_again():
    first, _ = enqueue(plain, "a1"), enqueue(plain, "a2")
    drain()
    redriving.redrive([first])
    drain()
    assert (drain(), slots()) == ([], {first: 1})


@pytest.mark.parametrize(("cancelled", "then"), [("dead letter", ["a2", "a1"]), ("newer job", ["a1", "a2"])])
@pytest.mark.parametrize("unique_task", [unique, unique_or_dropped], ids=lambda one: one.name)
def test_a_newer_job_can_take_the_uniqueness_key_of_a_halting_job(unique_task, cancelled, then):
    dead, _ = enqueue(unique_task, "a1"), enqueue(unique_task, "a2")
    drain()
    FAILING.clear()
    newer = enqueue(unique_task, "a1")

    refused = pgbus("retry", dead)
    assert (refused.code, newer != dead, drain()) == (1, True, [])
    assert f"{newer} holds its uniqueness key" in refused.out
    assert f"pgbus cancel {dead}" in refused.out

    if cancelled == "dead letter":
        operations.discard_dead([dead])
    else:
        operations.cancel([newer])
        redriving.redrive([dead])
    assert (drain(), slots(), keys()) == (then, {}, {})


@pytest.mark.parametrize(("stored", "declared", "done"), [("continue", None, ["a2"]), (None, "continue", [])])
def test_a_stored_job_keeps_its_rule(stored, declared, done):
    def declare(on_dead_letter):
        object.__setattr__(plain, "limit", Limit(to=1, key="a", ordered=True, on_dead_letter=on_dead_letter))

    original = plain.limit
    try:
        declare(stored)
        each_as(plain)(["a1", "a2"])
        declare(declared)
        assert drain() == done
    finally:
        object.__setattr__(plain, "limit", original)
