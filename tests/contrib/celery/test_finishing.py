"""A task's result, canvas and job agree after an outage, a lost lease or a crash. A failure is reported once."""

from __future__ import annotations

import logging
import os
import signal
import threading
import time
import uuid
from contextlib import nullcontext, suppress

import psycopg
import pytest
from celery import chord, group, signals
from celery.backends.redis import RedisBackend
from django.db import DatabaseError, close_old_connections, connection, transaction
from sentry_sdk.integrations.logging import LoggingIntegration

from django_pgbus.contrib.celery import hooks
from django_pgbus.exceptions import InvalidPayload, WorkerLost
from django_pgbus.runtime.execution import timeouts
from django_pgbus.storage.jobs import end
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks.policy import Policy
from django_pgbus.testing import run_enqueued
from django_pgbus.worker.draining import Drain
from django_pgbus.worker.shutdown import ShutdownStage
from tests.contrib.celery import control_tasks
from tests.contrib.celery import finish_tasks as own
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.app import app
from tests.contrib.celery.conftest import PGBUS
from tests.contrib.celery.finishing import backend as backend
from tests.contrib.celery.finishing import committing, fail, lose_lease
from tests.contrib.celery.finishing import during as during
from tests.contrib.celery.finishing import redis_url as redis_url
from tests.contrib.celery.finishing import seen as seen
from tests.contrib.celery.running import job_of, run_all
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import count, execute, runs, until, value
from tests.settings import CELERY_APPS, WORKER_APPS
from tests.support.running import a_worker
from tests.support.sentry import recording_sentry, sent

pytestmark = pytest.mark.django_db


def interrupt_once(monkeypatch, name, how, *, afterwards=False):
    """Call `how` before or after the next call of a function in `storage.jobs.end`."""
    function = getattr(end, name)

    def interrupted(*args):
        monkeypatch.setattr(end, name, function)
        found = function(*args) if afterwards else None
        how()
        return found if afterwards else function(*args)

    monkeypatch.setattr(end, name, interrupted)


def disconnect(*args):
    with suppress(psycopg.OperationalError):
        connection.connection.execute("SELECT pg_terminate_backend(pg_backend_pid())")


def crash():
    raise SystemExit


@committing
@pytest.mark.parametrize("afterwards", [False, True])
def test_a_canvas_continues_once_if_the_connection_is_lost_during_the_commit(backend, seen, monkeypatch, afterwards):
    result = chord([own.acts.s(1).set(link=own.notes.s())], tasks.total.s() | own.notes.s()).delay()
    interrupt_once(monkeypatch, "complete_transactional", disconnect, afterwards=afterwards)
    run_all()
    assert (seen, result.state, count("pgbus_archive"), count("pgbus_dead_letters")) == (["run", 1, 1], "SUCCESS", 4, 0)


@committing
def test_a_canvas_continues_once_if_the_reply_to_the_commit_is_lost(seen, monkeypatch):
    def commit_and_fail():
        connection.connection.execute("COMMIT")
        disconnect()

    (own.acts.s(1) | own.notes.s()).delay()
    interrupt_once(monkeypatch, "complete_transactional", commit_and_fail, afterwards=True)
    run_all()
    assert seen == ["run", 1]


@committing
def test_a_success_is_stored_although_the_connection_is_lost_again_and_again(seen, monkeypatch):
    monkeypatch.setattr("django_pgbus.contrib.celery.committing.RETRY_SECONDS", 0)
    monkeypatch.setattr("django_pgbus.contrib.celery.committing.MAX_TRIES", 2)
    store, losses = app.backend.store_result, iter(range(4))

    def flapping(*args, **kwargs):
        if (loss := next(losses, None)) is not None:
            with suppress(DatabaseError) if loss == 0 else nullcontext():  # The backend retries a failed statement.
                with transaction.mark_for_rollback_on_error():
                    execute("SELECT pg_terminate_backend(pg_backend_pid())")
        return store(*args, **kwargs)

    monkeypatch.setattr(app.backend, "store_result", flapping)
    (own.acts.s(1) | own.notes.s()).delay()
    run_all()
    assert (seen, count("pgbus_dead_letters")) == (["run", 1], 0)


@committing
def test_a_success_is_stored_although_its_write_times_out_again_and_again(seen, monkeypatch):
    monkeypatch.setattr("django_pgbus.contrib.celery.committing.RETRY_SECONDS", 0)
    monkeypatch.setattr("django_pgbus.contrib.celery.committing.MAX_TRIES", 2)
    store, failures = app.backend.store_result, iter(range(4))

    def timing_out(*args, **kwargs):
        if next(failures, None) is not None:
            execute("DO $$ BEGIN RAISE query_canceled; END $$")
        return store(*args, **kwargs)

    monkeypatch.setattr(app.backend, "store_result", timing_out)
    (own.acts.s(1) | own.notes.s()).delay()
    run_all()
    assert (seen, count("pgbus_dead_letters")) == (["run", 1], 0)


