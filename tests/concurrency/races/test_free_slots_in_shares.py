"""A single job with a share takes a free slot as cheaply as any other, without exceeding `each` or going out of turn."""

from __future__ import annotations

from contextlib import nullcontext

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import limits_concurrency, task
from django_pgbus.limits import admission_single, first_slot
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from tests.support.constrained import enqueue, parked, run, slots
from tests.support.guards import skipping_promotion_check
from tests.support.mutations import fails_if, without_in_function
from tests.support.queueing import COMMITTED, claim_one, complete
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]

either_way = pytest.mark.parametrize("atomic", [False, True], ids=["autocommit", "atomic"])


@limits_concurrency(to=3, key="one each", share_by=lambda customer: customer, each=1)
@task
def one_each(customer): ...


@limits_concurrency(to=2, key="no cap", share_by=lambda customer: customer)
@task
def no_cap(customer): ...


@task
def plain(): ...


def send(customer, atomic):
    with transaction.atomic() if atomic else nullcontext():
        return enqueue(one_each, customer)


def count_statements(queries):
    return sum(query["sql"] not in ("BEGIN", "COMMIT") for query in queries)


@either_way
def test_a_job_for_a_free_slot_takes_few_statements(atomic):
    other = send("b", atomic)
    with CaptureQueriesContext(connection) as sent:
        id = send("a", atomic)
    assert (slots(), count_statements(sent)) == ({other: 1, id: 2}, 4 if atomic else 3)


@either_way
def test_a_job_of_a_full_share_is_parked_in_few_statements(atomic):
    first = send("a", atomic)
    with CaptureQueriesContext(connection) as sent:
        second = send("a", atomic)
    assert (slots(), parked()) == ({first: 1}, [second])
    assert count_statements(sent) <= 3


@either_way
def test_a_job_on_a_full_key_looks_up_no_holder(atomic):
    def count_lookups():
        execute("SELECT pg_stat_force_next_flush()")
        return execute("SELECT idx_scan + seq_scan FROM pg_stat_user_tables WHERE relid = 'pgbus_messages'::regclass")

    for customer in "abc":
        send(customer, atomic)
    before = count_lookups()
    id = send("d", atomic)
    assert (count_lookups(), parked()) == (before, [id])


@either_way
def test_a_new_job_does_not_overtake_a_parked_job_of_its_share(atomic):
    with skipping_promotion_check():
        first = enqueue(one_each, "a")
    second = send("a", atomic)
    assert (slots(), parked()) == ({first: 1}, [second])


@fails_if(without_in_function("pgbus_offer_share_slot", ("IF FOUND OR", "IF")))
def test_the_first_parked_job_does_not_overtake_a_share_that_holds_fewer():
    holder = enqueue(no_cap, "a")
    with sessions() as web, transaction.atomic():
        older = enqueue(no_cap, "a")
        with skipping_promotion_check():
            newer = web.do(enqueue, no_cap, "b")
    assert (slots(), parked()) == ({holder: 1, newer: 2}, [older])


@pytest.mark.parametrize("isolation", ["read committed", "repeatable read"])
@fails_if(without_in_function("pgbus_offer_share_slot", ("        free_slot := NULL;", "        NULL;")))
def test_a_share_that_fills_up_after_it_was_counted_gets_no_further_slot(isolation, monkeypatch):
    enqueue(one_each, "b")
    other = run(worker=UNREGISTERED_WORKER)
    complete(other)
    gate = "IF current_setting('application_name') = 'slow' THEN PERFORM pg_advisory_xact_lock_shared(4711); END IF;"
    without_in_function("pgbus_offer_share_slot", ("SELECT * FROM", f"{gate} SELECT * FROM"))(monkeypatch)
    monkeypatch.setattr(admission_single, "LOCK_TIMEOUT", "20s")
    with sessions() as web:
        web.do(execute, f"SET application_name = 'slow'; SET default_transaction_isolation = '{isolation}'")
        execute("SELECT pg_advisory_lock(4711)")
        try:
            sending = web.begin(enqueue, one_each, "a")
            web.wait_until_blocked()
            # The share gets the second slot, so that the first is free in the older snapshot too.
            enqueue(one_each, "b")
            other = run(worker=UNREGISTERED_WORKER)
            winner = enqueue(one_each, "a")
            complete(other)
        finally:
            execute("SELECT pg_advisory_unlock(4711)")
        loser = sending.result(20)
        web.do(execute, "RESET application_name; RESET default_transaction_isolation")
    assert (slots(), parked()) == ({winner: 2}, [loser])


def test_a_claimed_job_takes_its_first_slot_unless_its_share_is_full():
    enqueue(one_each, "a")
    sample = run(worker=UNREGISTERED_WORKER)
    gained = constraints.read(operations.find(sample.id).constraints)
    complete(sample)
    taken = []
    for _ in range(2):
        plain.enqueue()
        delivery = claim_one()
        delivery.task = sample.task
        taken.append(first_slot.take(delivery, gained, first_slot.FullKeys()))
    assert (taken, len(slots())) == ([True, False], 1)
