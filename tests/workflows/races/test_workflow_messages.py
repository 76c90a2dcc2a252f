"""A workflow message is received exactly once, whenever it is sent and whichever process dies."""

from __future__ import annotations

from unittest import mock

import pytest
from django.db import connection

from django_pgbus import ensures_uniqueness, task, workflows
from django_pgbus.exceptions import TaskSuperseded
from django_pgbus.models import Delayed
from django_pgbus.tasks import lifecycle
from django_pgbus.worker import sql as worker_sql
from django_pgbus.workflows import mailbox, waking
from django_pgbus.workflows.models import WorkflowWait
from django_pgbus.workflows.run import WorkflowRun
from django_pgbus.workflows.waiting import _take_message
from tests.support.constrained import enqueue, keys, slots
from tests.support.guards import outcome_of, run_without_blocking
from tests.support.queueing import COMMITTED, claim, fail, put, requeue, state
from tests.support.running import a_worker
from tests.support.sessions import repeatable_read_session, sessions
from tests.support.statements import LockGuard
from tests.support.waiting import until
from tests.workflows.races.messages import commit_without_hooks, limited, orders
from tests.workflows.waiting import (
    dying_after_commit,
    execute_only,
    let_time_pass,
    receives,
    reschedule,
    result,
    run_next,
    sleeper,
    start,
    step_states,
    suspend,
    unread,
)

pytestmark = [COMMITTED, pytest.mark.races]


@ensures_uniqueness(key=lambda: "kept", strategy="until_executed")
@task
def unique():
    return workflows.receive("it", key="k")


@ensures_uniqueness(key=lambda: "released", strategy="while_executing")
@task
def alone():
    return workflows.receive("it", key="k")


def interleave(order, sender, worker, workflow, *, dying=(), rolls_back=False):
    """Run a job up to its receive(). Then let each side write, commit and look, in this order. Return the job's id."""
    id = enqueue(workflow)
    outcome = execute_only(start())

    def stages(side, session, write, *args):
        session.open()
        session.do(write, *args)
        yield
        if rolls_back and side == "sender":
            look = list
            session.roll_back()
        else:
            look = commit_without_hooks(session)
        yield
        if side not in dying:
            look()
        yield

    sides = {
        "sender": stages("sender", sender, workflows.send, "k", id),
        "sleeper": stages("sleeper", worker, reschedule, outcome),
    }
    for side in order:
        next(sides[side])
    return id


def assert_received(id):
    assert state(id) == "ready"
    run_next()
    assert (result(id), unread(), WorkflowWait.objects.count()) == (id, [], 0)


@pytest.mark.parametrize(
    "workflow", [receives, pytest.param(limited, marks=pytest.mark.release)], ids=["plain", "limited"]
)
def test_in_every_interleaving_the_job_is_woken_without_the_sweep(workflow):
    with sessions(2) as (sender, worker):
        for order in orders():
            assert_received(interleave(order, sender, worker, workflow))


@pytest.mark.parametrize(
    "dying",
    [("sender", "sleeper"), *(pytest.param((side,), marks=pytest.mark.release) for side in ("sender", "sleeper"))],
)
def test_in_every_interleaving_the_sweep_replaces_a_side_that_died_after_its_commit(dying):
    with sessions(2) as (sender, worker):
        for order in orders():
            id = interleave(order, sender, worker, receives, dying=dying)
            waking.wake_missed()
            assert_received(id)


def test_in_every_interleaving_a_rolled_back_message_wakes_no_job():
    with sessions(2) as (sender, worker):
        for order in orders():
            id = interleave(order, sender, worker, receives, rolls_back=True)
            waking.wake_missed()
            assert (state(id), unread()) == ("delayed", [])
            lifecycle.discard([id])


def test_a_sender_that_stays_open_across_the_whole_run_and_a_sweep():
    with sessions() as sender, dying_after_commit():
        sender.open()
        id = enqueue(receives)
        sender.do(workflows.send, "k", id)
        run_next()
        waking.wake_missed()
        assert WorkflowWait.objects.get().checked
        sender.commit()
    assert state(id) == "delayed"
    waking.wake_missed()
    assert_received(id)


