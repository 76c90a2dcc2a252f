"""The chaos checks notice an unused limit, and judge only the time in which a start was possible."""

from __future__ import annotations

import pytest

from tests.tools.chaos_records import ONE, TWO, claims, ends, enters, fault, returns, run
from tools.chaos import usage
from tools.chaos.checks import CHECKS
from tools.chaos.records import Records, Sent

pytestmark = pytest.mark.release


def job(kind, enqueued, began, ended, *, claimed=None, **more):
    moves = [enters(enqueued), claims(began if claimed is None else claimed), ends(ended)]
    return moves, run(began, ended, kind=kind)._replace(**more)


def history(*jobs, faults=()):
    records = Records(faults=list(faults))
    for id, (moves, one) in enumerate(jobs, 1):
        records.sent[id], records.moves[id] = Sent(one.kind), moves
        records.runs.append(one._replace(id=id))
    return records


def red(*jobs, faults=()):
    return {name for name in ("rate-unused", "slot-idle") if list(CHECKS[name](history(*jobs, faults=faults)))}


def rated(spacing):
    """Return jobs that start during ten seconds, under a limit that allows a spacing of 0.1 s."""
    return [job("rate_busy", 0, n * spacing, n * spacing + 0.01) for n in range(round(10 / spacing) + 1)]


def limited(began, ended, allowed=1, enqueued=0.0):
    return job("limited", enqueued, began, ended, limited="key", allowed=allowed)


def busy(threads=usage.THREADS):
    return [job("plain", -1, 0.5, 11)] * threads


def backlog(enqueued, seconds):
    """Return jobs that keep all threads busy. The threads take their next jobs at the same moments."""
    moments = [0.5 + n * seconds for n in range(round(10 / seconds) + 1)]
    return [job("backlog", enqueued, began, began + seconds) for began in moments] * usage.THREADS


def test_nine_in_ten_allowed_starts_must_happen():
    assert red(*rated(0.108)) == set()
    assert red(*rated(0.115)) == {"rate-unused"}


def test_a_rate_is_judged_only_while_a_job_waits():
    assert red(*(job("rate_busy", n, n + 0.1, n + 0.2) for n in range(30))) == set()


def test_a_rate_is_judged_only_while_a_thread_is_free():
    assert red(*rated(1), *busy()) == set()
    assert red(*rated(1), *busy(threads=usage.THREADS - 1)) == {"rate-unused"}


def test_a_thread_that_holds_a_job_until_its_turn_is_free():
    assert red(*(job("rate_busy", 0, n, n + 0.01, claimed=0) for n in range(11)), *busy(threads=3)) == {"rate-unused"}


def test_a_backlog_excuses_a_rate_only_if_it_is_older():
    assert red(*rated(1), *backlog(enqueued=-1, seconds=0.25)) == set()
    assert red(*rated(1), *backlog(enqueued=0.4, seconds=0.25)) == {"rate-unused"}


def test_a_start_is_expected_only_when_a_thread_takes_a_job():
    assert red(*rated(0.25), *backlog(enqueued=0.4, seconds=0.25)) == set()
    assert red(*rated(0.25), *backlog(enqueued=0.4, seconds=0.125)) == {"rate-unused"}


@pytest.mark.parametrize("jobs", [rated(1), [limited(0, 1), limited(9, 10)]], ids=["rate", "slot"])
def test_a_fault_excuses_only_its_own_time(jobs):
    assert red(*jobs, faults=[fault("restart", 1, 5, pid=9)]) == set()
    assert red(*jobs, faults=[fault("kill_child", 1, 1.1, pid=9)])
    assert red(*jobs, faults=[fault("pause", 1, 9, pid=9)._replace(detail="default")]) == set()
    assert red(*jobs, faults=[fault("pause", 1, 9, pid=9)._replace(detail="mail")])


def test_a_killed_process_has_no_free_thread():
    other = [enters(-1), claims(0, worker=TWO), ends(0.1)], run(0, 0.1, pid=8, worker=TWO)
    assert red(*rated(1), *busy(), other) == {"rate-unused"}
    assert red(*rated(1), *busy(), other, faults=[fault("kill_child", 0.2, 0.3, pid=8)]) == set()


def test_a_free_slot_is_not_left_idle():
    assert red(limited(0, 1), limited(2, 3)) == set()
    assert red(limited(0, 1), limited(4, 5)) == {"slot-idle"}
    assert red(limited(0, 1), limited(4, 5, enqueued=3)) == set()
    assert red(limited(0, 1), limited(4, 5), *busy()) == set()


def test_a_job_with_a_slot_waits_only_for_the_backlog_ahead_of_it():
    def promoted(moment):
        moves, one = limited(4, 5)
        return [enters(0, "parked"), enters(moment), *moves[1:]], one

    assert red(limited(0, 1), promoted(1), job("backlog", 0.5, 3.9, 4)) == set()
    assert red(limited(0, 1), promoted(1), job("backlog", 1.5, 3.9, 4)) == {"slot-idle"}
    assert red(limited(0, 1), promoted(1), job("backlog", 0.5, 1.5, 4)) == {"slot-idle"}
    assert red(limited(0, 1), promoted(3.8), job("backlog", 0.5, 3.9, 4)) == {"slot-idle"}


def test_every_slot_of_a_key_is_used():
    assert red(limited(0, 4, 2), limited(0, 4, 2), limited(4, 5, 2)) == set()
    assert red(limited(0, 4, 2), limited(4, 5, 2)) == {"slot-idle"}


def test_a_job_keeps_its_slot_when_its_process_dies():
    moves = [enters(), claims(0.1, worker=TWO), returns(6, lapsed=True), claims(7, 3, 2, ONE), ends(8, 3, 2)]
    assert red(job("plain", 0, 0, 0.1), (moves, limited(7, 8)[1]), limited(8, 9)) == set()
    assert red(job("plain", 0, 0, 0.1), limited(7, 8), limited(8, 9)) == {"slot-idle"}


def test_the_summary_says_how_much_was_judged():
    summary = usage.summary(history(*rated(1), limited(0, 1), limited(4, 5), faults=[fault("kill_child", 6, 7, pid=9)]))
    assert summary["use of rate_busy"] == {"seconds": 7.75, "starts": 9, "allowed": 77}
    assert summary["use of slots"] == {"seconds": 3.75, "idle": 3.0, "longest idle": 3.0}
