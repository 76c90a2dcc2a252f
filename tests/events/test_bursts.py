"""While a worker parks a burst of events, a job that has got a slot of their key goes before the rest."""

from __future__ import annotations

import threading
from dataclasses import replace

import pytest
from asgiref.sync import sync_to_async

from django_pgbus import (
    Limit,
    enqueue_many,
    limits_concurrency,
    publish,
    publish_many,
    set_concurrency_limit,
    subscribe,
    task,
)
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, BlockedExecution, Message
from django_pgbus.storage.jobs.constraints import Constraints
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import COMMITTED, claim, put
from tests.support.running import run_burst
from tests.support.settlements import completer as completer
from tests.support.settlements import requeued, success

pytestmark = COMMITTED

KEY = "burst"
QUEUES = "@events,@later"
BUFFERED = 500  # more than a worker has claimed and not begun
BURST = 3000  # more than a worker claims before it must store an outcome
STEPS: list[str] = []
OTHER_HAS_RUN = threading.Event()


@pytest.fixture(autouse=True)
def _declared(nobody_subscribed):
    STEPS.clear()
    OTHER_HAS_RUN.clear()
    subscriptions.declare(handler for path, handler in handlers.items() if path.startswith(f"{__name__}."))


def key(event):
    STEPS.append("key")
    return KEY


def run_once():
    STEPS.append("holder")
    set_concurrency_limit(KEY, 0)  # The burst stays parked, which keeps the test short.


@limits_concurrency(to=1, key=key)
@subscribe("burst.plain")
def plain(event):
    run_once()


@limits_concurrency(to=1, key=key, share_by=lambda event: event.payload["n"] % 3)
@subscribe("burst.shares", idempotent=True)
def in_shares(event):
    run_once()


@limits_concurrency(to=1, key=key)
@subscribe("burst.async")
async def asynchronous(event):
    await sync_to_async(run_once)()


@limits_concurrency(to=1, key=KEY)
@subscribe("burst.neighbor")
def neighbor(event):
    run_once()


@limits_concurrency(to=1, key=KEY)
@subscribe("burst.unimportant", priority=-1)
def unimportant(event):
    run_once()


@limits_concurrency(to=1, key=KEY)
@subscribe("burst.elsewhere", queue_name="later")
def elsewhere(event):
    run_once()


@limits_concurrency(to=1, key=lambda: key(None))
@task
def limited_task():
    run_once()


@task
def unlimited_task(): ...


@limits_concurrency(to=4, key=key)
@subscribe("burst.slow", max_attempts=1)
def slow(event):
    if not OTHER_HAS_RUN.wait(30):
        set_concurrency_limit(KEY, 0)  # Let the worker end.
        raise TimeoutError


@subscribe("burst.other")
def other(event):
    set_concurrency_limit(KEY, 0)
    OTHER_HAS_RUN.set()


def park(topic, count):
    set_concurrency_limit(KEY, 0)
    publish_many([(topic, {"n": 0})] * count)
    assert run_burst(QUEUES) == 0


def queue_burst(topic):
    publish_many([(topic, {"n": n}) for n in range(BURST)])
    STEPS.clear()


def keys_after_holder():
    return STEPS[STEPS.index("holder") :].count("key")


def run_with_holder_behind_burst(holder, burst):
    park(holder, 1)
    queue_burst(burst)
    set_concurrency_limit(KEY, 1)  # The parked job gets the slot, and joins the end of its queue.
    assert run_burst(QUEUES) == 0
    assert list(Archived.objects.values_list("outcome", "attempts")) == [("succeeded", 1)]
    assert BlockedExecution.objects.count() == BURST


@pytest.mark.parametrize(
    ("holder", "burst"), [("plain", "plain"), ("shares", "shares"), ("async", "async"), ("neighbor", "plain")]
)
@fails_if(without_code("self.handover.before_parking(gained)", fault="the job waits at the end of its queue"))
def test_a_job_with_a_slot_runs_before_the_rest_is_parked(holder, burst):
    run_with_holder_behind_burst(f"burst.{holder}", f"burst.{burst}")
    assert keys_after_holder() > BUFFERED


def test_the_limit_of_a_task_that_has_a_backlog_is_used_while_it_is_bound():
    enqueue_many(unlimited_task, [([], {})] * BURST)
    Message.objects.update(task=limited_task.module_path)
    assert run_burst() == 0
    assert keys_after_holder() > BUFFERED


def test_a_success_is_not_stored_behind_a_burst(completer):
    put(601)
    *burst, finished = claim(limit=601)
    gained = Constraints(rules=(Limit(to=1).bind_call(KEY, ""),)).text()
    completer.settle(*(replace(requeued(job), gained=gained) for job in burst), success(finished))
    assert list(Archived.objects.values_list("id", flat=True)) == [finished.id]
    assert len(completer) > 0


@pytest.mark.parametrize("holder", ["burst.unimportant", "burst.elsewhere"])
def test_a_job_takes_no_turn_in_another_queue_or_priority(holder):
    run_with_holder_behind_burst(holder, "burst.plain")
    assert keys_after_holder() <= BUFFERED


@pytest.mark.parametrize("threads", [1, 2, 4])
def test_jobs_with_slots_leave_a_thread_to_the_rest_of_the_queue(threads):
    park("burst.slow", 4)
    queue_burst("burst.slow")
    publish("burst.other", {})
    set_concurrency_limit(KEY, 4)
    assert run_burst(QUEUES, threads=threads) == 0
    assert OTHER_HAS_RUN.is_set()
    assert BlockedExecution.objects.count() + Archived.objects.filter(outcome="succeeded").count() == BURST + 5
