"""The effects of a transactional task happen exactly once, or not at all."""

from __future__ import annotations

import pytest
from django.db import connection, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.utils import OperationalError

from django_pgbus import signals
from django_pgbus.models import Archived
from django_pgbus.runtime.execution.executor import Committed, Executor, Superseded
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs import end
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues import leases
from tests.storage.jobs.races import effects
from tests.support.mutations import fails_if, without_code
from tests.support.privileges import skip_unless_superuser
from tests.support.queueing import (
    COMMITTED,
    LEASE,
    claim_one,
    complete,
    expire_leases,
    fail,
    holding,
    leased_for,
    requeue,
    requeue_expired,
    state,
)
from tests.support.sessions import execute, repeatable_read_session, sessions
from tests.support.signals import record_signal
from tests.support.waiting import TIMEOUT_SECONDS

pytestmark = [COMMITTED, pytest.mark.races]


@pytest.fixture(autouse=True)
def table():
    effects.calls.clear()
    effects.on_call.clear()
    with sessions() as session:
        session.sql("CREATE TABLE pgbus_test_effects (value int)")
    yield
    with sessions() as session:
        session.sql("DROP TABLE pgbus_test_effects")


def values():
    return [value for (value,) in execute("SELECT value FROM pgbus_test_effects ORDER BY value")]


def run(delivery):
    """Run a delivery as a worker's thread would, and return its outcome."""
    return Executor(worker="w", watch=TimeoutWatch()).prepare(delivery).sync()


@pytest.fixture
def job():
    result = effects.effect.enqueue(7)
    return int(result.id), claim_one()


def test_effect_and_settlement_are_one_transaction(job):
    id, delivery = job
    with sessions() as outside:

        def look(call):
            assert outside.do(values) == []
            assert outside.do(state, id) == "running"

        effects.on_call.append(look)
        assert type(run(delivery)) is Committed
    assert values() == [7]
    assert (state(id), Archived.objects.get().result) == ("succeeded", "7")


@pytest.mark.parametrize("successor", ["is waiting", "runs", "is done"])
def test_a_superseded_run_rolls_back_its_effect(job, successor):
    id, delivery = job
    with sessions() as others:

        def supersede(call):
            others.do(expire_leases, id)
            assert others.do(requeue_expired, id) == [id]
            if successor != "is waiting":
                new = others.do(claim_one)
                if successor == "is done":
                    effects.on_call.clear()
                    assert type(others.do(run, new)) is Committed

        effects.on_call.append(supersede)
        assert type(run(delivery)) is Superseded
    assert values() == ([7] if successor == "is done" else [])
    if successor == "is waiting":
        effects.on_call.clear()
        assert type(run(claim_one())) is Committed
        assert values() == [7]


def test_a_non_transactional_superseded_run_keeps_its_effect():
    """What the transaction is for: an ordinary task has its effect twice."""
    effects.loose_effect.enqueue(7)
    old = claim_one()
    requeue(old)
    new = claim_one()
    for delivery in (old, new):
        complete(run(delivery).delivery)
    assert values() == [7, 7]


@fails_if(
    without_code(
        "if not run.archive(success):", "if run.archive(success) is None:", fault="a superseded run commits its effect"
    )
)
def test_a_run_that_lost_the_race_for_the_row_rolls_back_its_effect(job):
    """The look releases it while its transaction waits for the row, at the very end."""
    id, delivery = job
    expire_leases(id)
    with sessions(2) as (look, worker):
        look.open()
        assert look.do(requeue_expired, id) == [id]
        outcome = worker.begin(run, delivery)
        worker.wait_until_blocked()
        look.commit()
        assert type(outcome.result(TIMEOUT_SECONDS)) is Superseded
    assert values() == []


def test_a_failed_run_rolls_back_its_effect(job):
    id, delivery = job

    def fail_once(call):
        raise ValueError("no")

    effects.on_call.append(fail_once)
    assert type(run(delivery)) is Rescheduled
    assert values() == []
    assert state(id) == "running", "the completer writes the failure, after the rollback"


def raises(code, times):
    def step(call):
        if call <= times:
            execute(f"DO $$ BEGIN RAISE EXCEPTION 'conflict' USING ERRCODE = '{code}'; END $$")

    return step


