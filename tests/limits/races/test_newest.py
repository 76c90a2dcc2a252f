"""The last call of a `debounce` or `keep_last` key runs last, whatever other callers and workers do at the same moment."""

import pytest
from django.db import connection

from django_pgbus import cancel
from django_pgbus.limits import acquiring
from django_pgbus.limits.newest import replacing, starting
from django_pgbus.limits.newest.merging import CallSweep
from django_pgbus.models import Archived, UniquenessKey
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.claim import pick_up
from tests.limits.debounced import limited, quick
from tests.limits.newest import (
    both_rules,
    call,
    claim,
    claim_and_pick_up,
    debounced,
    kept_releasing,
    replaced_ids,
    start,
    values,
)
from tests.support.guards import run_without_blocking
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import COMMITTED, complete, fail, make_due, state
from tests.support.running import a_worker
from tests.support.sessions import sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]


def before(monkeypatch, module, name, action):
    """Call `action` once on another connection, just before a step."""
    step = getattr(module, name)

    def delayed_step(*args):
        monkeypatch.setattr(module, name, step)
        with sessions() as other:
            other.do(action)
        return step(*args)

    monkeypatch.setattr(module, name, delayed_step)


@both_rules
@pytest.mark.parametrize("commits", [True, False])
def test_a_call_waits_for_no_other_caller_or_worker(declared, commits):
    declared.enqueue("a", 0)
    with sessions(2) as (importer, web):
        importer.open()
        importer.do(declared.enqueue, "a", "import")
        importer.sql("SELECT FROM pgbus_delayed FOR UPDATE")
        importer.sql("SELECT FROM pgbus_messages FOR UPDATE")
        try:
            run_without_blocking(web, declared.enqueue, "a", "web")
        finally:
            (importer.commit if commits else importer.roll_back)()
    assert values(include_delayed=True) == ["web"]


@both_rules
def test_a_call_that_commits_late_runs_after_the_run_that_missed_it(declared):
    with sessions() as importer:
        importer.open()
        importer.do(declared.enqueue, "a", "import")
        running = start(declared, "web")
        importer.commit()
    assert values(include_delayed=True) == []
    complete(running)
    assert values() == ["import"]


@both_rules
@pytest.mark.parametrize("is_older_first", [True, False])
def test_a_backlog_that_two_workers_have_claimed_runs_once(declared, is_older_first):
    *older, last = (call(declared) for _ in range(4))
    claims = [claim(limit=2), claim(limit=2)]
    picked = [pick_up(jobs) for jobs in (claims if is_older_first else reversed(claims))]
    (running,) = [job for one in picked for job in one.taken]
    assert (running.id, running.attempts, replaced_ids()) == (last, 1, older)
    assert complete(*claims[1]) == set()  # The other worker's claim no longer counts.
    assert complete(running) == {last}


@both_rules
def test_a_job_that_fails_while_a_newer_one_is_parked_does_not_run_after_it(declared, monkeypatch):
    old = start(declared, "old")
    call(declared, "new")
    before(monkeypatch, starting, "lock_leased", lambda: fail(old, delay=60))
    assert values() == []
    assert values(include_delayed=True) == ["new"]


@both_rules
def test_a_job_goes_on_if_the_older_one_ends_while_it_is_parked(declared, monkeypatch):
    call(declared)
    (old,) = claim()
    new = call(declared)
    before(monkeypatch, starting, "lock_leased", lambda: complete(old))
    claim_and_pick_up()
    assert state(new) == "ready"


@both_rules
def test_the_end_of_a_job_promotes_the_one_behind_it(declared):
    call(declared)
    (old,) = claim()
    new = call(declared)
    claim_and_pick_up()
    assert state(new) == "parked"
    complete(old)
    assert state(new) == "ready"


@both_rules
def test_a_job_whose_successor_is_cancelled_meanwhile_is_kept(declared, monkeypatch):
    old, new = call(declared), call(declared)
    before(monkeypatch, replacing, "_lock", lambda: operations.cancel([new]))
    monkeypatch.setattr(starting, "MAX_LOCK_WAIT_SECONDS", 0)
    assert [job.id for job in claim_and_pick_up(limit=1).taken] == [old]


