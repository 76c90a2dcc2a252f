"""No call of a debounced task is lost, whatever other callers and workers do at the same moment."""

import pytest

from django_pgbus.jobs import recover
from django_pgbus.models import Delayed
from django_pgbus.testing import run_enqueued
from tests.limits.debounced import let_pass, limited, quick, reindex
from tests.support.queueing import COMMITTED, make_due, state
from tests.support.running import a_worker
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.races]

commits_or_not = pytest.mark.parametrize("commits", [True, False])


def end(session, commits):
    (session.commit if commits else session.roll_back)()


def ran():
    return [(result.id, result.return_value) for result in run_enqueued(include_delayed=True)]


@commits_or_not
@pytest.mark.parametrize("job_exists", [True, False])
def test_two_callers_leave_one_job(commits, job_exists):
    if job_exists:
        reindex.enqueue("a", 0)
    with sessions(2) as (ann, bob):
        ann.open()
        first = ann.do(reindex.enqueue, "a", 1)
        begun = bob.begin(reindex.enqueue, "a", 2)
        bob.wait_until_blocked()
        end(ann, commits)
        second = begun.result(TIMEOUT_SECONDS)
    assert (first.id == second.id) is (commits or job_exists)
    assert ran() == [(second.id, 2)]


@commits_or_not
def test_a_worker_skips_the_job_until_the_callers_transaction_ends(commits):
    first, other = reindex.enqueue("a", 1), reindex.enqueue("b")
    let_pass(1300)
    with sessions(2) as (caller, worker):
        caller.open()
        caller.do(reindex.enqueue, "a", 2)
        assert len(worker.do(recover.move_due, ["default"])) == 1
        end(caller, commits)
    assert ran() == [(other.id, None), (first.id, 2 if commits else 1)]


@commits_or_not
def test_a_call_during_the_move_makes_a_new_job_unless_the_move_fails(commits):
    first = reindex.enqueue("a", 1)
    make_due(int(first.id))
    with sessions(2) as (caller, worker):
        worker.open()
        worker.do(recover.move_due, ["default"])
        begun = caller.begin(reindex.enqueue, "a", 2)
        caller.wait_until_blocked()
        end(worker, commits)
        second = begun.result(TIMEOUT_SECONDS)
    assert ran() == ([(first.id, 1), (second.id, 2)] if commits else [(first.id, 2)])


def test_overlapping_transactions_cannot_hold_the_job_beyond_at_most():
    first = reindex.enqueue("a", 1)
    let_pass(1300)
    with sessions(2) as (ann, bob):
        ann.open()
        bob.open()
        ann.do(reindex.enqueue, "a", 2)
        begun = bob.begin(reindex.enqueue, "a", 3)
        bob.wait_until_blocked()
        ann.commit()
        second = begun.result(TIMEOUT_SECONDS)
        assert ran() == [(first.id, 2)]
        bob.commit()
    assert ran() == [(second.id, 3)]


def test_a_worker_runs_the_job_and_leaves_no_key():
    with a_worker():
        result = quick.enqueue("a", 1)
        until(lambda: state(int(result.id)) == "succeeded")
    assert not Delayed.objects.exists()


def test_a_worker_gets_a_slot_for_a_limited_job():
    result = limited.enqueue("a", 1)
    make_due(int(result.id))
    with a_worker():
        until(lambda: state(int(result.id)) == "succeeded")