@pytest.mark.parametrize("code", ["40001", "40P01"])
def test_a_conflict_runs_again_and_costs_no_attempt(job, code):
    id, delivery = job
    effects.on_call.append(raises(code, times=2))
    assert type(run(delivery)) is Committed
    assert (effects.calls, values()) == ([7, 7, 7], [7])
    assert Archived.objects.get(id=id).attempts == 1


def test_after_a_conflict_it_gets_its_arguments_as_they_were_enqueued():
    effects.empties.enqueue([1, 2, 3])
    effects.on_call.append(raises("40P01", times=1))
    assert type(run(claim_one())) is Committed
    assert values() == [1, 2, 3]


@pytest.mark.parametrize("hook", [lambda: 1 / 0, lambda: raises("40P01", times=1)(1)], ids=["an error", "a conflict"])
def test_a_hook_that_fails_after_the_commit_changes_nothing(job, hook):
    id, delivery = job
    effects.on_call.append(lambda call: transaction.on_commit(hook))
    said, _kept = record_signal(signals.loop_failed)
    assert type(run(delivery)) is Committed
    assert (effects.calls, values(), state(id)) == ([7], [7], "succeeded")
    assert [one["part"] for one in said] == ["on_commit() of tests.storage.jobs.races.effects.effect"]


def test_a_hook_that_outlasts_the_hard_limit_is_stuck():
    effects.effect_in_time.enqueue(7)
    delivery, watch, stuck = claim_one(), TimeoutWatch(), []
    effects.on_call.append(lambda call: transaction.on_commit(lambda: stuck.extend(watch.interrupt(float("inf")))))
    Executor(worker="w", watch=watch).prepare(delivery).sync()
    assert (stuck, watch.interrupt(float("inf"))) == ([delivery], [])


def test_a_function_that_leaves_a_block_open_has_failed(job):
    effects.on_call.append(lambda call: transaction.atomic().__enter__())
    outcome = run(job[1])
    assert type(outcome) is Rescheduled
    assert "left a transaction open" in outcome.error
    assert (connection.in_atomic_block, values()) == (False, [])


def test_a_conflict_that_does_not_end_is_a_failed_attempt(job):
    effects.on_call.append(raises("40001", times=99))
    outcome = run(job[1])
    assert type(outcome) is Rescheduled
    assert "conflict" in outcome.error
    assert (len(effects.calls), values()) == (3, [])


def test_a_real_deadlock_runs_again(job):
    skip_unless_superuser(to="set deadlock_timeout")
    _, delivery = job
    execute("INSERT INTO pgbus_test_effects VALUES (100), (200)")
    lock = "SELECT 1 FROM pgbus_test_effects WHERE value = %s FOR UPDATE"
    with sessions(2) as (worker, other):
        other.open()
        other.sql(lock, 200)

        def cross(call):
            if call == 1:
                execute("SET LOCAL deadlock_timeout = '20ms'")
                execute(lock, [100])
                waits = other.begin(execute, lock, [100])
                other.wait_until_blocked()
                effects.on_call.append(lambda call: call > 1 and (waits.result(TIMEOUT_SECONDS), other.roll_back()))
                execute(lock, [200])

        effects.on_call.append(cross)
        assert type(worker.do(run, delivery)) is Committed
    assert (len(effects.calls), values()) == (2, [7, 100, 200])


@pytest.fixture(params=["one message", "two messages"])
def in_one_message(request, monkeypatch):
    """Whether the archive statement and the COMMIT are sent together."""
    if request.param == "two messages":
        monkeypatch.setattr(end, "can_append_commit", lambda: False)
    return request.param == "one message" and not connection.features.uses_server_side_binding


@pytest.fixture
def lose(monkeypatch, in_one_message):
    """Let the reply to the next COMMIT of ours be lost, whether it took effect or not."""
    owner, name = (Statement, "execute") if in_one_message else (BaseDatabaseWrapper, "_commit")

    def arrange(*, took_effect):
        commit = getattr(owner, name)

        def lost(self, **params):
            monkeypatch.setattr(owner, name, commit)
            if took_effect:
                commit(self, **params)
            else:
                connection.connection.close()
            raise OperationalError("server closed the connection unexpectedly")

        monkeypatch.setattr(owner, name, lost)

    return arrange