@committing
def test_every_kind_of_end_is_stored_after_a_lost_connection(seen, during, monkeypatch):
    def then(step):
        return lambda task: (disconnect(), step(task))

    during += [disconnect, then(fail), then(lambda task: task.replace(add.s(1, 1))), then(lambda task: task.retry())]
    results = [
        own.acts.apply_async((1,), link_error=errback) for errback in (None, own.notes.si("errback"), None, None)
    ]
    interrupt_once(monkeypatch, "dead_letter", disconnect)
    run_all()
    assert [result.result for result in results if result.successful()] == [1, 2, 1]
    assert (results[1].state, seen.count("errback"), seen.count("run")) == ("FAILURE", 1, 5)


@committing
def test_result_and_canvas_agree_after_a_crash_during_the_commit(backend, seen, monkeypatch):
    first = own.acts.s(1).set(task_id=str(uuid.uuid4()), link=own.notes.s(), link_error=own.notes.si("errback"))
    result = chord([first], tasks.total.s()).delay()
    interrupt_once(monkeypatch, "complete_transactional", lambda: (disconnect(), crash()))
    with monkeypatch.context() as patch:  # The process is dead, so it stores no outcome.
        patch.setattr(end, "transition_for", lambda outcome: lambda outcomes, now: crash())
        with pytest.raises(SystemExit):
            run_all()
    execute("UPDATE pgbus_messages SET leased_until = NULL, suspect = true")
    run_all()
    found = (seen, result.state, job_of(app.AsyncResult(first.id)).state)
    if isinstance(backend, RedisBackend):
        assert found == (["run", 1], "SUCCESS", "succeeded")
        assert value("SELECT count(*) FROM pgbus_archive WHERE task = %s", tasks.total.name) == 1
    else:
        assert found == (["run", "errback"], "FAILURE", "dead")


@pytest.mark.parametrize("backend", ["redis"], indirect=True)
def test_a_dead_letter_whose_success_was_stored_continues_its_canvas(backend, seen, during):
    def store_and_die(task):
        backend.store_result(task.request.id, 1, "SUCCESS")
        backend.client.set(backend.get_key_for_group(task.request.group, ".c"), "its claim on the body", px=300)
        raise timeouts.Aborted

    during.append(store_and_die)
    result = chord([own.acts.s()], own.notes.s()).delay()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(timeouts.Aborted, "reason", lambda self, job: WorkerLost("The job's process was killed."))
        run_all()
    assert (seen, job_of(result.parent[0]).state) == (["run", [1]], "succeeded")


@pytest.mark.parametrize("how", ["requeued", "dead"])
@pytest.mark.parametrize("retries", [False, True])
def test_a_task_that_has_lost_its_lease_takes_its_job_back(seen, during, how, retries):
    def lose(task):
        lose_lease()
        if how == "dead":
            run_enqueued(raise_failures=False)
            assert (task.AsyncResult(task.request.id).state, count("pgbus_dead_letters")) == ("FAILURE", 1)
        if retries:
            raise task.retry(countdown=0)

    during.append(lose)
    first = own.acts.s(1).set(task_id="first")
    result = chord([first, add.s(1, 1).set(countdown=60)])(tasks.total.s())
    run_all()
    job = job_of(app.AsyncResult("first"))
    assert (seen, result.result, job.state, job.attempts) == (["run"] * (1 + retries), 3, "succeeded", 1 + retries)


def test_a_heartbeat_takes_a_running_task_back_before_another_worker_fails_it(seen, during):
    def lose(task):
        lose_lease()
        hooks.restore_leases([current_job.get()], str(uuid.uuid4()))
        seen.append(run_enqueued())

    during.append(lose)
    result = own.acts.delay(1)
    run_all()
    assert (seen, result.result, job_of(result).errors) == (["run", []], 1, None)


def test_a_task_with_acks_late_leaves_its_canvas_to_the_run_that_has_the_lease(seen, during, monkeypatch):
    monkeypatch.setattr(own.acts, "acks_late", True)
    during.append(lose_lease)
    (own.acts.s(1) | own.notes.s()).delay()
    run_all()
    assert seen == ["run", "run", 1]


@pytest.mark.filterwarnings("ignore:Exception raised outside body")
@committing
def test_an_errback_cannot_undo_the_failure(during):
    during.append(fail)
    result = own.acts.apply_async(link_error=own.breaks_transaction.s())
    run_all()
    assert (result.state, job_of(result).state) == ("FAILURE", "dead")


