"""
At most one job holds a key, also while other transactions take, free or clear it.

Taking a key waits for an open transaction that takes or frees the same key, because the result depends on its outcome.
"""

from __future__ import annotations

import threading
from concurrent.futures import as_completed

import pytest
from django.db import OperationalError, connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import ConcurrencyLimitExceeded, JobNotUnique, cancel, enqueue_many, set_concurrency_limit
from django_pgbus.limits import admission, admission_sql
from django_pgbus.models import Archived, Message, UniquenessKey
from django_pgbus.storage.jobs import end as job_end
from django_pgbus.storage.jobs import inserting
from django_pgbus.storage.jobs.outcomes import Rescheduled
from django_pgbus.tasks import lifecycle
from django_pgbus.uniqueness import keys as sweeps
from django_pgbus.uniqueness import keys as unique_keys
from django_pgbus.uniqueness.keys import discard_lock
from tests.support.constrained import (
    alone_and_one,
    enqueue,
    keys,
    parked,
    run,
    slots,
    unique,
    unique_and_one,
    unique_or_none,
    unique_with_shared_limit,
    unique_within,
)
from tests.support.factories import UniquenessKeyFactory
from tests.support.guards import outcome_of, run_without_blocking, started, waits
from tests.support.mutations import fails_if, without, without_in_function
from tests.support.queueing import COMMITTED, complete, dead_letter, requeue, state
from tests.support.sessions import execute, sessions
from tests.support.settlements import dead_lettered, retry, success
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.races]

LETS_ALL_IN = "pgbus_send_unique", ("IF job_id IS NULL THEN", "job_id := coalesce(job_id, 0); IF false THEN")


# --- enqueue against enqueue and settlement -----------------------------------------------------------


@pytest.mark.parametrize("end", ["commits", "rolls back"])
@fails_if(without_in_function(*LETS_ALL_IN))
def test_an_enqueue_waits_for_the_transaction_that_holds_its_key_and_wins_or_is_refused(end):
    enqueue(unique, "other")
    with sessions(2) as (ann, bob):
        ann.open()
        first = ann.do(enqueue, unique, "a")
        begun = bob.begin(enqueue, unique, "a")
        assert waits(bob, begun)
        if end == "commits":
            ann.commit()
            assert outcome_of(begun) is JobNotUnique
            assert keys()["a"] == first
        else:
            ann.roll_back()
            second = outcome_of(begun)
            assert keys()["a"] == second
    assert Message.objects.count() == len(keys()) == 2
    with sessions() as carl:
        assert outcome_of(carl.begin(enqueue, unique, "a")) is JobNotUnique


def test_a_dropped_duplicate_that_waited_returns_the_result_of_the_winner():
    with sessions(2) as (ann, bob):
        ann.open()
        first = ann.do(enqueue, unique_or_none, "a")
        begun = bob.begin(enqueue, unique_or_none, "a")
        bob.wait_until_blocked()
        ann.commit()
        assert begun.result(20) == first
    assert Message.objects.count() == 1


@pytest.mark.parametrize("settle", [complete, dead_letter])
def test_an_enqueue_waits_for_a_settlement_that_frees_its_key_and_wins(settle):
    delivery = started(unique, "a")
    with sessions(2) as (worker, web):
        worker.open()
        worker.do(settle, delivery)
        begun = web.begin(enqueue, unique, "a")
        web.wait_until_blocked()
        worker.commit()
        second = begun.result(20)
    assert keys() == {"a": second}


def test_a_settlement_waits_for_no_enqueue_that_is_refused():
    """The caller's transaction that met the key stays open; it locks nothing of the holder's."""
    delivery = started(unique, "a")
    with sessions(2) as (caller, worker):
        caller.open()
        assert outcome_of(caller.begin(enqueue, unique, "a")) is JobNotUnique
        assert run_without_blocking(worker, complete, delivery) == {delivery.id}
        caller.commit()
    assert keys() == {}


def tried_once(monkeypatch):
    """if it is tried once only"""
    monkeypatch.setattr(admission, "MAX_KEY_TRIES", 1)


def force_second_look():
    """Mark the keys' rows as a concurrent transaction does, so that the refusing statement cannot name the holder."""
    execute("SELECT FROM pgbus_uniqueness_keys FOR UPDATE")


