"""Running Celery tasks: the request, hooks, retries, the canvas, and ends that Celery's tracer does not see."""

from __future__ import annotations

import json
import logging

import pytest
from celery import chord, group, signals
from celery.exceptions import NotRegistered
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.db import OperationalError, transaction
from kombu.exceptions import ContentDisallowed

from django_pgbus import cancel, current_job
from django_pgbus.contrib.celery import logs
from django_pgbus.middleware import Middleware
from django_pgbus.models import Message
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.tasks import redriving
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.app import app
from tests.contrib.celery.running import job_of, run_all
from tests.contrib.celery.running import listen as listen
from tests.contrib.celery.running import seen as seen
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import count, execute, value

pytestmark = pytest.mark.django_db


def test_the_backend_gets_the_real_reprs_and_the_log_masked_ones(listen, caplog):
    caplog.set_level("INFO", logger="celery.worker.strategy")
    received = listen(signals.task_received)
    add.delay([{"token": "tok_12345"}], [])
    run_enqueued()
    assert "tok_12345" in received[0]["request"].request_dict["argsrepr"]
    [record] = [record for record in caplog.records if record.name == "celery.worker.strategy"]
    assert "{'token': '********'}" in record.data["args"]


def test_the_request_is_complete():
    signature = tasks.describe.s().set(headers={"tenant": "a"}, priority=3, time_limit=60, soft_time_limit=50)
    signature.stamp(batch="b")
    result = signature.delay()
    run_enqueued()
    request = result.get()
    assert request.pop("headers")["tenant"] == "a"
    assert request.pop("hostname").startswith("celery@")
    assert request.pop("stamps")["batch"] in ("b", ["b"])
    assert request == {
        "id": result.id,
        "root_id": result.id,
        "delivery_info": {"exchange": "", "routing_key": "celery", "priority": 3, "redelivered": False},
        "retries": 0,
        "timelimit": [60, 50],
        "is_eager": False,
        "state": "STARTED",
    }


@pytest.mark.parametrize(
    ("fail", "last", "state"),
    [
        (False, ["on_success", "after_return"], "succeeded"),
        (True, ["on_failure", "after_return", "request failed"], "dead"),
    ],
)
def test_hooks_and_signals(seen, listen, fail, last, state):
    names = "received", "prerun", "postrun", "retry", "success", "failure"
    sent = [listen(getattr(signals, f"task_{name}")) for name in names]
    result = tasks.hooked.delay(fail)
    run_all()
    start = ["request accepted", "before_start", "call"]
    assert seen == [*start, "on_retry", "request failed", *start, *last]
    assert list(map(len, sent)) == [2, 2, 2, 1, not fail, fail]
    assert job_of(result).state == state


def test_a_retry_is_a_failed_attempt_of_the_same_job_even_inside_atomic():
    result = tasks.count_down.delay(1, queue="other", priority=7, countdown=500)
    before = job_of(result)
    earliest = value("SELECT clock_timestamp() + interval '499 seconds'")
    run_enqueued(raise_failures=False)
    latest = value("SELECT clock_timestamp() + interval '500 seconds'")
    job = job_of(result)
    assert (job.id, job.state, job.note, job.queue, job.attempts) == (before.id, "delayed", "retry", "other", 1)
    assert json.loads(job.payload)["args"] == [0]
    assert [error["exception"] for error in json.loads(job.errors)] == ["builtins.ValueError"]
    assert earliest < value("SELECT due_at FROM pgbus_delayed") <= latest
    assert result.state == "RETRY"
    run_all()
    assert (result.get(), job_of(result).attempts, count("pgbus_archive")) == (1, 2, 1)


def test_retries_are_not_limited_by_max_attempts():
    result = tasks.count_down.delay(12)
    run_all()
    assert result.get() == 12


def test_exhausted_retries_leave_a_dead_letter_that_can_be_redriven(seen):
    result = tasks.always_fails.apply_async(link_error=tasks.errback.s())
    run_all()
    job = job_of(result)
    assert (job.state, job.attempts, options_in(job.payload).max_attempts) == ("dead", 3, 3)
    assert (result.state, seen) == ("FAILURE", ["KeyError"])
    redriving.redrive([job.id])
    run_all()
    assert seen == ["KeyError", "KeyError"]


def test_hidden_arguments_are_masked_in_the_stored_error():
    result = tasks.count_down.apply_async((987654321,), {"max_retries": 0}, argsrepr="hidden")
    run_all()
    [error] = json.loads(job_of(result).errors)
    assert (error["exception"], "987654321" in error["traceback"]) == ("builtins.ValueError", False)


def test_every_retry_without_throw_runs(seen):
    tasks.retry_each.delay([1, 2, 3])
    run_all()
    assert sorted(seen) == [[1], [1, 2, 3], [2], [3]]