def test_a_message_that_the_sweep_checked_before_the_job_went_to_sleep():
    id = enqueue(receives)
    outcome = execute_only(start())
    workflows.send("k", id)
    with sessions() as worker, dying_after_commit():
        worker.open()
        worker.do(reschedule, outcome)
        assert waking.wake_missed() == 1
        worker.commit()
    waking.wake_missed()
    assert_received(id)


def test_the_sweep_does_not_check_a_wait_that_replaced_the_one_it_read():
    id = sleeper()
    read = mailbox.with_messages

    def sleep_again(sleepers):
        found = read(sleepers)
        with mock.patch.object(mailbox, "with_messages", read):
            lifecycle.run_now([id])
            suspend(start(), key="other")
        return found

    with mock.patch.object(mailbox, "with_messages", sleep_again):
        waking.wake_missed()
    assert not WorkflowWait.objects.get(key="other").checked


def test_a_repeatable_read_sender_wakes_a_job_that_its_snapshot_lacks():
    with repeatable_read_session() as sender:
        sender.open()
        sender.sql("SELECT count(*) FROM pgbus_workflow_waits")
        id = sleeper()
        sender.do(workflows.send, "k", id)
        sender.commit()
    assert_received(id)


@pytest.mark.parametrize("workflow", [receives, limited], ids=["plain", "limited"])
def test_a_sender_does_not_wait_for_a_locked_job_and_the_sweep_wakes_it_later(workflow):
    id = sleeper(workflow)
    with sessions(2) as (operator, sender):
        operator.open()
        operator.do(lifecycle.discard, [id])
        assert run_without_blocking(sender, workflows.send, "k", id) is True
        assert run_without_blocking(sender, waking.wake_missed) == 0
        operator.roll_back()
    waking.wake_missed()
    assert_received(id)


def test_a_message_that_is_there_when_the_job_resumes_wins_over_the_timeout():
    id = sleeper(timeout=60)
    let_time_pass(id)
    workflows.send("k", id)
    assert_received(id)


def test_a_message_that_commits_after_the_timeout_stays_unread():
    id = sleeper(timeout=60, default="timed out")
    with sessions() as sender:
        sender.open()
        sender.do(workflows.send, "k", "late")
        let_time_pass(id)
        run_next()
        sender.commit()
    assert (result(id), unread()) == ("timed out", ["late"])


def test_a_job_that_falls_due_while_a_sender_wakes_it_is_queued_once():
    id = sleeper(timeout=60)
    with sessions(2) as (mover, sender):
        mover.open()
        mover.do(let_time_pass, id)
        assert run_without_blocking(sender, workflows.send, "k", id) is True
        mover.commit()
    waking.wake_missed()
    assert_received(id)


def begun():
    """Return the run of a new job that has just called receive()."""
    put()
    run = WorkflowRun(start())
    run.begin("it", "receive")
    return run


def take(run):
    return _take_message(run, "it", "k", None, None).value


@pytest.mark.parametrize(
    ("sent", "ending", "second_gets"), [([1], "commit", None), ([1], "roll_back", "1"), ([1, 2], "commit", "2")]
)
def test_two_receivers_never_get_the_same_message(sent, ending, second_gets):
    for value in sent:
        workflows.send("k", value)
    runs = begun(), begun()
    with sessions(2) as (first, second):
        first.open()
        assert first.do(take, runs[0]) == "1"
        taking = second.begin(take, runs[1])
        second.wait_until_blocked()
        getattr(first, ending)()
        assert outcome_of(taking) == second_gets
    assert unread() == []


def test_a_receiver_does_not_skip_a_message_that_the_sweep_is_marking():
    workflows.send("k", 1)
    run = begun()
    with sessions(2) as (sweep, receiver):
        sweep.open()
        assert sweep.do(waking.wake_missed) == 1
        taking = receiver.begin(take, run)
        receiver.wait_until_blocked()
        sweep.commit()
        assert outcome_of(taking) == "1"