def catch_database_error(*args, **kwargs):
    with suppress(DatabaseError), transaction.mark_for_rollback_on_error():
        execute("SELECT 1 / 0")


def manage_own_transaction(task):
    with transaction.atomic(durable=True):
        pass
    catch_database_error()
    close_old_connections()


@committing
@pytest.mark.parametrize("of", ["task", "chord", "lost task"])
def test_an_errback_runs_once_and_outside_the_transaction(seen, during, of):
    during += [manage_own_transaction] if of == "lost task" else [fail, manage_own_transaction]
    last = add.s(1, 1).set(task_id="last")
    if of == "chord":
        chord([own.acts.s(), last], tasks.total.s().on_error(own.handles.s())).delay()
    else:
        own.acts.apply_async(link_error=own.handles.s())
        execute("UPDATE pgbus_celery_ids SET started = %s", int(of == "lost task"))
        last.delay()
    run_all()
    assert [one for one in seen if one != "run"] == ["errback", "handled"]
    assert (app.AsyncResult("last").state, count("pgbus_dead_letters")) == ("SUCCESS", 1)


@committing
@pytest.mark.parametrize("act", [catch_database_error, close_old_connections])
def test_a_receiver_that_ends_the_transaction_cannot_fail_a_finished_task(seen, act):
    result, calls = own.acts.apply_async((1,), link=own.notes.s()), []

    def receiver(**kwargs):
        calls.append(act())

    # Once a weak receiver has been garbage collected, Celery 5.3 overlooks the receivers that are connected later.
    signals.after_task_publish.connect(receiver, weak=False)
    try:
        run_all()
    finally:
        signals.after_task_publish.disconnect(receiver)
    assert (seen, result.state, count("pgbus_dead_letters"), len(calls)) == (["run", 1], "SUCCESS", 0, 2)


@committing
def test_the_receivers_of_a_revoked_task_run_outside_the_transaction():
    result, calls = own.acts.delay(), []

    def receiver(**kwargs):
        calls.append(connection.in_atomic_block)

    result.revoke()
    signals.task_revoked.connect(receiver)
    try:
        run_all()
    finally:
        signals.task_revoked.disconnect(receiver)
    assert (result.state, calls) == ("REVOKED", [False])


@pytest.mark.parametrize("in_canvas", [False, True])
def test_an_expected_failure_is_archived_with_its_error(backend, seen, during, in_canvas):
    during.append(lambda task: {}["missing"])
    first = own.acts.s().set(task_id=str(uuid.uuid4()))
    result = (chord([first.on_error(own.notes.si("errback"))], tasks.total.s()) if in_canvas else first).delay()
    run_all()
    job = job_of(app.AsyncResult(first.id))
    assert (job.state, job.note, count("pgbus_dead_letters")) == ("discarded", "expected failure", 0)
    assert "KeyError: 'missing'" in job.errors
    assert (app.AsyncResult(first.id).state, result.state) == ("FAILURE", "FAILURE")
    assert seen == ["run"] + ["errback"] * in_canvas


@committing
def test_a_link_may_be_sent_by_a_commit_hook(seen):
    own.acts.apply_async((1,), link=own.notes_after_commit.s())
    run_all()
    assert seen == ["run", 1]


def test_the_canvas_gets_the_value_of_a_custom_call_method(seen):
    own.doubled.apply_async((2,), link=[own.notes.s(), group(own.notes.s(), own.notes.s())])
    run_all()
    assert seen == [4, 4, 4]


def test_waiting_for_the_database_does_not_use_up_a_time_limit():
    watch, job = timeouts.TimeoutWatch(), type("Job", (), {"superseded": False})()
    watch.arm(job, 100, Policy(max_attempts=1, soft_timeout=(50, ValueError)))
    before = watch.next_deadline()
    try:
        with timeouts.paused():
            assert watch.interrupt(time.monotonic() + 1000) == []
        assert before < watch.next_deadline() < before + 50
    finally:
        watch.disarm()


def test_only_the_sender_is_bound_by_the_size_limit(settings):
    settings.PGBUS = {**settings.PGBUS, "MAX_PAYLOAD_BYTES": 4000}
    header = group(own.repeats.s(3000), own.repeats.s(3000))
    chained, joined = (own.repeats.s(5000) | own.measures.s()).delay(), chord(header)(own.measures.s())
    polled = (body := own.measures.s()).freeze()
    app.backend.fallback_chord_unlock(group(own.repeats.s(5000)).apply_async(), body, countdown=1)
    run_all()
    assert (chained.result, joined.result, polled.result) == (5000, 6008, 5004)
    with pytest.raises(InvalidPayload):
        own.measures.delay("x" * 5000)