@pytest.mark.usefixtures("in_one_message")
def test_a_deferred_constraint_fails_the_attempt_and_runs_no_commit_hook(job):
    id, delivery = job
    hooks = []
    execute("ALTER TABLE pgbus_test_effects ADD UNIQUE (value) DEFERRABLE INITIALLY DEFERRED")
    execute("INSERT INTO pgbus_test_effects VALUES (7)")
    effects.on_call.append(lambda call: transaction.on_commit(lambda: hooks.append(call)))
    outcome = run(delivery)
    assert type(outcome) is Rescheduled
    assert "IntegrityError" in outcome.error
    assert (values(), state(id), hooks) == ([7], "running", [])


@pytest.mark.usefixtures("in_one_message")
@pytest.mark.parametrize("has_lease", [True, False])
def test_commit_hooks_run_only_after_a_commit(job, has_lease):
    seen = []
    if not has_lease:
        requeue(job[1])
    with sessions() as outside:
        effects.on_call.append(lambda call: transaction.on_commit(lambda: seen.append(outside.do(values))))
        assert type(run(job[1])) is (Committed if has_lease else Superseded)
    assert (seen, values()) == (([[7]], [7]) if has_lease else ([], []))


def test_a_job_does_not_commit_a_transaction_around_it(job):
    id, delivery = job
    with transaction.atomic():
        assert type(run(delivery)) is Committed
        transaction.set_rollback(True)
    assert (values(), state(id)) == ([], "running")


def test_after_a_lost_reply_it_is_looked_up_and_not_run_again(job, lose):
    id, delivery = job
    with sessions() as worker:
        lose(took_effect=True)
        assert type(worker.do(run, delivery)) is Committed
    assert (effects.calls, values(), state(id)) == ([7], [7], "succeeded")


def test_a_commit_that_never_happened_is_a_failed_attempt_and_not_a_blind_repetition(job, lose):
    id, delivery = job
    with sessions() as worker:
        lose(took_effect=False)
        outcome = worker.do(run, delivery)
    assert type(outcome) is Rescheduled
    assert (effects.calls, values(), state(id)) == ([7], [], "running")


def test_a_failure_written_while_the_commit_is_still_on_its_way_changes_nothing(job):
    """The lookup came too early; the row's lock makes the failure wait for the end of the transaction, and miss."""
    id, delivery = job
    with sessions(2) as (lost, completer):
        lost.open()
        lost.do(complete, delivery)
        assert completer.do(end.settled_before, [delivery]) == set()
        failure = completer.begin(fail, delivery)
        completer.wait_until_blocked()
        lost.commit()
        assert failure.result(TIMEOUT_SECONDS) == {}
    assert state(id) == "succeeded"


def test_the_lease_is_renewed_during_the_transaction(job):
    """The message is locked at the end only: the beat would pass over a locked one."""
    id, delivery = job
    execute("UPDATE pgbus_messages SET leased_until = statement_timestamp() + interval '5 s'")
    with sessions() as heart:

        def beat(call):
            heart.do(leases.renew, holding(delivery), LEASE)
            assert heart.do(leased_for, id) > LEASE - 5

        effects.on_call.append(beat)
        assert type(run(delivery)) is Committed


def test_under_a_stricter_isolation_level_a_heartbeat_causes_a_conflict(job):
    """Its snapshot is older than the renewed row; so a run longer than a beat cannot be settled at such a level."""
    _, delivery = job
    levels = []
    with sessions() as heart, repeatable_read_session() as worker:

        def beat(call):
            levels.append(execute("SHOW transaction_isolation")[0][0])
            if call == 1:
                heart.do(leases.renew, holding(delivery), LEASE)

        effects.on_call.append(beat)
        assert type(worker.do(run, delivery)) is Committed
    assert (levels, values()) == (["repeatable read"] * 2, [7])


def test_a_function_that_marks_its_transaction_for_rollback_has_failed(job):
    effects.on_call.append(lambda call: transaction.set_rollback(True))
    assert type(run(job[1])) is Rescheduled
    assert values() == []
    assert not connection.in_atomic_block


def test_the_last_attempt_ends_as_a_dead_letter_without_effect(job):
    _, delivery = job
    delivery.attempts = 3
    effects.on_call.append(lambda call: 1 / 0)
    assert type(run(delivery)) is DeadLettered
    assert values() == []
