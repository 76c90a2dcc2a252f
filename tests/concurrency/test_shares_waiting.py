"""A job that keeps coming back, or whose slot was released, never waits for a backlog that cannot take the slot."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import replace

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import Limit, concurrency, enqueue_many, set_concurrency_limit, task
from django_pgbus.models import BlockedExecution, Delayed, Message
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.jobs import blocked_executions, hooks, recover
from django_pgbus.storage.jobs.parked_sql import GIVES_WAY_FROM
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.registry import task_rules
from django_pgbus.tasks.task import changed
from django_pgbus.testing import run_enqueued
from tests.support.constrained import claim_and_pick_up, enqueue, make_parked_due, parked, run, slots
from tests.support.queueing import COMMITTED, complete, fail, make_due, snooze, state
from tests.support.sessions import execute

pytestmark = COMMITTED
KEY = "waiting-vendor"


@task
def call(customer): ...


@pytest.fixture
def limit(monkeypatch):
    """Return a function that gives `call` a limit, by default with a share for each customer."""
    plain = call

    def limit(to, each=None, **changes):
        rule = replace(Limit(to=to, key=KEY, share_by=lambda customer: customer, each=each), **changes)
        monkeypatch.setitem(globals(), "call", changed(plain, limit=rule))
        monkeypatch.setitem(task_rules["limit"], f"{__name__}.call", rule)
        runnable.forget()

    yield limit
    runnable.forget()


def enqueue_for(customers, **options):
    return [enqueue(call.using(**options), customer) for customer in customers]


def pause(queue):
    execute("INSERT INTO pgbus_queue_states (queue, paused_at) VALUES (%s, now())", [queue])


def is_postponed(id):
    return BlockedExecution.objects.filter(id=id, due_at__isnull=False).exists()


def comes_back(delivery, how):
    """End a run of an old job, and let the job ask for a slot again at a delivery number at which it gives way."""
    how(delivery, delay=60)
    for model in (Delayed, BlockedExecution):
        model.objects.filter(id=delivery.id).update(delivery=GIVES_WAY_FROM, enqueued_at="2000-01-01T00:00Z")
    make_due(delivery.id)
    make_parked_due(delivery.id)
    execute("UPDATE pgbus_blocked_executions SET parked_at = now() - interval '1 minute' WHERE id <> %s", [delivery.id])
    recover.move_due(["default"])
    claim_and_pick_up(worker=UNREGISTERED_WORKER)


@pytest.mark.parametrize("how", [snooze, fail])
def test_a_job_does_not_give_way_to_another_share(limit, how):
    limit(to=3, each=2)
    (polling,) = enqueue_for("a")
    delivery = run(worker=UNREGISTERED_WORKER)
    enqueue_for("bbbb")
    comes_back(delivery, how)
    assert polling in slots()


@pytest.mark.parametrize("how", [snooze, fail])
@pytest.mark.parametrize(
    ("options", "gives_way"),
    [({}, True), ({"queue_name": "slow"}, True), ({"queue_name": "urgent"}, False), ({"priority": -1}, False)],
)
def test_a_job_gives_way_to_its_own_share_behind_the_backlog_of_another(limit, how, options, gives_way):
    limit(to=1)
    (polling,) = enqueue_for("a")
    delivery = run(worker=UNREGISTERED_WORKER)
    enqueue_many(call, [(["b"], {})] * 150)
    enqueue_for("a", **options)
    pause("urgent")
    comes_back(delivery, how)
    assert is_postponed(polling) is gives_way


def recheck(id):
    """Let the time for two checks of a released job pass."""
    for _ in range(2):
        if is_postponed(id):
            make_parked_due(id)
        recover.move_due(["default"])


@contextmanager
def releasing():
    """Yield a job of share "a" that holds the only slot in use. Release it behind the jobs that the block enqueues."""
    (released,) = enqueue_for("a")
    set_concurrency_limit(KEY, 0)
    yield released
    assert concurrency.release(KEY) == 1
    set_concurrency_limit(KEY, None)


@pytest.mark.parametrize(
    ("to", "each", "earlier", "later", "waits"),
    [
        (3, 2, "bbbb", "", False),
        (3, 2, "bbbb", "cc", False),  # A later job has the slot that "b" cannot take.
        (3, 2, "bbbbcc", "", True),
        (3, 2, "aaaa", "", True),
        (1, None, "bbb", "", True),
        (1, 1, "bbb", "", True),  # "b" is at its cap, but can take the only slot again.
        (2, 1, "bbcc", "", True),
        (3, 1, "bbcc", "", False),
    ],
)
def test_a_released_job_waits_only_for_earlier_jobs_that_could_take_the_slot(limit, to, each, earlier, later, waits):
    limit(to, each)
    with releasing() as released:
        enqueue_for(earlier)
    enqueue_for(later)
    recheck(released)
    assert is_postponed(released) is waits
    assert (released in slots()) is not (waits or bool(later))


def test_a_released_job_waits_for_a_share_behind_a_long_backlog_at_its_cap(limit):
    limit(to=3, each=2)
    with releasing() as released:
        enqueue_many(call, [(["b"], {})] * 1100)
        enqueue_for("cc", queue_name="slow", priority=-1)
    recheck(released)
    assert is_postponed(released)

    pause("slow")
    recheck(released)
    assert not is_postponed(released)


def test_a_released_job_goes_by_the_cap_that_is_declared_now(limit):
    limit(to=3)
    with releasing() as released:
        enqueue_for("bbbbb")
        limit(to=3, each=2)
    recheck(released)
    assert released in slots()


def test_a_released_job_runs_after_the_earlier_jobs_of_all_shares(limit):
    limit(to=1)
    with releasing() as released:
        enqueue_for("bbcb")
    order = []
    for _ in range(5):
        recheck(released)
        order += complete(run(worker=UNREGISTERED_WORKER))
    assert order[-1] == released


def test_a_released_job_without_shares_costs_no_further_statement(limit):
    limit(to=1, share_by=None)
    with releasing() as released:
        enqueue_for("bbb")
    make_parked_due(released)
    with CaptureQueriesContext(connection) as queries:
        recover.move_due(["default"])
    assert is_postponed(released)
    assert not any("SET released" in query["sql"] or "AS slots_held" in query["sql"] for query in queries)


def test_a_job_expires_while_its_share_is_at_its_cap(limit):
    limit(to=3, each=2)
    enqueue_for("aa")
    (expiring,) = enqueue_for("a", expires=3600)
    assert parked() == [expiring]
    execute("UPDATE pgbus_blocked_executions SET deadline = deadline - 7200, enqueued_at = now() - interval '2 hours'")
    Message.objects.update(queue="slow")
    run_enqueued(queues=["default"])
    assert state(expiring) == "discarded"


def pages_of_a_check(released):
    pages = "SELECT sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class WHERE relname LIKE 'pgbus%%'"
    execute("ANALYZE pgbus_blocked_executions")
    make_parked_due(released)
    with transaction.atomic():
        [(before,)] = execute(pages)
        hooks.promote(blocked_executions.make_due(["default"]))
        [(after,)] = execute(pages)
    assert is_postponed(released)
    return after - before


def test_the_check_of_a_released_job_does_not_read_the_backlog(limit):
    limit(to=1)
    with releasing() as released:
        enqueue_many(call, [([customer], {}) for customer in "bc" * 1000])
    pages = pages_of_a_check(released)
    enqueue_many(call, [([customer], {}) for customer in "bc" * 5000])
    assert pages_of_a_check(released) < 1.5 * float(pages)
