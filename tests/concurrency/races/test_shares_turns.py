"""The shares of a limit take turns. However a job gets its slot, both caps hold and no job starves."""

from __future__ import annotations

from collections import Counter
from itertools import permutations

import pytest
from django.db import transaction

from django_pgbus import enqueue_many, ensures_uniqueness, limits_concurrency, task
from django_pgbus.concurrency import operations, semaphore_slots
from django_pgbus.concurrency.policy import MAX_LIMIT, BoundLimit
from django_pgbus.limits import promoting
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs.operations import find
from django_pgbus.storage.queues import queue
from django_pgbus.storage.queues.fragments import SHARE
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from tests.support.constrained import claim_and_pick_up, enqueue, one, parked, slots
from tests.support.guards import run_without_blocking, skipping_promotion_check
from tests.support.handover import hand_over
from tests.support.queueing import COMMITTED, complete
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]

KEY = "vendor"


def same_key(*args):
    """A computed key hides from the system checks that these tasks disagree about shares."""
    return KEY


@limits_concurrency(to=3, key=same_key, share_by=lambda customer: customer, each=2)
@task
def call(customer: str) -> None: ...


@limits_concurrency(to=3, key=same_key, share_by=lambda customer: customer, each=1)
@task
def careful_call(customer: str) -> None: ...


@limits_concurrency(to=3, key=same_key)
@task
def call_without_share(customer: str) -> None: ...


@ensures_uniqueness(key=lambda customer: "report", strategy="while_executing", on_conflict="keep_last")
@limits_concurrency(to=3, key=same_key, share_by=lambda customer: customer, each=2)
@task
def newest_call(customer: str) -> None: ...


def holders():
    """Return how many slots each share holds."""
    return Counter(constraints.read(find(id).constraints).get(BoundLimit).share_name for id in slots())


def enqueue_for(customers, task=call):
    return [enqueue(task, customer) for customer in customers]


def start_ready():
    return claim_and_pick_up(worker=UNREGISTERED_WORKER).taken


def running(customers, task=call):
    enqueue_for(customers, task)
    return sorted(start_ready(), key=lambda run: run.id)


def promote():
    promoting.promote_parked([KEY])


def complete_and_claim(run):
    complete(run)
    return start_ready()


def hand_over_and_claim(run):
    return hand_over(run) + start_ready()


both_ways = pytest.mark.parametrize("finish", [complete_and_claim, hand_over_and_claim])


@both_ways
def test_a_slot_goes_to_the_share_that_holds_the_fewest(finish):
    _, _, last = running("aab")
    _, oldest_of_b, _ = enqueue_for("abb")
    assert [run.id for run in finish(last)] == [oldest_of_b]


@both_ways
def test_equal_shares_take_turns(finish):
    *_, run = running("xxy")
    customer_of = dict(zip(enqueue_for("aabbcc"), "aabbcc", strict=True))
    served = []
    for _ in customer_of:
        (run,) = finish(run)
        served.append(customer_of[run.id])
    assert served[:3] == served[3:]


@both_ways
def test_a_slot_stays_free_if_the_waiting_share_is_at_its_cap(finish):
    *_, other = running("aab")
    waiting = enqueue_for("a")
    assert (finish(other), holders(), parked()) == ([], {"a": 2}, waiting)


@both_ways
def test_a_job_without_a_share_does_not_wait_for_a_share_at_its_cap(finish):
    *_, run = running("aab")
    _, without_share = enqueue(call, "a"), enqueue(call_without_share, "")
    served = []
    for customer in "cde":
        enqueue(call, customer)
    for _ in range(4):
        (run,) = finish(run)
        served.append(run.id)
    assert without_share in served


@both_ways
@pytest.mark.parametrize(("stream", "single"), list(permutations([call, careful_call, call_without_share], 2)))
def test_no_job_starves_if_the_tasks_of_a_key_disagree(finish, stream, single):
    runs = running("abcab", stream)
    waiting = enqueue(single, "a")
    for customer in "abc" * 3:
        enqueue(stream, customer)
        runs += finish(runs.pop(0))
        assert len(slots()) <= 3
    assert waiting not in parked()


@pytest.mark.parametrize("text", ['"share": "0123456789abcdef', 'x", "share": "', 'x\\", "share": "', '"share'])
def test_a_key_or_a_share_that_looks_like_json_stays_text(text):
    plain, shared = enqueue(one, text), enqueue(call, text)
    share = constraints.read(find(shared).constraints).get(BoundLimit).share
    assert dict(execute(f"SELECT id, {SHARE} FROM pgbus_messages")) == {plain: "", shared: share}


def test_released_jobs_need_new_slots_within_the_cap():
    enqueue_for("aaaa")
    operations.release(KEY)
    assert len(start_ready()) == 2
    assert holders() == {"a": 2}


def test_a_successor_does_not_inherit_the_slot_of_another_share():
    runs = running("aa")
    _, successor = enqueue_for("ba", newest_call)
    assert (start_ready(), holders(), parked()) == ([], {"a": 2}, [successor])
    assert [run.id for run in complete_and_claim(runs[0])] == [successor]


def pages_of_a_pick():
    pages = "SELECT sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class WHERE relname LIKE 'pgbus%%'"
    pick = f"SELECT job_id FROM pgbus_next_in_turn('{KEY}', 1, {MAX_LIMIT}, '{{}}')"
    with transaction.atomic():
        [(before,)] = execute(pages)
        assert len(execute(pick)) == 1
        [(after,)] = execute(pages)
    return after - before


@pytest.mark.parametrize("queue_name", ["default", "paused"])
def test_a_pick_does_not_read_every_share(queue_name):
    running("aabab")
    among_two = pages_of_a_pick()
    queue.pause("paused")
    enqueue_many(call.using(queue_name=queue_name), [((str(customer),), {}) for customer in range(1000)])
    assert pages_of_a_pick() < among_two + 40


def test_a_promotion_beside_another_keeps_both_caps_and_loses_no_job():
    with skipping_promotion_check():
        enqueue_for("aaa")
    seen = semaphore_slots.find_promotable([KEY])
    with sessions() as other:
        other.do(promote)
    assert semaphore_slots.assign_slots(seen) == []
    assert holders() == {"a": 2}
    enqueue_for("bb")
    assert semaphore_slots.assign_slots(seen) == []
    assert holders() == {"a": 2, "b": 1}


@pytest.mark.parametrize("finish", [complete, hand_over])
def test_jobs_that_end_together_keep_the_cap_and_leave_no_slot_unused(finish):
    _, first, second = running("abc")
    enqueue_for("aad")
    with sessions() as other, transaction.atomic():
        hand_over(first)
        run_without_blocking(other, finish, second)
    assert holders() == {"a": 2, "d": 1}


def test_two_hand_overs_cannot_both_give_a_share_its_last_slot():
    _, first, second = running("abc")
    enqueue_for("aa")
    with sessions() as other, transaction.atomic():
        hand_over(first)
        assert run_without_blocking(other, hand_over, second) == []
    assert holders() == {"a": 2}


def test_a_share_whose_jobs_are_locked_does_not_hold_up_the_others():
    _, _, run = running("abc")
    locked, waiting = enqueue_for("da")
    with sessions() as other, transaction.atomic():
        execute("SELECT FROM pgbus_blocked_executions WHERE id = %s FOR UPDATE", [locked])
        assert [run.id for run in other.do(hand_over, run)] == [waiting]
