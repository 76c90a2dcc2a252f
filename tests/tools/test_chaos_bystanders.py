"""The chaos check `bystanders` allows a silent worker its bounds, and no more."""

from __future__ import annotations

import pytest

from tests.tools.chaos_records import at, claims, ends, enters, fault, records, red, returns, run
from tools.chaos.bystanders import Silence, Transaction, check, untested
from tools.chaos.deck import Deck
from tools.chaos.records import Ending
from tools.chaos.samples import Wait

pytestmark = pytest.mark.release

FREEZE, VANISH = "freeze_for_good", "vanish"


def silence(name, seen, *, is_ours=True, has_written=True, idle_since=-1):
    """Return a worker that went silent at 0 with one open transaction. A lease lasts 5 s."""
    return Silence(name, at(0), {1: Transaction("session", "SELECT", is_ours, has_written, at(idle_since), at(seen))})


def wait(since, seen):
    return Wait("", "INSERT", ["session"], at(since), at(seen))


def violations(silences=(), waits=(), faults=()):
    return len(list(check(list(silences), waits, faults)))


@pytest.mark.parametrize("name", [FREEZE, VANISH])
def test_a_transaction_of_ours_must_end_within_a_lease(name):
    assert violations([silence(name, 5.5)]) == 0
    assert violations([silence(name, 10)]) == 1


def test_the_bound_begins_when_the_last_statement_has_got_its_locks():
    assert violations([silence(FREEZE, 10, idle_since=5)]) == 0
    assert violations([silence(FREEZE, 15, idle_since=5)]) == 1


def test_a_transaction_of_the_users_code_has_a_bound_only_on_a_vanished_host():
    assert violations([silence(VANISH, 61, is_ours=False)]) == 0
    assert violations([silence(VANISH, 80, is_ours=False)]) == 1
    assert violations([silence(FREEZE, 80, is_ours=False)]) == 0


def test_no_statement_may_wait_for_a_lock_for_longer_than_a_lease():
    assert violations(waits=[wait(0, 4)]) == 0
    assert violations(waits=[wait(0, 6)]) == 1


def test_a_silent_transaction_excuses_a_wait_until_it_ends_or_is_overdue():
    assert violations([silence(VANISH, 60, is_ours=False)], [wait(1, 61)]) == 0
    assert violations([silence(VANISH, 20, is_ours=False)], [wait(1, 61)]) == 1
    assert violations([silence(FREEZE, 18)], [wait(1, 18)], [fault(FREEZE, 0, 18)]) == 2


def test_only_a_passing_freeze_or_stall_excuses_other_waits():
    assert violations(waits=[wait(0, 15)], faults=[fault("stop_child", 0, 7.5), fault("stall", 7, 14.5)]) == 0
    assert violations(waits=[wait(0, 15)], faults=[fault("stop_child", 0, 7.5), fault("stall", 0, 7.5)]) == 1
    assert violations(waits=[wait(0, 15)], faults=[fault("stop_child", 20, 27.5), fault("kill_child", 0, 15)]) == 1


def test_a_fault_that_never_caught_its_kind_of_transaction_is_reported():
    missed = [Silence(FREEZE, at(0)), silence(FREEZE, 5, has_written=False), silence(VANISH, 5)]
    assert len(list(untested(missed))) == 2
    assert list(untested([*missed, silence(FREEZE, 5), silence(VANISH, 60, is_ours=False)])) == []


@pytest.mark.parametrize("name", [FREEZE, VANISH])
def test_a_silent_worker_excuses_only_its_own_expired_leases(name):
    def books(pid):
        return records(
            moves={1: [enters(), claims(1), returns(7, 1, lapsed=True), claims(8, 2, 2), ends(11, 2, 2)]},
            runs=[run(2, None, None), run(9, 10, delivery=2)],
            endings={1: [Ending("archive", "succeeded", 2, 2, "t")]},
            faults=[fault(name, 3, 9, pid)],
        )

    assert red(books(pid=7)) == set()
    assert red(books(pid=8)) == {"lapsed"}


def test_a_fault_can_last_until_a_condition_holds(monkeypatch):
    monkeypatch.setattr("tools.chaos.deck.patiently", lambda *arguments: [(at(0),)])
    answers, ended = iter([False, True]), []
    deck = Deck(1, {FREEZE: lambda: ([7], "", lambda: next(answers), lambda: ended.append(FREEZE))})
    deck.strike()
    deck.end()
    assert ended == []
    deck.end()
    assert ended == [FREEZE]
