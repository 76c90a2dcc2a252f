"""A slot passes to the next job whatever its task, and circuit breakers still see every failure and success."""

from __future__ import annotations

import pytest

from django_pgbus import Batch, circuit_breaker, ensures_uniqueness, limits_concurrency, limits_rate, task
from django_pgbus.limits.breakers import hooks
from django_pgbus.limits.breakers.models import Breaker
from django_pgbus.models import Archived, BlockedExecution, Message, Slot
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.task import changed
from tests.support.handover import hand_over
from tests.support.queueing import COMMITTED, claim, state

pytestmark = COMMITTED

# One key with and without shares, as during a deploy. The system checks refuse that for a constant key.
KEY = "vendor"
limit = limits_concurrency(to=1, key=lambda customer: KEY)
limit_with_shares = limits_concurrency(to=1, key=lambda customer: KEY, share_by=lambda customer: customer)
breaker = circuit_breaker(key=lambda customer: f"vendor-{customer}", on=ConnectionError, after=2)


@task
def apologize(customer): ...


@limit
@task
def plain(customer): ...


@limit
@task
def other(customer): ...


@limit
@breaker
@task
def guarded(customer): ...


@limit
@ensures_uniqueness(key=lambda customer: f"unique-{customer}")
@task(on_failure=apologize)
def unique(customer): ...


@limits_concurrency(to=1, key=lambda customer: KEY, on_retry="release")
@task
def releasing(customer): ...


@limit
@limits_rate(to=1, per=3600)
@task
def paced(customer): ...


@limit_with_shares
@task
def shared(customer): ...


@limit_with_shares
@breaker
@task
def shared_and_guarded(customer): ...


@limits_concurrency(to=2, key="wide")
@task
def wide(customer): ...


@limits_concurrency(to=2, key="wide")
@task
def narrowed(customer): ...


@pytest.fixture(autouse=True)
def _forget_breakers():
    hooks._last_seen_by_key.clear()
    hooks._needs_reset_by_key.clear()


def start(what, customer="first"):
    what.enqueue(customer)
    [run] = pick_up(claim(worker=UNREGISTERED_WORKER)).taken
    return run


def park(what, customer="second"):
    return int(what.enqueue(customer).id)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (plain, other),
        (plain, guarded),
        (guarded, plain),
        (guarded, guarded),
        (plain, unique),
        (unique, guarded),
        (plain, releasing),
        (shared, shared_and_guarded),
        (shared_and_guarded, shared_and_guarded),
    ],
)
@pytest.mark.parametrize("customer", ["second", 'é", "name": "\\'])
def test_the_next_job_starts_after_one_statement(first, second, customer, django_assert_max_num_queries):
    run, waiting = start(first), park(second, customer)
    # A key with shares is checked again, and so is a uniqueness key that was freed.
    with django_assert_max_num_queries(2 if first in (shared, shared_and_guarded, unique) else 1):
        [next_run] = hand_over(run)
        assert hooks.may_start(next_run)
    assert (state(run.id), next_run.id, Slot.objects.get().message_id) == ("succeeded", waiting, waiting)


@pytest.mark.parametrize(("first", "second"), [(plain, paced), (plain, shared), (shared, plain)])
def test_a_job_that_needs_more_or_takes_other_turns_goes_through_its_queue(first, second):
    run, waiting = start(first), park(second)
    assert hand_over(run) == []
    assert (state(waiting), Slot.objects.get().message_id) == ("ready", waiting)


@pytest.mark.parametrize("what", [guarded, shared_and_guarded])
def test_a_job_whose_breaker_has_counted_a_failure_is_not_leased(what):
    run, waiting = start(what), park(what, 'é"')
    Breaker.objects.create(key='vendor-é"', failures=1)
    assert hand_over(run) == []
    assert (state(run.id), state(waiting), Breaker.objects.count()) == ("succeeded", "ready", 1)


@pytest.mark.parametrize("what", [guarded, shared_and_guarded])
def test_a_success_resets_the_count_of_its_breaker(what):
    run, waiting = start(what), park(what)
    Breaker.objects.create(key="vendor-first", failures=1)
    hand_over(run)
    assert (state(run.id), state(waiting), Breaker.objects.count()) == ("succeeded", "ready", 0)


def test_a_success_that_was_handed_over_erases_no_later_failure():
    run, _ = start(guarded), park(guarded, "first")
    hooks.on_returned(run)
    [next_run] = hand_over(run)
    Breaker.objects.create(key="vendor-first", failures=1)  # as by a job in another process
    hooks.grant_uncounted_retry(next_run, ConnectionError(), may_retry=True)
    assert Breaker.objects.get().opened_at is not None


def test_a_member_with_a_breaker_is_counted_in_its_batch():
    with Batch(on_success=apologize):
        guarded.enqueue("first")
    [run] = pick_up(claim(worker=UNREGISTERED_WORKER)).taken
    waiting = park(guarded)
    assert [job.id for job in hand_over(run)] == [waiting]
    assert Message.objects.filter(task=apologize.module_path).exists()


def test_a_job_whose_task_now_declares_a_lower_limit_is_left_to_a_claim(monkeypatch):
    first, _ = start(wide), start(wide)
    waiting = park(narrowed)
    monkeypatch.setitem(globals(), "narrowed", changed(narrowed, limit=plain.limit))
    assert hand_over(first) == []
    assert Message.objects.values_list("leased_until", "attempts").get(id=waiting) == (None, 0)
    assert (Archived.objects.count(), BlockedExecution.objects.count()) == (1, 0)
