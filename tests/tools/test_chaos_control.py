"""Each chaos check of job control fails on records of its violation, and passes on the nearest correct records."""

from __future__ import annotations

import pytest

from tests.tools.chaos_records import at, claims, ends, enters, fault, records, red, returns, run
from tools.chaos.records import Call, Cancel, Deadline, Ending, Records, Sent

pytestmark = pytest.mark.release


def job(kind, moves, runs=(), **more):
    """Return the records of one job, whose ending is its last move."""
    last = moves[-1]
    ending = Ending(last.place, last.reason, last.attempts, last.delivery, "t")
    return records(kind, moves={1: moves}, runs=list(runs), endings={1: [ending]}, **more)


def cancelled(moment, moves, runs=(), accepted=True, **more):
    return job("cancelled", moves, runs, cancels=[Cancel(1, accepted, at(moment))], **more)


def discarded(moment, delivery=1, attempts=1):
    return ends(moment, delivery, attempts, reason="discarded")


def test_a_job_cancelled_while_waiting_is_never_claimed():
    assert red(cancelled(0.5, [enters(), discarded(0.4, 0, 0)])) == set()
    assert red(cancelled(0.5, [enters(), claims(1), discarded(2)])) == {"cancel-ignored"}


def test_only_a_frozen_process_starts_a_job_that_was_requeued_and_cancelled():
    moves, late = [enters(), claims(1), returns(7), discarded(8, 2)], [run(9, 9.1)]
    assert red(cancelled(8, moves, late)) == {"cancel-ignored"}
    assert red(cancelled(8, moves, late, faults=[fault("delay", 1, 9)])) == {"cancel-ignored"}
    assert red(cancelled(8, moves, late, faults=[fault("stop_child", 1, 9)])) == set()


@pytest.mark.parametrize("again", [enters(3, "delayed", 1, 1, "retry"), returns(3)], ids=["retried", "requeued"])
def test_a_cancelled_job_is_not_retried(again):
    moves, runs = [enters(), claims(1), again, discarded(4, again.delivery)], [run(2, 2.9, "failed")]
    assert red(cancelled(4, moves, runs)) == set()
    assert red(cancelled(2.5, moves, runs, faults=[fault("kill_child", 2, 3)])) == {"cancel-ignored"}


def test_a_run_learns_of_its_cancellation_soon():
    moves, slow = [enters(), claims(1), discarded(6)], [run(2, 5, "cancelled")]
    assert red(cancelled(2.5, moves, [run(2, 3, "cancelled")])) == set()
    assert red(cancelled(2.5, moves, slow)) == {"cancel-late"}
    assert red(cancelled(2.5, moves, slow, faults=[fault("end_listen_session", 2, 3)])) == {"cancel-late"}
    assert red(cancelled(2.5, moves, slow, faults=[fault("stall", 2, 5)])) == set()


def test_a_run_succeeds_only_if_it_did_not_see_its_cancellation():
    moves = [enters(), claims(1), ends(4)]
    assert red(cancelled(2.9, moves, [run()])) == set()
    assert red(cancelled(2.9, moves, [run(outcome="cancelled")])) == {"cancel-outcomes", "unearned"}


def test_a_cancellation_is_refused_only_after_the_end():
    moves = [enters(), claims(1), ends(4)]
    assert red(cancelled(5, moves, [run()], accepted=False)) == set()
    assert red(cancelled(2.5, moves, [run()], accepted=False)) == {"cancel-outcomes"}


@pytest.mark.parametrize("kind", ["cancelled", "expiring"])
@pytest.mark.parametrize("how", ["discarded", "expired"])
def test_the_kind_alone_excuses_no_ending(kind, how):
    assert red(job(kind, [enters(), ends(1, 0, 0, reason=how)])) == {"endings"}


def test_a_cancelled_run_keeps_its_attempt():
    moves = [enters(), claims(1), discarded(4, attempts=0)]
    assert red(cancelled(2.5, moves)) == set()
    assert red(cancelled(2.5, moves, [run(outcome="cancelled")])) == {"attempts"}