def test_ignore_and_reject():
    results = tasks.ignores.delay(), tasks.rejects.delay(requeue=True), tasks.rejects.delay(requeue=False)
    run_all()
    assert [(result.state, job_of(result).state) for result in results] == [
        ("PENDING", "succeeded"),
        ("SUCCESS", "succeeded"),
        ("FAILURE", "dead"),
    ]


def test_the_canvas():
    result = (add.s(1, 1) | group(add.s(1), add.s(2)) | tasks.total.s()).delay()
    replaced = (tasks.replaced.s() | add.s(4)).delay()
    run_all()
    assert (result.get(), replaced.get()) == (7, 10)


def test_a_chord_that_polls_has_no_failed_attempts():
    header = group(add.s(1, 1), add.s(2, 2)).apply_async(countdown=5)
    body = tasks.total.s()
    result = body.freeze()
    app.backend.fallback_chord_unlock(header, body, countdown=0, interval=10)
    run_enqueued()
    assert execute("SELECT reason, errors FROM pgbus_delayed WHERE task = 'celery.chord_unlock'") == [("snoozed", None)]
    run_all()
    assert result.get() == 6


def test_an_unknown_name_waits_for_a_deploy_and_then_fails(seen, listen):
    unknown = listen(signals.task_unknown)
    late, never = app.send_task("late", ([1],)), app.send_task("never", link_error=tasks.errback.s())
    run_enqueued(raise_failures=False)
    assert [call["name"] for call in unknown] == ["late", "never"]
    assert (late.state, job_of(late).state) == ("PENDING", "delayed")
    app.task(tasks.total.run, name="late", shared=False)
    try:
        run_all()
    finally:
        app.tasks.unregister("late")
    assert (late.get(), job_of(never).state, seen) == (1, "dead", ["NotRegistered"])
    assert isinstance(never.result, NotRegistered)


def test_a_converted_task_keeps_its_place_in_a_canvas_and_its_retries():
    result = (app.signature("tests.contrib.celery.run_tasks.converted", (2,)) | add.s(1)).delay()
    run_all()
    assert result.get() == 5


def test_a_converted_task_hides_its_secrets_and_snoozes_without_using_attempts(seen, caplog):
    caplog.set_level("INFO")
    result = app.send_task(tasks.converted_login.module_path, ["hunter2"])
    run_all()
    assert (seen, result.state) == ([1, 1, 1, 2], "FAILURE")
    assert "hunter2" not in f"{caplog.text} {job_of(result).errors} {result.result!r} {result.traceback}"


def test_a_job_that_was_sent_before_the_conversion_gets_the_new_rules():
    name = tasks.converted_with_limit.module_path
    result = add.delay(1, 1)
    execute("UPDATE pgbus_messages SET task = %s, payload = replace(payload::text, '[1,1]', '[]')::json", name)
    run_all()
    assert result.state == "SUCCESS"
    assert [rule.option for rule in constraints.read(job_of(result).constraints).rules] == ["limit"]


def test_max_retries_may_be_infinite():
    result = tasks.retries_forever.delay()
    run_all()
    assert result.state == "SUCCESS"


@pytest.mark.parametrize("in_chain", [False, True])
def test_a_redriven_member_is_not_counted_twice_in_its_chord(in_chain):
    failing = tasks.fails_once.s().set(task_id="failing")
    result = chord([failing | add.s(0) if in_chain else failing, add.s(1, 1).set(countdown=60)])(tasks.total.s())
    run_enqueued(raise_failures=False)
    redriving.redrive([job_of(app.AsyncResult("failing")).id])
    run_enqueued()
    run_all()
    assert result.state == "SUCCESS"


@pytest.mark.ci
@pytest.mark.django_db(transaction=True)
def test_a_result_is_stored_although_the_connection_dropped_during_the_task():
    result = (tasks.loses_connection.s() | add.s(1)).delay()
    run_all()
    assert (result.state, result.result) == ("SUCCESS", 2)


@pytest.mark.filterwarnings("ignore:Exception raised outside body")
def test_a_failure_that_the_tracer_could_not_store_is_reported_later(seen, monkeypatch, caplog):
    caplog.set_level("INFO", "celery.worker.request")
    monkeypatch.setattr(logging.getLogger("celery.worker.request"), "filters", [logs._mask_record])
    result = add.apply_async((1, None), link_error=tasks.errback.s())

    def down(*args, **kwargs):
        if current_job().path == add.name:
            raise OperationalError("the server is down")
        return store(*args, **kwargs)

    store = app.backend.store_result
    monkeypatch.setattr(app.backend, "store_result", down)
    run_all()
    assert (result.state, seen) == ("FAILURE", ["WorkerLostError"])
    (line,) = [record.getMessage() for record in caplog.records if record.name == "celery.worker.request"]
    assert str(result.result) in line