@pytest.mark.parametrize("atomic", [False, True], ids=["autocommit", "atomic"])
@pytest.mark.parametrize("task", [unique, unique_with_shared_limit], ids=["unique", "also limited"])
def test_a_key_that_changes_hands_during_the_enqueue_names_its_new_holder(task, atomic):
    old = enqueue(task, "a")
    with sessions(2) as (ann, bob):
        ann.open()
        ann.do(lifecycle.discard, [old])
        new = ann.do(enqueue, task, "a")
        refused = bob.begin(transaction.atomic(enqueue) if atomic else enqueue, task, "a")
        bob.wait_until_blocked()
        ann.commit()
        assert refused.exception(TIMEOUT_SECONDS).holder == str(new)
    assert keys() == {"a": new}


def test_a_limit_that_is_lowered_while_an_enqueue_waits_for_its_key_applies_to_it():
    set_concurrency_limit("shared", 3)
    first = enqueue(unique_with_shared_limit, "a")
    with sessions(2) as (ann, bob):
        ann.open()
        ann.do(enqueue, unique_with_shared_limit, "b")
        pid = bob.pid
        waiting = bob.begin(enqueue, unique_with_shared_limit, "b")
        has_waited = "SELECT clock_timestamp() - waitstart > '100 ms' FROM pg_locks WHERE pid = %s AND NOT granted"
        until(lambda: execute(has_waited, [pid]) == [(True,)])
        set_concurrency_limit("shared", 1)
        ann.roll_back()
        second = waiting.result(TIMEOUT_SECONDS)
    assert slots() == {first: 1}
    assert parked() == [second]


def test_an_enqueue_that_waits_for_its_key_keeps_no_other_job_from_the_slot():
    with sessions(2) as (ann, bob):
        ann.open()
        ann.do(enqueue, unique_with_shared_limit, "a")
        waiting = bob.begin(enqueue, unique_with_shared_limit, "a")
        bob.wait_until_blocked()
        other = enqueue(unique_with_shared_limit, "b")
        assert slots() == {other: 1}
        ann.roll_back()
        late = waiting.result(TIMEOUT_SECONDS)
    assert slots() == {other: 1}
    assert parked() == [late]


@pytest.mark.parametrize("vanish", ["succeeds", "is discarded", "loses its lock"])
@fails_if(tried_once)
def test_a_holder_that_vanishes_before_it_is_named_leaves_the_key_to_the_enqueue(vanish):
    delivery = started(unique, "a")
    requeue(delivery)
    force_second_look()
    with sessions() as other, pytest.MonkeyPatch.context() as patch:
        real = unique_keys.holders
        ways = {
            "succeeds": lambda: complete(run()),
            "is discarded": lambda: lifecycle.discard([delivery.id]),
            "loses its lock": lambda: discard_lock("a", delivery.id),
        }

        def meanwhile(wanted):
            patch.setattr(unique_keys, "holders", real)
            other.do(ways[vanish])
            return real(wanted)

        patch.setattr(unique_keys, "holders", meanwhile)
        try:
            second = enqueue(unique, "a")
        except JobNotUnique:
            second = None
    assert keys() == {"a": second}


def test_after_three_vanishing_holders_the_enqueue_is_refused_without_naming_one(monkeypatch):
    """Somebody else is always faster: the caller hears so, instead of trying for ever."""
    enqueue(unique, "a")
    force_second_look()
    asked = []

    def gone_again(wanted):
        asked.append(wanted)
        return {}

    monkeypatch.setattr(unique_keys, "holders", gone_again)
    with pytest.raises(JobNotUnique, match="short-lived jobs") as caught:
        unique.enqueue("a")
    assert (caught.value.holder, len(asked)) == ("", 3)


# --- bulk against bulk --------------------------------------------------------------------------------


def bulk(letters, task=unique):
    """Enqueue one for each letter and return who was let in, or the error of all."""
    outcomes = enqueue_many(task, [((letter,), {}) for letter in letters])
    return [letter for letter, outcome in zip(letters, outcomes, strict=True) if not isinstance(outcome, Exception)]


