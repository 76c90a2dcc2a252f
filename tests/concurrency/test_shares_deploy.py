"""A deploy adds, changes or removes shares while jobs are parked. This process plays each release in turn."""

from __future__ import annotations

from dataclasses import replace

import pytest

from django_pgbus import Limit, limits_concurrency, publish, subscribe, task
from django_pgbus.concurrency import shares
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.limits import promoting
from django_pgbus.models import BlockedExecution
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.jobs import constraints
from django_pgbus.tasks.registry import task_rules
from django_pgbus.tasks.task import changed
from django_pgbus.testing import deliver_published, run_enqueued
from tests.events.examples import nobody_subscribed as nobody_subscribed
from tests.support.constrained import enqueue, parked, run, slots
from tests.support.queueing import COMMITTED, complete
from tests.support.sessions import execute, sessions

pytestmark = COMMITTED
PATH = f"{__name__}.fetch"
PLAIN = Limit(to=1, key="deployed-vendor")
SHARED = replace(PLAIN, share_by=lambda customer: customer)
calls = []


@task
def fetch(customer):
    calls.append(customer)


@subscribe("backlog.fetched")
@limits_concurrency(to=1, key="deployed-vendor", share_by=lambda event: event.payload)
def on_fetched(event):
    calls.append(event.payload)


@pytest.fixture(autouse=True)
def deploy(monkeypatch):
    """Return a function that gives this process's `fetch` a limit."""
    plain = fetch

    def deploy(limit):
        monkeypatch.setitem(globals(), "fetch", changed(plain, limit=limit))
        monkeypatch.setitem(task_rules["limit"], PATH, limit)
        runnable.forget()

    calls.clear()
    monkeypatch.setattr(shares, "PAGE_SIZE", 4)
    monkeypatch.setattr(shares, "MAX_PAYLOADS", 3)
    deploy(PLAIN)
    yield deploy
    runnable.forget()


def finish_pass(sweep=None):
    sweep = sweep or shares.BacklogSweep()
    while sweep.sweep() == shares.PAGE_SIZE:
        pass


def parked_shares():
    rows = BlockedExecution.objects.order_by("id")
    return [constraints.read(row.constraints).get(BoundLimit).share_name for row in rows]


def test_a_small_customer_behind_a_backlog_is_served_soon(deploy):
    for customer in ["big"] * 12 + ["small"]:
        enqueue(fetch, customer)
    deploy(SHARED)
    finish_pass()
    run_enqueued()
    assert calls.index("small") <= 1
    assert (len(calls), parked()) == (13, [])


def test_a_claim_binds_only_its_own_job(deploy):
    for customer in ["big"] * 5 + ["small"]:
        enqueue(fetch, customer)
    deploy(SHARED)
    run_enqueued()
    assert calls == ["big"] * 5 + ["small"]


def test_every_priority_and_scheduled_jobs_get_shares(deploy):
    enqueue(fetch, "holder")
    enqueue(fetch.using(priority=-5), "low")
    enqueue(fetch.using(priority=5), "high")
    enqueue(fetch, "later", after=3600)
    deploy(SHARED)
    finish_pass()
    assert parked_shares() == ["low", "high", "later"]


@pytest.mark.usefixtures("nobody_subscribed")
def test_the_backlog_of_a_handler_gets_shares(monkeypatch):
    handler = handlers[f"{__name__}.on_fetched"]
    subscriptions.declare([handler])
    enqueue(fetch, "holder")
    holder = run()
    with monkeypatch.context() as older_code:
        older_code.setitem(handlers, handler.path, replace(handler, limit=replace(handler.limit, share_by=None)))
        for customer in ["big"] * 5 + ["small"]:
            publish("backlog.fetched", customer)
        deliver_published()
    assert parked_shares() == [""] * 6
    runnable.forget()
    finish_pass()
    assert parked_shares() == ["big"] * 5 + ["small"]
    complete(holder)
    deliver_published()
    assert calls.index("small") <= 2