def test_a_cancelled_job_releases_its_slot_and_counts_as_failed_in_its_batch():
    moves, member = [enters(), discarded(1, 0, 0)], {1: Sent("cancelled", batch=5)}
    assert red(cancelled(1, moves, unreleased=["#1 still held limit"])) == {"unreleased"}
    assert red(cancelled(1, moves, sent=member, failed_in_batch={5: 1})) == set()
    assert red(cancelled(1, moves, sent=member, failed_in_batch={5: 0})) == {"batch-failures"}


def expiring(deadline, moves, runs=(), **more):
    return job("expiring", moves, runs, deadlines={1: Deadline(at(deadline), at(deadline + 0.01))}, **more)


@pytest.mark.parametrize(
    ("deadline", "lag", "faults", "wrong"),
    [
        (2.0, 0.0, [], set()),
        (1.5, 0.0, [], {"started-late"}),
        (1.5, 0.5, [], set()),
        (1.5, 0.0, [fault("stop_child", 1, 2)], set()),
        (1.5, 0.0, [fault("stop_child", 1, 2, pid=9), fault("skew", 1, 2)], {"started-late"}),
        (0.5, 5.0, [fault("stop_child", 1, 2)], {"started-late"}),  # Nothing excuses a claim after the deadline.
    ],
)
def test_no_run_starts_after_the_deadline(deadline, lag, faults, wrong):
    assert red(expiring(deadline, [enters(), claims(1), ends(4)], [run()._replace(lag=lag)], faults=faults)) == wrong


@pytest.mark.parametrize(
    ("deadline", "outcome", "attempts", "wrong"),
    [
        (3.9, None, 0, set()),
        (4.05, None, 0, set()),
        (4.1, None, 0, {"expired-early"}),
        (4.1, "failed", 1, set()),
        (4.1, "snoozed", 0, set()),
        (4.3, "failed", 1, {"expired-early"}),
        (2.5, "succeeded", 0, {"expired-early"}),
        (3.9, None, 1, {"attempts"}),
        (3.9, "snoozed", 1, {"attempts"}),
    ],
)
def test_no_job_expires_before_the_deadline(deadline, outcome, attempts, wrong):
    moves = [enters(), claims(1), ends(4, attempts=attempts, reason="expired")]
    assert red(expiring(deadline, moves, [run(outcome=outcome)] if outcome else [])) == wrong


def starts(kind, moments, lag=0.0, **more):
    """Return the records of runs that were all claimed at 0 and recorded their start at these moments."""
    runs = [run(moment, moment, kind=kind)._replace(id=id, lag=lag) for id, moment in enumerate(moments, 1)]
    return Records(runs=runs, moves={one.id: [claims(0)._replace(id=one.id)] for one in runs}, **more)


def test_starts_keep_to_the_rate():
    too_fast = [5 + 0.3 * n for n in range(6)]
    assert red(starts("rate_even", [5 + 0.4 * n for n in range(20)])) == set()
    assert red(starts("rate_even", too_fast)) == {"over-the-rate"}
    assert red(starts("rate_even", too_fast, lag=0.5)) == set()
    assert red(starts("rate_even", too_fast, faults=[fault("stop_child", 1, 5)])) == set()
    assert red(starts("rate_even", too_fast, faults=[fault("restart", 1, 5), fault("stall", 1, 5)])) == {
        "over-the-rate"
    }


def test_a_small_excess_shows_over_ten_periods():
    slightly_fast = [5 + 0.095 * n for n in range(300)]
    assert red(starts("rate_busy", slightly_fast[:50])) == set()
    assert red(starts("rate_busy", slightly_fast)) == {"over-the-rate"}


def test_a_burst_adds_its_size_less_one():
    assert red(starts("rate_burst", [5] * 7)) == set()
    assert red(starts("rate_burst", [5] * 8)) == {"over-the-rate"}


