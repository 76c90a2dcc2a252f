"""A worker runs the next job of a concurrency key itself, unless that would be unfair or it is stopping."""

from __future__ import annotations

import threading
import time
import uuid
from types import SimpleNamespace
from unittest import mock

import pytest
from django.db import OperationalError

from django_pgbus import Batch, limits_concurrency, task
from django_pgbus.concurrency import handover, sql
from django_pgbus.models import Archived, Message, Slot
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.storage.jobs import claim
from django_pgbus.storage.jobs.outcomes import Success
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Level
from django_pgbus.worker.loops.consumer import Consumer
from django_pgbus.worker.loops.handover import Handover
from django_pgbus.worker.pools.prefetch import Prefetch
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.reports import Reporter
from django_pgbus.worker.shutdown import ShutdownStage
from tests.support.constrained import one, one_or_error, parked, run, slots, two
from tests.support.guards import started
from tests.support.queueing import COMMITTED
from tests.support.running import a_plan, a_worker, run_burst
from tests.support.waiting import until

pytestmark = COMMITTED

RAN = []


@pytest.fixture(autouse=True)
def _forget_runs():
    RAN.clear()


@limits_concurrency(to=1)
@task
def serial(name):
    RAN.append(name)


@task
def plain(name):
    RAN.append(name)


@task
def finished(*args, **kwargs):
    RAN.append("finished")


def enqueue_serial(count):
    return [int(serial.enqueue(number).id) for number in range(count)]


def after_first_statement(monkeypatch, function):
    """Call `function` in the completer when its first hand-over has committed and the reply has not been read."""
    statement = sql.HAND_OVER

    class Interrupted:
        def rows(self, **params):
            rows = statement.rows(**params)
            monkeypatch.setattr(sql, "HAND_OVER", statement)
            function()
            return rows

    monkeypatch.setattr(sql, "HAND_OVER", Interrupted())


def test_only_the_first_job_of_a_key_is_claimed(monkeypatch):
    claimed, pick_up = [], claim.pick_up
    monkeypatch.setattr(claim, "pick_up", lambda deliveries: claimed.extend(deliveries) or pick_up(deliveries))
    ids = enqueue_serial(10)
    assert run_burst(threads=12) == 0
    assert list(range(10)) == RAN
    assert [delivery.id for delivery in claimed] == ids[:1]
    assert list(Archived.objects.values_list("outcome", "attempts")) == [("succeeded", 1)] * 10
    assert slots() == {}


def test_the_members_of_a_batch_are_counted():
    with Batch(on_success=finished):
        enqueue_serial(3)
    assert run_burst() == 0
    assert RAN == [0, 1, 2, "finished"]


@pytest.mark.parametrize(("queues", "queue"), [("default", "default"), ("default,mail", "mail")])
def test_a_busy_key_does_not_overtake_waiting_jobs(queues, queue):
    serial.using(queue_name=queue).enqueue(0)
    serial.using(queue_name=queue).enqueue(1)
    for _ in range(10):
        plain.enqueue("plain")
    assert run_burst(queues, threads=1) == 0
    assert (len(RAN), RAN[-1]) == (12, 1)


def test_the_job_from_a_lost_reply_is_requeued_without_an_attempt(monkeypatch):
    def lose_reply():
        raise OperationalError("server closed the connection unexpectedly")

    after_first_statement(monkeypatch, lose_reply)
    enqueue_serial(3)
    assert run_burst(lease=600.0) == 0
    assert RAN == [0, 1, 2]
    assert set(Archived.objects.values_list("outcome", "attempts")) == {("succeeded", 1)}


def test_a_job_that_is_handed_over_during_a_shutdown_is_requeued(monkeypatch):
    committed, stopping = threading.Event(), threading.Event()
    after_first_statement(monkeypatch, lambda: (committed.set(), stopping.wait(20)))
    ids = enqueue_serial(3)
    with a_worker() as worker:
        assert committed.wait(20)
        assert handover.leased_to(worker.id, [Slot.objects.get().key])
        worker.asked.ask(ShutdownStage.DRAIN)
        until(lambda: worker.process._consumer.drained)
        stopping.set()
    assert (RAN, parked()) == ([0], ids[2:])
    assert list(Message.objects.values_list("id", "leased_until", "attempts")) == [(ids[1], None, 0)]
    assert list(Slot.objects.values_list("message_id", "leased_until")) == [(ids[1], None)]


def a_handover(*, busy=0, buffered=0):
    """Return a `Handover` whose one queue group has four threads and runs jobs of 10 ms, and that group."""
    group = QueueGroup(a_plan().queue_groups[0], mock.create_autospec(Executor), *[mock.Mock()] * 3, "test")
    group.threads = SimpleNamespace(jobs_taken=0, busy=busy, buffered=buffered, jobs_without_thread=buffered)
    group.prefetch = Prefetch(group.spec, group.threads)
    group.prefetch.after_run(0.01)
    group.claim_order.set_levels({Level("default", 0): False})
    group.put = mock.create_autospec(group.put)
    held = HeldDeliveries()
    shared = {"worker": uuid.uuid4(), "held": held, "reporter": Reporter(None, held), "stop_run": lambda job: None}
    consumer = Consumer(plan=a_plan(), queue_groups=[group], **shared)
    return Handover(lease=30.0, groups=[group], consumer=consumer, on_outcome=lambda outcome: None, **shared), group


def success(run):
    return Success(delivery=run, result="null", ran_for=0.01, ended=time.monotonic())


@pytest.mark.parametrize(("busy", "buffered", "kept"), [(3, 0, 8), (4, 4, 6), (4, 40, 0)])
def test_a_process_without_a_free_thread_shares_jobs_with_others(busy, buffered, kept):
    handover, group = a_handover(busy=busy, buffered=buffered)
    enqueue_serial(9)
    current = run()
    for _ in range(8):
        handover.complete([success(current)], time.monotonic())
        current = run() if Message.objects.get().leased_until is None else group.put.call_args.args[0][0]
    assert group.put.call_count == kept


@pytest.mark.parametrize(("buffered", "max_delay"), [(0, 0.0), (8, 0.01)])
def test_outcomes_are_hurried_once_a_job_has_waited_for_a_slot(buffered, max_delay):
    handover, _ = a_handover(buffered=buffered)
    alone, roomy, strict = (success(started(*job)) for job in ((one, "a"), (two, "b"), (one_or_error, "c")))
    assert [handover.max_delay(outcome) for outcome in (alone, roomy, strict)] == [None, float("inf"), None]
    handover.complete([strict], time.monotonic())
    assert handover.max_delay(roomy) == float("inf")
    for _ in range(2):
        two.enqueue("b")
    handover.complete([roomy], time.monotonic())
    assert handover.max_delay(alone) == pytest.approx(max_delay)
