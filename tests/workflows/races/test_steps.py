"""Steps against other runs of their job, the heartbeat, conflicts and lost connections."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from django.db import OperationalError, connection, connections, transaction

from django_pgbus import cancel, signals, wait_for_result, workflows
from django_pgbus.exceptions import TaskTimeout, WorkflowError
from django_pgbus.models import Compensation, Delayed
from django_pgbus.runtime.execution.executor import Superseded
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled, Success
from django_pgbus.storage.queues.leases import renew
from django_pgbus.workflows import sql, store
from tests.support.queueing import COMMITTED, LEASE, claim_one, expire_leases, holding, requeue, requeue_expired, state
from tests.support.running import a_worker
from tests.support.sessions import execute, repeatable_read_session, sessions
from tests.support.statements import LockGuard
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.workflows.scripted import (
    ascripted,
    effects,
    error_classes,
    outcome_of,
    run_to_end,
    running,
    scripted,
    scripted_with_secret,
    stored,
    write_effect,
)

pytestmark = [COMMITTED, pytest.mark.races]
EITHER_KIND = pytest.mark.parametrize("atomic", [False, True], ids=["ordinary", "atomic"])


def run_step(func, *, atomic):
    """Run a job with the one step "a", and return the job and its outcome."""
    job = scripted.enqueue()
    delivery = claim_one()
    with running(lambda: workflows.step("a", func, atomic=atomic)):
        return job, outcome_of(delivery)


@EITHER_KIND
@pytest.mark.parametrize("claimed_again", [False, True], ids=["requeued", "claimed again"])
def test_a_superseded_run_stores_no_step(atomic, claimed_again):
    job, started, may_return = scripted.enqueue(), threading.Event(), threading.Event()

    def func():
        write_effect("old")
        started.set()
        assert may_return.wait(TIMEOUT_SECONDS)

    def workflow():
        with contextlib.suppress(Exception):
            workflows.step("a", func, atomic=atomic)
        workflows.step("b", write_effect)

    with sessions() as old, running(workflow):
        outcome = old.begin(outcome_of, claim_one())
        assert started.wait(TIMEOUT_SECONDS)
        expire_leases(int(job.id))
        assert requeue_expired(int(job.id))
        if claimed_again:
            claim_one()
        may_return.set()

        assert isinstance(outcome.result(TIMEOUT_SECONDS), Superseded)
    assert (stored(job), effects()) == ({}, [] if atomic else ["old"])


def write_step(delivery):
    return store.write(delivery, "a", kind="step", number=1, value="1")


@pytest.mark.parametrize("cancelled", [False, True])
def test_a_step_is_stored_once_and_reports_a_cancel_request(cancelled):
    job, delivery = scripted.enqueue(), claim_one()
    if cancelled:
        assert cancel(job)

    first = store.write(delivery, "a", kind="step", number=1, value="1", ran_for=1.5)
    second = store.write(delivery, "a", kind="step", number=1, value="2")

    (row,) = store.load(delivery.id)
    row.read_at = first.step.read_at
    assert (first, second) == ((row, cancelled), (None, cancelled))
    assert (row.finished_at - row.started_at).total_seconds() == 1.5


def test_a_step_that_waited_for_a_requeue_is_refused():
    job, delivery = scripted.enqueue(), claim_one()
    with sessions(2) as (requeuer, old):
        requeuer.open()
        requeuer.do(requeue, delivery)
        written = old.begin(write_step, delivery)
        old.wait_until_blocked()
        requeuer.commit()

        assert (written.result(TIMEOUT_SECONDS), stored(job)) == (None, {})


def test_a_withdrawal_that_waited_for_a_requeue_is_refused():
    scripted.enqueue()
    delivery = claim_one()

    def register():
        workflows.on_cancel("undo", (scripted, []))

    with running(register):
        outcome_of(copy.copy(delivery))
    with sessions(2) as (requeuer, old), running(lambda: register() or workflows.withdraw_on_cancel("undo")):
        requeuer.open()
        requeuer.do(requeue, delivery)
        outcome = old.begin(outcome_of, delivery)
        old.wait_until_blocked()
        requeuer.commit()

        assert isinstance(outcome.result(TIMEOUT_SECONDS), Superseded)
    assert Compensation.objects.count() == 1


def test_an_uncommitted_step_blocks_a_requeue_but_not_the_heartbeat_or_a_cancel():
    job, delivery = scripted.enqueue(), claim_one()
    with sessions(2) as (stepper, other):
        stepper.open()
        stepper.do(write_step, delivery)

        before = delivery.confirmed_at
        other.do(renew, holding(delivery), LEASE)
        assert delivery.confirmed_at > before

        expire_leases(delivery.id)
        assert other.do(requeue_expired, delivery.id) == []
        assert other.do(cancel, job)
        stepper.commit()
    assert stored(job) == {"a": 1}


def test_a_heartbeat_does_not_fail_an_atomic_step_under_repeatable_read():
    scripted.enqueue()
    delivery, calls = claim_one(), []
    with repeatable_read_session() as session, sessions() as heartbeat:

        def func():
            calls.append(write_effect())
            heartbeat.do(renew, holding(delivery), LEASE)

        with running(lambda: workflows.step("a", func, atomic=True)):
            assert isinstance(session.do(outcome_of, delivery), Success)
    assert len(calls) == 1


@EITHER_KIND
@pytest.mark.parametrize(("cancelled", "locked"), [(False, {"messages"}), (True, {"messages", "steps"})])
def test_a_step_follows_the_lock_order(atomic, cancelled, locked):
    job = scripted.enqueue()
    delivery, guard = claim_one(), LockGuard()
    if cancelled:  # Only STORE stores the step of a cancelled job.
        assert cancel(job)
    with running(lambda: workflows.step("a", int, atomic=atomic)), connection.execute_wrapper(guard):
        outcome_of(delivery)
    assert set(guard.seen) == locked


@pytest.mark.parametrize(("deadlocks", "kind", "kept"), [(2, Success, ["effect"]), (3, Rescheduled, [])])
def test_an_atomic_step_is_rerun_after_a_deadlock(deadlocks, kind, kept):
    calls = []

    def func():
        calls.append(write_effect())
        if len(calls) <= deadlocks:
            execute("DO $$ BEGIN RAISE deadlock_detected; END $$")

    _, outcome = run_step(func, atomic=True)

    assert (type(outcome), len(calls), effects()) == (kind, 3, kept)


@contextlib.contextmanager
def losing_the_connection_at_commit(*, committed):
    """Close this thread's connection just before or just after its next COMMIT."""
    wrapper = connections["default"]

    def commit():
        del wrapper._commit
        if committed:
            wrapper._commit()
        wrapper.connection.close()
        raise OperationalError("server closed the connection unexpectedly")

    yield lambda: setattr(wrapper, "_commit", commit)
    vars(wrapper).pop("_commit", None)