def test_a_report_survives_a_purge():
    result = add.delay(1, 1)
    result.revoke()
    list(operations.purge_queue("celery", operations.queue_contents("celery").seen_at))
    run_all()
    assert result.state == "REVOKED"


def test_a_task_with_acks_late_runs_again_whatever_max_attempts_says(settings):
    settings.PGBUS = {**settings.PGBUS, "MAX_ATTEMPTS": 1}
    result = tasks.rejects.delay(requeue=False)
    execute("UPDATE pgbus_messages SET attempts = 1, delivery = 1")
    run_all()
    assert result.result == "again"


class Unpickled:
    def __reduce__(self):
        return _note_unpickling, ()


def _note_unpickling():
    tasks.seen.append("unpickled")


def test_a_refused_content_type_is_never_deserialised(seen):
    result = add.apply_async((Unpickled(), 1), serializer="pickle")
    run_all()
    assert (seen, job_of(result).state) == ([], "dead")
    assert isinstance(result.result, ContentDisallowed)


@pytest.mark.parametrize("how", ["cancel", "expire", "revoke"])
def test_a_member_that_never_runs_is_revoked_and_fails_its_chord(listen, how):
    revoked = listen(signals.task_revoked)
    member = add.s(1, 1).set(**({"expires": 0.000001} if how == "expire" else {}))
    own = member.freeze()
    result = chord([member, add.s(2, 2)])(tasks.total.s())
    job = job_of(own)
    if how == "cancel":
        cancel(str(job.id))
    elif how == "revoke":  # before the job was committed, so only the row tells
        execute("INSERT INTO pgbus_celery_ids (task_id, job_id, check_at) VALUES (%s, 0, now())", own.id)
    run_all()
    assert (own.state, result.state, operations.find(job.id).state) == ("REVOKED", "FAILURE", "discarded")
    assert [(call["request"].id, call["expired"], call["terminated"]) for call in revoked] == [
        (own.id, how == "expire", False)
    ]


def test_a_job_whose_success_was_stored_before_a_crash_is_not_failed():
    result = add.delay(1, 1)
    execute("UPDATE pgbus_celery_ids SET started = 1")
    app.backend.mark_as_done(result.id, "first")
    run_all()
    assert (result.get(), job_of(result).state) == ("first", "succeeded")


@pytest.mark.skipif(not hasattr(add, "retry_on_worker_lost"), reason="added in Celery 5.7")
@pytest.mark.parametrize(("retries", "runs", "state"), [(0, [1], "SUCCESS"), (1, [], "FAILURE")])
def test_retry_on_worker_lost_applies_up_to_max_retries(seen, retries, runs, state):
    result = tasks.retried_if_lost.apply_async(retries=retries)
    execute("UPDATE pgbus_celery_ids SET started = 1")
    run_all()
    assert (seen, result.state) == (runs, state)


class Atomic(Middleware):
    def wrap(self, context, job):
        return transaction.atomic()


def test_middleware_must_not_open_a_transaction_around_a_task(seen, settings):
    settings.PGBUS = {**settings.PGBUS, "MIDDLEWARE": [f"{__name__}.Atomic"]}
    result = tasks.hooked.delay(fail=True)
    with pytest.raises(ImproperlyConfigured):
        run_enqueued()
    run_all()
    assert ("call" in seen, job_of(result).state, result.state) == (False, "dead", "FAILURE")


@pytest.mark.ci
@pytest.mark.parametrize("state", ["ready", "dead"])
def test_the_migration_is_not_reversed_while_a_job_can_still_run(state):
    result = tasks.always_fails.delay()
    if state == "dead":
        run_all()
    execute("SET CONSTRAINTS ALL IMMEDIATE")
    with pytest.raises(CommandError):
        call_command("migrate", "pgbus_celery", "zero", verbosity=0, skip_checks=True)
    (operations.discard_dead if state == "dead" else operations.cancel)([job_of(result).id])
    run_all()
    call_command("migrate", "pgbus_celery", "zero", verbosity=0, skip_checks=True)
    assert value("SELECT to_regclass('pgbus_celery_ids')") is None


@pytest.mark.parametrize(
    "later", [[], [{"exception": "psycopg.errors.DiskFull", "shortages": 1}]], ids=["last", "shortage"]
)
def test_a_task_that_was_killed_at_its_hard_limit_does_not_run_again(later):
    result = add.apply_async((1, 2), time_limit=600)
    Message.objects.update(attempts=1, errors=[{"exception": "django_pgbus.exceptions.TaskTimeout"}, *later])
    run_all()
    assert (job_of(result).state, result.state) == ("dead", "FAILURE")