@fails_if(without("ADMIT", ("ORDER BY unique_key, nth", "ORDER BY nth")))
def test_two_bulks_with_keys_in_opposite_order_do_not_deadlock():
    """Each takes its keys in ascending order, whatever the order of its rows; the key in the middle holds both up."""
    with sessions(3) as (between, ann, bob):
        between.open()
        between.do(enqueue, unique, "m")
        first = ann.begin(bulk, "amz")
        ann.wait_until_blocked()
        second = bob.begin(bulk, "zma")
        bob.wait_until_blocked()
        between.roll_back()
        outcomes = [outcome_of(first), outcome_of(second)]
        assert all(isinstance(outcome, list) for outcome in outcomes), "a deadlock"
    assert sorted(letter for outcome in outcomes for letter in outcome) == ["a", "m", "z"]


def cut_into_statements_of_two(monkeypatch):
    """if the call is cut into several statements"""

    def enter(works):
        return [one for start in range(0, len(works), 2) for one in admission.admit(works[start : start + 2])]

    monkeypatch.setattr("django_pgbus.limits.hooks.admit", enter)


@fails_if(cut_into_statements_of_two)
def test_two_bulks_inside_transactions_do_not_deadlock_however_many_rows_they_have():
    """Keys are taken in ascending order by the whole call: cut in pieces, each would take the first of the other's last."""
    with sessions(3) as (between, ann, bob):
        between.open()
        between.do(enqueue, unique, "m")
        ann.open()
        bob.open()
        first = ann.begin(bulk, "amyz")
        ann.wait_until_blocked()
        second = bob.begin(bulk, "zyma")
        bob.wait_until_blocked()
        between.roll_back()
        whose = {first: ann, second: bob}
        for call in as_completed(whose, TIMEOUT_SECONDS):
            (whose[call].commit if isinstance(outcome_of(call), list) else whose[call].roll_back)()
        assert [outcome_of(first), outcome_of(second)] == [list("amyz"), []]


def within(*pairs):
    """Enqueue one for each key and limit, and return the keys that were let in, or the classes of their errors."""
    outcomes = enqueue_many(unique_within, [(pair, {}) for pair in pairs])
    return [type(one) if isinstance(one, Exception) else one.args[0] for one in outcomes]


def is_not_rolled_back(monkeypatch):
    """if what the first try has taken is kept"""
    monkeypatch.setattr(admission.transaction, "set_rollback", lambda *args, **kwargs: None)


def after_the_first_try(patch, then, calls=1):
    """Let so many calls do something between their first statement and their look at the holders."""
    force_second_look()
    real, left = unique_keys.holders, [then] * calls

    def holders(wanted):
        if left:
            left.pop()()
        return real(wanted)

    patch.setattr(unique_keys, "holders", holders)


@fails_if(is_not_rolled_back)
def test_two_bulks_that_pass_a_slot_on_do_not_deadlock():
    """Each has taken one key, and for the slot that it has to spare wants the key that the other has taken."""
    enqueue(unique, "held")
    both = threading.Barrier(2)
    with sessions(2) as (ann, bob), pytest.MonkeyPatch.context() as patch:
        after_the_first_try(patch, lambda: both.wait(TIMEOUT_SECONDS), calls=2)
        first = ann.begin(within, ("held", "1"), ("a", "1"), ("b", "2"))
        second = bob.begin(within, ("held", "3"), ("b", "3"), ("a", "4"))
        outcomes = [outcome_of(first), outcome_of(second)]
    assert OperationalError not in outcomes, "a deadlock"
    assert sorted(one for outcome in outcomes for one in outcome if isinstance(one, str)) == ["a", "b"]


@fails_if(is_not_rolled_back)
def test_a_bulk_whose_holder_vanishes_does_not_deadlock_with_the_next():
    """It has `b`, and tries again for `a`, which another has taken who waits for `b`."""
    holder = enqueue(unique, "a")
    with sessions(2) as (ann, bob), pytest.MonkeyPatch.context() as patch:
        begun = []

        def meanwhile():
            bob.do(lifecycle.discard, [holder])
            begun.append(bob.begin(bulk, "ab"))
            bob.wait_until_blocked()

        after_the_first_try(patch, meanwhile)
        ann.open()
        first = outcome_of(ann.begin(bulk, "ab"))
        (ann.commit if isinstance(first, list) else ann.roll_back)()
        assert (first, outcome_of(begun[0])) == ([], ["a", "b"])


