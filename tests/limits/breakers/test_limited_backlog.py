"""The backlog of a concurrency limit moves to an open breaker, and back, in pages and in order."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from django_pgbus import (
    TryLater,
    circuit_breaker,
    enqueue_many,
    ensures_uniqueness,
    limits_concurrency,
    set_concurrency_limit,
    task,
)
from django_pgbus.limits.breakers import hooks, state
from django_pgbus.limits.breakers.models import Breaker
from django_pgbus.models import Archived, BlockedExecution, Message, Slot
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.task import changed
from django_pgbus.testing import run_enqueued
from tests.support.constrained import as_first_worker_without
from tests.support.queueing import claim
from tests.support.running import run_burst
from tests.support.sessions import sessions

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), pytest.mark.django_db(transaction=True)]

DOWN: set[str] = set()
SENT: list[int] = []

limit = limits_concurrency(to=2, key="mailer")
limit_with_shares = limits_concurrency(to=2, key="mailer-with-turns", share_by=lambda customer: customer)
breaker = circuit_breaker(key=lambda service: service, on=ConnectionError)


def call(service, number):
    if service in DOWN:
        raise TryLater(3600)
    SENT.append(number)


@limit
@breaker
@task
def send(service, customer, number):
    call(service, number)


@limit
@breaker
@task
def fetch(service, customer, number):
    SENT.append(number)


@limit_with_shares
@breaker
@task
def send_in_turn(service, customer, number):
    call(service, number)


@limits_concurrency(to=1, key=lambda customer: f"customer-{customer}")
@breaker
@task
def send_for_customer(service, customer, number):
    call(service, number)


@limit
@breaker
@ensures_uniqueness(key=lambda customer: f"customer-{customer}", strategy="while_executing", on_conflict="keep_last")
@task
def send_latest(service, customer, number):
    call(service, number)


@pytest.fixture(autouse=True)
def _outage():
    for memory in (DOWN, SENT, hooks._last_seen_by_key, hooks._needs_reset_by_key):
        memory.clear()
    DOWN.add("down")


def enqueue(what, numbers, service="down", customer=lambda number: "acme"):
    enqueue_many(what, [((service, customer(number), number), {}) for number in numbers])


def statements_of_work():
    with CaptureQueriesContext(connection) as queries:
        run_enqueued(raise_failures=False)
    return len(queries)


def waits():
    return set(BlockedExecution.objects.values_list("waits_for", "key"))


@pytest.mark.parametrize(
    ("what", "customer"),
    [(send, lambda number: "acme"), (send_in_turn, lambda number: number % 3), (send_in_turn, lambda number: number)],
)
def test_an_outage_costs_no_statement_for_each_parked_job(what, customer):
    enqueue(what, range(300), customer=customer)
    assert statements_of_work() < 150
    assert (waits(), Slot.objects.count(), Message.objects.count()) == ({("breaker", "down")}, 0, 0)
    jobs = list(BlockedExecution.objects.extra(select={"text": "constraints::text"}))
    assert len(jobs) == 300
    assert all(constraints.read(job.text).parked_in_outage and job.attempts == 0 for job in jobs)


def test_the_backlogs_of_many_keys_follow_together():
    enqueue(send_for_customer, range(300), customer=lambda number: number % 30)
    Breaker.objects.create(key="down", opened_at=Now(), next_at=Now() + timedelta(hours=1))
    pick_up(claim(worker=UNREGISTERED_WORKER))
    assert (waits(), Message.objects.count()) == ({("breaker", "down")}, 0)


def test_a_share_behind_a_long_backlog_follows_too(monkeypatch):
    monkeypatch.setattr(state, "JOBS_PER_PAGE", 100)
    enqueue(send_in_turn, range(110), "up", lambda number: "big")
    enqueue(send_in_turn, range(100))
    run_enqueued(raise_failures=False, limit=111 + 3)
    assert (len(SENT), waits()) == (110, {("breaker", "down")})


def test_jobs_with_another_breaker_go_on_in_their_order():
    for number in range(20):
        enqueue(send, [number], "down" if number % 2 else "up")
    run_enqueued(raise_failures=False)
    assert (SENT, waits()) == (list(range(0, 20, 2)), {("breaker", "down")})


def test_the_jobs_of_a_task_that_has_lost_its_breaker_do_not_follow(monkeypatch):
    enqueue(send, range(5))
    enqueue(fetch, range(5, 10))
    monkeypatch.setitem(globals(), "fetch", changed(fetch, breaker=None))
    with as_first_worker_without("breaker", fetch):
        run_enqueued(raise_failures=False)
    assert list(range(5, 10)) == SENT


def test_a_locked_job_is_skipped():
    enqueue(send, range(10))
    last = BlockedExecution.objects.latest("id").id
    with sessions(1) as other:
        other.open()
        other.do(lambda: list(BlockedExecution.objects.filter(id=last).select_for_update()))
        run_enqueued(raise_failures=False)
        assert list(BlockedExecution.objects.filter(waits_for="semaphore").values_list("id", flat=True)) == [last]
        other.commit()


def test_after_the_outage_the_backlog_waits_for_its_slots_at_once():
    enqueue(send, range(50))
    run_enqueued(raise_failures=False)
    assert state.resume("down")
    assert (waits(), Slot.objects.count(), Message.objects.count()) == ({("semaphore", "mailer")}, 2, 2)


@pytest.mark.parametrize("page_size", [7, 1000])
def test_after_the_outage_the_jobs_run_in_their_order(page_size, monkeypatch):
    monkeypatch.setattr(state, "JOBS_PER_PAGE", page_size)
    enqueue(send, range(15))
    enqueue(fetch, range(15, 30))
    run_enqueued(raise_failures=False)
    DOWN.clear()
    set_concurrency_limit("mailer", 1)  # Two jobs that hold slots may start in either order.
    state.resume("down")
    assert run_burst(threads=1) == 0
    assert (SENT, Archived.objects.count()) == (list(range(30)), 30)


def test_after_the_outage_no_share_waits_for_the_pages_of_another(monkeypatch):
    enqueue(send_in_turn, range(50), customer=lambda number: "big")
    enqueue(send_in_turn, range(50, 53), customer=lambda number: "small")
    run_enqueued(raise_failures=False)
    monkeypatch.setattr(state, "JOBS_PER_PAGE", 10)
    state.resume("down")
    still_stopped = BlockedExecution.objects.filter(waits_for="breaker")
    assert len(still_stopped) > 30
    assert not [job for job in still_stopped if "small" in job.payload]


def test_a_job_that_replaces_another_does_not_follow_and_waste_a_probe():
    for number in range(20):
        send_latest.enqueue("down", number % 10, number)
    run_enqueued(raise_failures=False)
    assert BlockedExecution.objects.filter(waits_for="breaker").count() <= 10


def test_followers_are_released_if_the_breaker_has_closed_meanwhile(monkeypatch):
    park_followers = state.park_followers

    def close_first(lines):
        monkeypatch.setattr(state, "park_followers", park_followers)
        DOWN.clear()
        Breaker.objects.all().delete()
        park_followers(lines)

    monkeypatch.setattr(state, "park_followers", close_first)
    enqueue(send, range(10))
    run_enqueued(raise_failures=False)
    assert sorted(SENT) == list(range(10))


@pytest.mark.django_db
def test_the_test_helpers_run_a_backlog_through_an_outage_without_commits():
    enqueue(send, range(10))
    run_enqueued(raise_failures=False)
    DOWN.clear()
    run_enqueued(include_delayed=True)
    assert sorted(SENT) == list(range(10))