def test_a_sweep_binds_one_page_and_another_process_finishes(deploy):
    for _ in range(11):
        enqueue(fetch, "big")
    deploy(SHARED)
    shares.BacklogSweep().sweep()
    assert parked_shares() == ["big"] * 4 + [""] * 6
    finish_pass()
    assert parked_shares() == ["big"] * 10


def test_later_jobs_of_older_code_get_shares_and_no_job_is_read_again(deploy):
    older = fetch
    deploy(SHARED)
    for _ in range(7):
        enqueue(fetch, "new")
    sweep = shares.BacklogSweep()
    assert [sweep.sweep() for _ in range(3)] == [4, 2, 0]
    enqueue(older, "old")
    assert sweep.sweep() == 1
    assert parked_shares()[-1] == "old"


def test_a_share_that_was_hidden_in_the_backlog_takes_the_free_slot(deploy):
    first = enqueue(changed(fetch, limit=SHARED), "big")
    big, small = enqueue(fetch, "big"), enqueue(fetch, "small")
    deploy(replace(SHARED, to=2, each=1))
    finish_pass()
    assert set(slots()) == {first, small}
    assert big in parked()


def test_a_locked_job_gets_its_share_in_the_next_pass(deploy):
    _, locked, _ = (enqueue(fetch, customer) for customer in "abc")
    deploy(SHARED)
    sweep = shares.BacklogSweep()
    with sessions() as other:
        other.open()
        other.sql(f"SELECT 1 FROM pgbus_blocked_executions WHERE id = {locked} FOR UPDATE")
        finish_pass(sweep)
        assert parked_shares() == ["", "c"]
        other.commit()
    finish_pass(sweep)
    assert parked_shares() == ["b", "c"]


def test_a_damaged_job_neither_stops_the_sweep_nor_keeps_it_busy(deploy):
    _, damaged, _ = (enqueue(fetch, customer) for customer in "abc")
    execute("UPDATE pgbus_blocked_executions SET payload = '[]' WHERE id = %s", [damaged])
    deploy(SHARED)
    sweep = shares.BacklogSweep()
    assert [sweep.sweep() for _ in range(3)] == [2, 2, 0]
    assert parked_shares() == ["", "c"]


def test_a_project_without_shares_runs_no_statement(monkeypatch, django_assert_num_queries):
    for _ in range(3):
        enqueue(fetch, "big")
    without_shares = [declared for declared in shares.declared_limits() if not declared.limit.share_by]
    monkeypatch.setattr(shares, "declared_limits", lambda: without_shares)
    with django_assert_num_queries(0):
        shares.BacklogSweep().sweep()


@pytest.mark.parametrize(
    ("limit", "held"), [(replace(SHARED, to=4, each=3), 3), (replace(SHARED, to=4), 4), (replace(PLAIN, to=4), 4)]
)
def test_raising_or_removing_the_cap_applies_to_the_backlog(deploy, limit, held):
    deploy(replace(SHARED, to=4, each=2))
    for _ in range(6):
        enqueue(fetch, "big")
    assert len(slots()) == 2
    deploy(limit)
    promoting.promote_parked(["deployed-vendor"])
    assert len(slots()) == held
    enqueue(fetch, "newer")
    run_enqueued()
    assert (len(calls), parked()) == (7, [])


def test_lowering_the_cap_applies_to_the_backlog(deploy):
    deploy(replace(SHARED, to=4, each=3))
    for _ in range(6):
        enqueue(fetch, "big")
    deploy(replace(SHARED, to=4, each=1))
    execute("DELETE FROM pgbus_semaphore_slots")
    promoting.promote_parked(["deployed-vendor"])
    assert len(slots()) == 1


def test_a_whole_new_limit_gives_the_backlog_its_shares(deploy):
    for customer in ["big"] * 6 + ["small"]:
        enqueue(changed(fetch, limit=None), customer)
    deploy(SHARED)
    run_enqueued()
    assert calls.index("small") <= 2
    assert len(calls) == 7