def test_a_bulk_names_every_holder_however_many_end_meanwhile(monkeypatch):
    holders = [enqueue(unique, key) for key in "abcd"]
    force_second_look()
    real = admission.Admission._store
    with sessions() as worker:

        def store_and_end_one(self, *args):
            named = real(self, *args)
            worker.do(lifecycle.discard, [holders.pop(0)])
            return named

        monkeypatch.setattr(admission.Admission, "_store", store_and_end_one)
        first, *refused = enqueue_many(unique, [((key,), {}) for key in "abcd"])
    assert keys()["a"] == int(first.id)
    assert [bool(error.holder) for error in refused] == [True] * 3


def test_a_bulk_enqueue_matches_enqueueing_one_by_one():
    enqueue(unique, "held")
    rows = [("held", "1"), ("a", "1"), ("b", "1"), ("a", "2"), ("b", "2"), ("held", "2"), ("c", "3")]
    assert within(*rows) == [
        JobNotUnique,
        "a",
        ConcurrencyLimitExceeded,
        JobNotUnique,
        "b",
        ConcurrencyLimitExceeded,
        "c",
    ]
    taken = keys()
    assert slots() == {taken["a"]: 1, taken["b"]: 1, taken["c"]: 1}
    assert Message.objects.count() == len(taken) == 4


def test_a_slot_passes_any_number_of_held_keys_in_the_same_few_statements():
    held = [f"held {number}" for number in range(40)]
    bulk(held)
    statements = []
    for number in (2, 40):
        with CaptureQueriesContext(connection) as sent:
            outcomes = within(*((key, f"limit {number}") for key in [*held[:number], f"free {number}"]))
        assert outcomes == [*[JobNotUnique] * number, f"free {number}"]
        statements.append(sum("pgbus_uniqueness_keys" in query["sql"] for query in sent))
    assert statements[0] == statements[1]


def test_a_bulk_of_more_rows_than_one_statement_takes_is_all_or_none(monkeypatch):
    monkeypatch.setattr(inserting, "MAX_ROWS_PER_INSERT", 2)
    real, calls = admission_sql.ADMIT, []

    class FailsLater:
        def rows(self, **params):
            calls.append(params)
            if len(calls) > 1 or len(params["queues"].split(",")) > 2:
                raise RuntimeError("no")
            return real.rows(**params)

    monkeypatch.setattr(admission_sql, "ADMIT", FailsLater())
    with pytest.raises(RuntimeError):
        bulk("abcd")
    assert (keys(), Message.objects.count()) == ({}, 0)


def test_a_bulk_beside_one_that_holds_one_of_its_keys_loses_that_row_only():
    enqueue(unique, "b")
    assert bulk("abca") == ["a", "c"]


# --- the reaper ---------------------------------------------------------------------------------------


def gone(key="a"):
    """Leave a key whose message is nowhere."""
    id = enqueue(unique, key)
    Message.objects.filter(id=id).delete()
    return id


@pytest.mark.parametrize("end", [complete, dead_letter, requeue])
def test_cancelling_before_discarding_the_lock_does_not_deadlock_with_the_worker(end):
    delivery = started(unique, "a")
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(cancel, delivery.id)
        ending = worker.begin(end, delivery)
        assert waits(worker, ending)
        assert run_without_blocking(person, discard_lock, "a", delivery.id) is True
        person.commit()
        ending.result(TIMEOUT_SECONDS)
    assert keys() == {}
    assert not Message.objects.exists()


def test_discarding_the_lock_before_cancelling_can_deadlock_with_the_worker():
    delivery = started(unique, "a")
    with sessions(2) as (person, worker):
        person.open()
        assert person.do(discard_lock, "a", delivery.id)
        ending = worker.begin(complete, delivery)
        assert waits(worker, ending)
        # Each now waits for the other. A lock timeout ends that sooner than PostgreSQL's deadlock detection.
        person.sql("SET LOCAL lock_timeout = 10")
        assert outcome_of(person.begin(cancel, delivery.id)) is OperationalError
        person.roll_back()
        ending.result(TIMEOUT_SECONDS)
    assert keys() == {}


def nowhere(table, alias):
    return f"AND NOT EXISTS (SELECT 1 FROM {table} AS {alias} WHERE {alias}.id = held.message_id OFFSET 0)"