def test_an_id_may_be_a_uuid():
    result = own.measures.apply_async(("abc",), task_id=uuid.uuid4())
    unknown = app.send_task("unknown", task_id=uuid.uuid4())
    run_all()
    assert (result.result, unknown.state) == (3, "FAILURE")


@pytest.mark.parametrize(("how", "alarms"), [("expected", 0), ("retry", 0), ("expired", 0), ("bug", 1), ("lost", 1)])
def test_a_failure_is_reported_once_unless_it_is_expected(during, caplog, how, alarms):
    during.append({"expected": lambda task: {}[1], "retry": lambda task: task.retry()}.get(how, fail))
    own.acts.apply_async(expires=0.000001 if how == "expired" else None)
    if how == "lost":
        execute("UPDATE pgbus_celery_ids SET started = 1")
    caplog.clear()
    run_all()
    assert [record.levelno for record in caplog.records if record.levelno > logging.INFO] == [logging.ERROR] * alarms


@pytest.mark.parametrize(
    "integrations", [[], [LoggingIntegration(event_level=logging.ERROR)]], ids=["plain", "logging"]
)
def test_the_worker_sends_sentry_nothing_that_celery_has_reported_or_expects(during, integrations):
    during += [lambda task: {}[1], fail]
    own.acts.delay(), own.acts.delay()
    with recording_sentry(integrations=integrations):
        run_all()
        assert [event["logger"] for event in sent("event")] == ["celery.app.trace"] * len(integrations)


@committing
@pytest.mark.parametrize("is_given", [False, True])
def test_a_stop_waits_for_a_task_with_acks_late_unless_a_grace_period_was_given(during, monkeypatch, is_given):
    monkeypatch.setattr(own.acts, "acks_late", True)
    monkeypatch.setattr("django_pgbus.worker.draining.FLUSH_TIMEOUT_SECONDS", 0.1)
    began, go, answers = threading.Event(), threading.Event(), []
    during.append(lambda task: (began.set(), go.wait(30)))
    extends = Drain._extends_grace
    monkeypatch.setattr(Drain, "_extends_grace", lambda *args: answers.append(extends(*args)) or answers[-1])
    own.acts.delay()
    with a_worker(grace=600, is_grace_given=is_given) as worker:
        assert began.wait(30)
        worker.asked.ask(ShutdownStage.DRAIN)
        until(lambda: answers)
        go.set()
    assert answers[0] is not is_given


@committing
@pytest.mark.processes
def test_a_crash_after_the_success_calls_no_errback(celery_worker):
    result = own.dies_afterwards.apply_async(link=own.records.s(), link_error=own.records.si("errback"))
    worker = celery_worker("--burst", "--threads=1")
    assert (worker.wait(), job_of(result).state, runs("linked"), runs("errback")) == (0, "succeeded", 1, 0)
    assert "dead-lettered" not in worker.log


@committing
@pytest.mark.release
@pytest.mark.processes
@pytest.mark.parametrize("pool", ["threads", "prefork"])
def test_a_task_outlives_its_lease_and_its_time_limit_in_an_outage(server, runworker_there, pool, tmp_path):
    settings = {"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS], "CELERY_WORKER_POOL": pool}
    runworker_there("--threads=2", pgbus=PGBUS | {"VISIBILITY_TIMEOUT": 3}, settings=settings).ready()
    first = control_tasks.hold.s(str(file := tmp_path / "running")).set(soft_time_limit=3, time_limit=4)
    result = chord([first], own.counts.s()).delay()
    until(file.exists)
    server.stop()
    file.unlink()
    time.sleep(7)  # the length of the outage
    server.start()
    until(result.ready)
    assert (result.result, count("pgbus_dead_letters")) == (1, 0)


@committing
@pytest.mark.release
@pytest.mark.processes
@pytest.mark.parametrize("pool", ["threads", "prefork"])
def test_a_task_that_another_worker_has_failed_goes_on_and_succeeds(celery_worker, holding, pool):
    options = {"pgbus": {"VISIBILITY_TIMEOUT": 3}, "settings": {"CELERY_WORKER_POOL": pool}}
    worker = celery_worker("--threads=1", **options)
    (process,) = worker.ready()
    with holding("cut off"):
        result = (own.waits.s("cut off") | own.records.s()).delay()
        until(lambda: runs("cut off"))
        worker.send(signal.SIGSTOP)
        os.kill(process, signal.SIGSTOP)
        try:
            celery_worker("--threads=1", **options)
            until(lambda: value("SELECT count(*) FROM django_celery_results_taskresult WHERE status = 'FAILURE'"))
        finally:
            os.kill(process, signal.SIGCONT)
            worker.send(signal.SIGCONT)
    until(lambda: runs("cut off", "ran"))
    assert (runs("cut off"), job_of(result.parent).state, result.parent.state) == (2, "succeeded", "SUCCESS")