def test_waiting_for_a_token_costs_no_attempt():
    def waited(attempts, **more):
        moves = [enters(0, "parked", reason="rate"), enters(0.5), claims(1), returns(1.5, attempts=attempts)]
        moves += [claims(1.8, 3, attempts + 1), ends(4, 3, attempts + 1)]
        return job("rate_even", moves, [run(kind="rate_even", delivery=3)], **more)

    assert red(waited(0)) == set()
    assert red(waited(1)) == {"rate-attempts"}
    assert red(waited(1, faults=[fault("kill_child", 1.2, 1.3)])) == set()


def debounced(called, began):
    """Return the records of job 0, which was called at 0, and of job 1, which was called later and replaced it."""
    calls = [Call(0, "a", "first", at(0), at(0), at(0)), Call(1, "a", "last", at(called), at(called), at(called))]
    moves = [enters(called, "delayed", reason="debounced"), enters(began - 0.02), claims(began - 0.01), ends(7)]
    found = job("debounced", moves, [run(began, 6)._replace(argument="last")], calls=calls, successors={0: 1})
    found.sent = dict.fromkeys((0, 1), Sent("debounced", "a"))
    found.moves[0] = [move._replace(id=0) for move in (enters(0, "delayed"), discarded(called + 0.01, 0, 0))]
    found.endings[0] = [Ending("archive", "discarded", 0, 0, "t")]
    return found


def test_a_debounced_job_waits_after_its_last_call_unless_an_earlier_one_was_due():
    assert red(debounced(0.5, began=1.4)) == {"debounce-early"}
    assert red(debounced(0.5, began=1.5)) == set()
    assert red(debounced(1.1, began=1.2)) == set()


KEEPS_LAST = Sent("keep_last", "a")


def replaced(moment=0.5, sent=KEEPS_LAST, id=0):
    """Return the records of job 1, which runs from 2 to 3, and of a job that it replaced at `moment`."""
    found = records("keep_last", sent={id: sent, 1: KEEPS_LAST}, successors={id: 1})
    found.moves[id] = [move._replace(id=id) for move in (enters(0, "parked"), discarded(moment, 0, 0))]
    found.endings[id] = [Ending("archive", "discarded", 0, 0, "t")]
    return found


def test_a_successor_starts_after_the_replacement():
    assert red(replaced(1.9)) == set()
    assert red(replaced(2.1)) == {"replaced-lost"}


@pytest.mark.parametrize("sent", [Sent("alone"), Sent("keep_last", "b"), Sent("keep_last", "a", batch=5)])
def test_a_job_of_another_task_or_key_or_of_a_batch_is_not_replaced(sent):
    assert red(replaced(sent=sent)) == {"replaced-wrongly"}


def test_a_newer_job_is_not_replaced():
    assert red(replaced(id=2)) == {"replaced-wrongly"}


@pytest.mark.parametrize(("is_running", "inherits", "is_wrong"), [(False, 1, False), (False, 0, True), (True, 1, True)])
def test_a_successor_replaces_a_retry_and_inherits_its_attempts(is_running, inherits, is_wrong):
    found = replaced()
    retry = [] if is_running else [enters(0.4, "delayed", 1, 2, "retry")]
    moves = [enters(attempts=1), claims(0.1, attempts=2), *retry, discarded(0.5, 1, 2)]
    found.moves[0] = [move._replace(id=0) for move in moves]
    found.moves[1] = [enters(), claims(1, attempts=1 + 2 * inherits), ends(4, attempts=1 + 2 * inherits)]
    found.runs.append(run(0.2, 0.3, "failed")._replace(id=0))
    assert red(found) == ({"replaced-wrongly"} if is_wrong else set())


@pytest.mark.parametrize("kind", ["keep_last", "releasing"])
def test_a_job_is_not_dropped_without_a_successor(kind):
    assert red(job(kind, [enters(), discarded(1, 0, 0)])) == {"endings"}