@pytest.mark.parametrize("place", ["ready", "delayed", "parked"])
@fails_if(
    without(
        "uniqueness.REAP",
        nowhere("pgbus_messages", "message"),
        nowhere("pgbus_delayed", "delayed"),
        nowhere("pgbus_blocked_executions", "blocked"),
    )
)
def test_the_reaper_leaves_a_key_that_was_taken_anew_meanwhile(place):
    """Its look found the message nowhere; the key was freed and taken by a successor before the reaper had locked it."""
    id = gone()
    assert discard_lock("a", id)
    if place == "parked":
        enqueue(unique_and_one, "b")
        UniquenessKey.objects.filter(key="b").delete()
        enqueue_parked = enqueue(unique_and_one, "b")
        UniquenessKey.objects.filter(key="b").update(key="a")
        assert parked() == [enqueue_parked]
    else:
        enqueue(unique, "a", after=60 if place == "delayed" else None)
    before = keys()
    assert sweeps.reap(["a"]) == []
    assert keys() == before


def test_the_reaper_leaves_a_key_whose_job_was_redriven_meanwhile():
    delivery = started(unique, "a")
    dead_letter(delivery)
    UniquenessKeyFactory(key="z", message_id=delivery.id, strategy="until_executed", queue="default")
    lifecycle.redrive([delivery.id])
    assert sweeps.reap(["a", "z"]) == []
    assert set(keys()) == {"a", "z"}


@fails_if(without("uniqueness.LOCK_UNOWNED", "SKIP LOCKED"))
def test_the_key_reaper_never_blocks():
    id = gone()
    with sessions(2) as (person, reaper):
        person.open()
        assert person.do(discard_lock, "a", id)
        assert run_without_blocking(reaper, sweeps.reap, ["a"]) == []
        person.roll_back()
        assert reaper.do(sweeps.reap, ["a"]) == ["a"]
    assert keys() == {}


def test_an_enqueue_that_meets_the_reaper_waits_and_wins():
    gone()
    with sessions(2) as (reaper, web):
        reaper.open()
        assert reaper.do(sweeps.reap, ["a"]) == ["a"]
        begun = web.begin(enqueue, unique, "a")
        web.wait_until_blocked()
        reaper.commit()
        second = begun.result(20)
    assert keys() == {"a": second}


# --- a settlement whose reply was lost ----------------------------------------------------------------


@pytest.mark.parametrize(
    ("outcome", "place"),
    [(success, "succeeded"), (retry, "delayed"), (dead_lettered, "dead"), ("snooze", "parked")],
    ids=["succeed", "fail", "give up", "snooze"],
)
@fails_if(without("SETTLED", ("WHERE id = ANY (%(ids)s::bigint[])", "WHERE id = ANY (%(ids)s::bigint[]) AND false")))
def test_a_key_is_freed_once_even_if_the_commit_reply_was_lost(
    outcome,
    place,
    completer,
    superseded,
):
    """Meanwhile others hold the slot and the key; the repetition touches neither, and nobody is called superseded."""
    delivery = started(alone_and_one, "k", "s")
    waiting = enqueue(alone_and_one, "k", "s")
    third = enqueue(alone_and_one, "k", "s")
    made = (
        Rescheduled(delivery=delivery, delay=60, cause="snooze", error=None, ran_for=0.1, ended=0.0)
        if outcome == "snooze"
        else outcome(delivery, 60)
        if outcome is retry
        else outcome(delivery)
    )
    with pytest.MonkeyPatch.context() as patch:
        name = job_end.transition_for(made).__name__
        real = getattr(job_end, name)

        def loses_its_reply(*args):
            real(*args)
            raise OperationalError("server closed the connection unexpectedly")

        patch.setattr(job_end, name, loses_its_reply)
        with pytest.raises(OperationalError):
            completer.settle(made)
    assert state(delivery.id) == place
    expected_slots = {delivery.id: 1} if place == "delayed" else {waiting: 1}
    assert slots("s") == expected_slots
    if place != "delayed":
        assert run().id == waiting
        assert keys() == {"k": waiting}
    before = keys(), slots(), parked(), Archived.objects.count()
    completer.step_in_session()
    assert (keys(), slots(), parked(), Archived.objects.count()) == before
    assert third in parked()
    assert superseded == []