def test_an_atomic_step_whose_commit_reply_was_lost_is_not_repeated():
    with losing_the_connection_at_commit(committed=True) as arm:
        job, outcome = run_step(lambda: arm() or write_effect(), atomic=True)

    assert (type(outcome), stored(job), effects()) == (Success, {"a": "effect"}, ["effect"])


def test_a_commit_with_an_unknown_outcome_fails_the_attempt_even_if_caught():
    job = scripted.enqueue()

    def workflow():
        with contextlib.suppress(OperationalError):
            workflows.step("a", lambda: arm() or write_effect(), atomic=True)
        workflows.step("undo", write_effect)

    with losing_the_connection_at_commit(committed=False) as arm, running(workflow):
        outcome = outcome_of(claim_one())

    assert (outcome.reason, stored(job), effects()) == ("retry", {}, [])


@pytest.mark.parametrize("committed", [False, True])
def test_an_ordinary_step_is_stored_although_its_connection_was_lost(committed):
    func, lost = mock.Mock(return_value=7), []

    def lose_once(execute, text, *rest):
        if text != sql.STORE_NEW.sent or lost:
            return execute(text, *rest)
        lost.append(committed and execute(text, *rest))
        connection.connection.close()
        raise OperationalError("server closed the connection unexpectedly")

    with connection.execute_wrapper(lose_once):
        job, outcome = run_step(func, atomic=False)

    assert (outcome.result, stored(job), func.call_count, len(lost)) == ("7", {"a": 7}, 1, 1)