def test_a_superseded_receiver_takes_no_message_and_stores_no_wait():
    workflows.send("k", 1)
    run = begun()
    with sessions(2) as (operator, receiver):
        operator.open()
        operator.do(lifecycle.hand_back_running, [run.delivery.id])
        taking = receiver.begin(take, run)
        receiver.wait_until_blocked()
        operator.commit()
        assert outcome_of(taking) is TaskSuperseded
    assert suspend(run.delivery) == {}
    assert (unread(), step_states(run.delivery.id), WorkflowWait.objects.count()) == ([1], {}, 0)


def test_a_run_that_dies_after_receiving_leaves_the_message_to_its_replay():
    id = enqueue(receives)
    workflows.send("k", id)
    execute_only(delivery := start())
    requeue(delivery)
    assert_received(id)


def test_each_message_wakes_one_job_oldest_first():
    ids = [sleeper() for _ in range(4)]
    with sessions() as sender:
        sender.open()
        for value in "ab":
            sender.do(workflows.send, "k", value)
        sender.commit()
    assert [state(id) for id in ids] == ["ready", "ready", "delayed", "delayed"]


def test_cancelling_a_woken_job_passes_its_message_on():
    first, second = sleeper(), sleeper()
    workflows.send("k", second)
    lifecycle.discard([first])
    assert worker_sql.IN_USE.row().unchecked_waits
    waking.wake_missed()
    assert_received(second)


@pytest.mark.parametrize(("cancelled", "sweeps"), [(3, 0), (waking.SPARE_WAITS + 5, 1)])
def test_the_waits_of_cancelled_jobs_do_not_hide_a_sleeping_job(cancelled, sweeps):
    ids = put(cancelled)
    suspend(*claim(limit=cancelled))
    lifecycle.discard(ids)
    id = sleeper()
    workflows.send("k", id)
    for _ in range(sweeps):
        waking.wake_missed()
    assert_received(id)


def test_a_job_that_is_cancelled_as_it_goes_to_sleep_stores_no_wait():
    (id,) = put()
    delivery = start()
    lifecycle.discard([id])
    assert (suspend(delivery), WorkflowWait.objects.count()) == ({id: True}, 0)


def test_a_stale_wait_does_not_shorten_a_retry_backoff():
    id = sleeper()
    lifecycle.run_now([id])
    fail(start(), delay=3600)
    stale = mailbox.Sleeper(id, WorkflowWait.objects.get().delivery, "k")
    workflows.send("k")
    waking._wake([stale])  # as a sender would that read the wait while it was still live
    assert (Delayed.objects.get(id=id).reason, WorkflowWait.objects.count()) == ("retry", 0)


def test_a_limited_job_releases_its_slot_and_needs_one_to_continue():
    id = sleeper(limited)
    assert slots() == {}
    other = enqueue(limited, "other")
    running = start()
    workflows.send("k", id)
    assert (state(id), list(slots())) == ("parked", [other])
    reschedule(execute_only(running))
    run_next()
    assert result(id) == id


@pytest.mark.parametrize(("workflow", "held"), [(unique, ["kept"]), (alone, [])], ids=["until", "while"])
def test_a_waiting_job_keeps_only_an_until_executed_key(workflow, held):
    id = sleeper(workflow)
    assert [key.rpartition(":")[2] for key in keys()] == held
    workflows.send("k", id)
    assert_received(id)
    assert keys() == {}


def test_sleeping_waking_and_receiving_follow_the_lock_order():
    guard = LockGuard()
    with connection.execute_wrapper(guard):
        ids = [enqueue(receives), enqueue(limited), enqueue(unique)]
        reschedule(*[execute_only(start()) for _ in ids])
        with dying_after_commit():
            for _ in ids:
                workflows.send("k")
        waking.wake_missed()
        for _ in ids:
            run_next()
    assert [state(id) for id in ids] == ["succeeded"] * 3
    assert {"delayed", "blocked_executions", "workflow_messages", "steps", "workflow_waits"} <= set(guard.seen)


def test_a_worker_runs_jobs_whose_messages_arrive_as_they_go_to_sleep():
    with a_worker():
        ids = [enqueue(receives, f"k{number}") for number in range(20)]
        for number in range(20):
            workflows.send(f"k{number}", number)
        until(lambda: all(state(id) == "succeeded" for id in ids))
    assert ([result(id) for id in ids], unread()) == (list(range(20)), [])