@both_rules
@fails_if(without_code("return locked - busy", "return locked", fault="a job that has taken its key is replaced"))
def test_a_job_that_starts_meanwhile_is_kept(declared, monkeypatch):
    old, new = call(declared), call(declared)
    (first,), (second,) = claim(limit=1), claim(limit=1)
    # A worker that did not see the older job, because that was not yet committed, goes on to take the key.
    before(monkeypatch, replacing, "_lock", lambda: acquiring.acquire([second]))
    assert pick_up([first]).taken == []
    assert complete(second) == {new}
    assert state(old) != "discarded"


@pytest.mark.parametrize("rows", ["pgbus_messages WHERE id", "pgbus_semaphore_slots WHERE message_id"])
@pytest.mark.parametrize("is_patient", [True, False])
def test_a_locked_job_is_awaited_briefly_and_never_overtaken(rows, is_patient, monkeypatch):
    monkeypatch.setattr(starting, "MAX_LOCK_WAIT_SECONDS", 3600 * is_patient)
    first, locked, last = (call(kept_releasing, value) for value in range(3))
    claimed = claim(limit=1)
    with sessions(2) as (operator, worker):
        operator.open()
        operator.sql(f"SELECT FROM {rows} = {locked} FOR UPDATE")
        try:
            picked = run_without_blocking(worker, pick_up, claimed)
        finally:
            operator.roll_back()
    assert replaced_ids() == []
    if is_patient:
        assert [job.id for job in pick_up(picked.contested).taken] == [last]
    else:
        assert complete(*picked.taken) == {first}
        assert values() == [2]


@pytest.mark.parametrize("obstacle", [None, "lock", "heartbeat"])
def test_a_job_that_waits_for_a_run_is_replaced_at_once_or_else_after_that_run(obstacle, monkeypatch):
    holder = start(kept_releasing)
    old = call(kept_releasing)
    claim_and_pick_up()
    new = call(kept_releasing)
    claimed = claim()
    with sessions() as other:
        other.open()
        if obstacle == "lock":
            other.sql(f"SELECT FROM pgbus_blocked_executions WHERE id = {old} FOR UPDATE")
        elif obstacle == "heartbeat":
            renew = f"UPDATE pgbus_messages SET leased_until = leased_until + interval '1 second' WHERE id = {new}"
            before(monkeypatch, replacing, "_lock", lambda: connection.cursor().execute(renew))
        pick_up(claimed)
        other.roll_back()
    assert (state(old), state(new)) == ("parked" if obstacle else "discarded", "parked")

    complete(holder)
    (running,) = claim_and_pick_up().taken
    assert (running.id, running.attempts, replaced_ids()) == (new, 1, [old])


@both_rules
def test_a_failed_replacement_keeps_both_jobs(declared, monkeypatch):
    old, new = call(declared), call(declared)
    claimed = claim(limit=1)
    monkeypatch.setattr(replacing, "end", lambda jobs: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        pick_up(claimed)
    assert (state(old), state(new), claimed[0].ended) == ("running", "ready", False)


def test_a_call_that_is_merged_during_its_cancellation_is_cancelled(monkeypatch):
    first = debounced.enqueue("a", 1)

    def call_again():
        debounced.enqueue("a", 2)
        assert CallSweep().sweep() == 1

    before(monkeypatch, operations, "retrying", call_again)
    assert cancel(first)
    assert debounced.get_result(first.id).status == "FAILED"


def test_a_worker_runs_the_last_call_and_leaves_no_key():
    first, last = (int(quick.enqueue("a", value).id) for value in (1, 2))
    with a_worker():
        until(lambda: state(last) == "succeeded")
    assert (replaced_ids(), Archived.objects.count(), UniquenessKey.objects.count()) == ([first], 2, 0)


def test_a_worker_gets_a_slot_for_a_limited_job():
    result = limited.enqueue("a", 1)
    make_due(int(result.id))
    with a_worker():
        until(lambda: state(int(result.id)) == "succeeded")