def test_a_failing_on_commit_hook_is_reported_without_secrets_and_does_not_fail_the_step():
    job, reported, seen = scripted_with_secret.enqueue("hunter2hunter2"), [], []

    def note(exception, **kwargs):
        reported.append(str(exception))

    def workflow(token):
        def hook():
            seen.append((connection.in_atomic_block, stored(job)))
            raise ValueError(f"bad {token}")

        return workflows.step("a", lambda: transaction.on_commit(hook), atomic=True)

    signals.loop_failed.connect(note)
    try:
        with running(workflow):
            outcome = outcome_of(claim_one())
    finally:
        signals.loop_failed.disconnect(note)

    assert (type(outcome), seen, reported) == (Success, [(False, {"a": None})], ["bad ********"])


@pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"], databases=["default", "other"])
def test_an_atomic_step_refuses_writes_that_its_transaction_does_not_cover(settings):
    settings.PGBUS = {"DATABASE": "other"}

    _, reading = run_step(effects, atomic=True)
    _, writing = run_step(write_effect, atomic=True)

    assert (type(reading), type(writing), effects()) == (Success, DeadLettered, [])
    assert WorkflowError.__name__ in writing.error


# --- in a worker ------------------------------------------------------------------------------------


def test_threads_and_coroutines_of_a_job_run_steps_at_the_same_time():
    barrier = threading.Barrier(3, timeout=TIMEOUT_SECONDS)

    def in_thread(name):
        try:
            return workflows.step(name, lambda: barrier.wait() * 0 or name)
        finally:
            connections.close_all()

    def threads():
        with ThreadPoolExecutor(3) as pool:
            return list(pool.map(in_thread, "abc"))

    async def coroutines():
        meeting = asyncio.Barrier(3)
        return sorted(await asyncio.gather(*(workflows.astep(name, meeting.wait) for name in "abc")))

    jobs = []
    with a_worker():
        for task, workflow in (scripted, threads), (ascripted, coroutines):
            with running(workflow):
                jobs.append(wait_for_result(task.enqueue(), timeout=TIMEOUT_SECONDS))

    assert [job.return_value for job in jobs] == [["a", "b", "c"], [0, 1, 2]]
    assert [sorted(stored(job)) for job in jobs] == [["a", "b", "c"]] * 2


def test_no_step_starts_after_a_timeout_that_the_job_caught():
    def workflow():
        with contextlib.suppress(TaskTimeout):
            until(lambda: False)
        workflows.step("late", write_effect)

    job = scripted.using(timeout=0.05, max_attempts=1).enqueue()
    with running(workflow), a_worker():
        until(lambda: state(int(job.id)) == "dead")

    job.refresh()
    assert (error_classes(job), effects()) == ([TaskTimeout], [])


def test_an_async_job_that_swallows_its_suspension_is_suspended():
    async def workflow():
        await asyncio.gather(workflows.asleep("nap", 3600), return_exceptions=True)

    job = ascripted.enqueue()
    with running(workflow), a_worker():
        until(lambda: Delayed.objects.exists() or state(int(job.id)) == "succeeded")

    assert Delayed.objects.values_list("attempts", "errors").get() == (0, None)


def test_an_async_step_that_has_returned_is_stored_although_it_is_cancelled():
    async def func():
        asyncio.current_task().cancel()
        return 7

    async def workflow():
        stepping = asyncio.ensure_future(workflows.astep("a", func))
        await asyncio.wait([stepping])
        return stepping.cancelled()

    result = run_to_end(workflow, ascripted)

    assert (result.return_value, stored(result)) == (False, {"a": 7})  # A replay could not repeat the cancellation.
