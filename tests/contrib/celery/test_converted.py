"""Celery messages for tasks that have been converted to `@task`, and native jobs whose conversion was undone."""

from __future__ import annotations

from decimal import Decimal

import pytest
from celery import chord
from django.db import transaction

from django_pgbus import Batch, GiveUp, current_job, ensures_uniqueness, limits_concurrency, task
from django_pgbus.compat import InvalidTask
from django_pgbus.exceptions import JobNotUnique, TaskTimeout
from django_pgbus.models import Archived, Delayed, Message, Semaphore
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks import redriving
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.app import app
from tests.contrib.celery.converted import invert
from tests.contrib.celery.running import ended, job_of, run_all, seen  # noqa: F401
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import execute
from tests.support.constrained import claim_and_pick_up

pytestmark = pytest.mark.django_db


@task(transactional=True)
def pay():
    id = int(current_job().id)
    transaction.on_commit(lambda: tasks.seen.append(operations.find(id).state))
    return 1


@task(expires=60, max_attempts=1)
def perishable():
    tasks.seen.append("ran")
    if len(tasks.seen) == 1:
        raise ValueError


@ensures_uniqueness(on_conflict="reject")
@task
def unique():
    tasks.seen.append("ran")


@ensures_uniqueness(on_conflict="discard")
@task
def droppable():
    tasks.seen.append("ran")


@limits_concurrency(to=1, key=lambda customer_id, order_id: f"order-{order_id}")
@task
def keyed(order_id, customer_id):
    tasks.seen.append(Semaphore.objects.get().key)


def signature(native, *args):
    return app.signature(getattr(native, "module_path", native.name), args, immutable=True)


@pytest.mark.django_db(transaction=True)
def test_a_transactional_job_ends_in_the_transaction_of_its_writes():
    result = (signature(pay) | add.s(1)).delay()
    run_all()
    assert (tasks.seen, result.result) == (["succeeded"], 2)


@limits_concurrency(to=1, ordered=True)
@task
def ordered(number):
    tasks.seen.append(number)
    if tasks.seen == ["fails once"]:
        raise GiveUp("The service is down.")


def test_the_dead_letter_of_an_ordered_task_halts_its_key():
    first, _ = (signature(ordered, name).delay() for name in ("fails once", "later"))
    run_all()
    assert (tasks.seen, first.state) == (["fails once"], "FAILURE")
    redriving.redrive([job_of(first).id])
    run_all()
    assert tasks.seen == ["fails once", "fails once", "later"]


def test_an_ordered_task_refuses_options_that_would_change_the_order():
    for number, options in enumerate([{"countdown": 60}, {"priority": 5}]):
        with pytest.raises(InvalidTask):
            signature(ordered, "refused").apply_async(**options)
        signature(ordered, number).delay()
    run_all()
    assert tasks.seen == [0, 1]


def test_results_reach_a_chord_and_errors_an_errback():
    total = chord([signature(invert, 1), signature(invert, 2)])(tasks.total.s())
    failed = signature(invert, 0).apply_async(link_error=tasks.errback.s())
    run_all()
    assert (total.result, type(failed.result), tasks.seen) == (1.5, ZeroDivisionError, ["ZeroDivisionError"])


@task
def finished(*args, **kwargs):
    tasks.seen.append("finished")


def test_a_batch_waits_for_the_rest_of_the_chain():
    with Batch(on_success=finished):
        (signature(invert, 1) | signature(unique).set(countdown=60)).delay()
    run_all()
    assert tasks.seen == ["ran", "finished"]


def test_a_success_that_nothing_reads_is_not_reported():
    app.send_task(invert.module_path, [1], ignore_result=True)
    run_all()
    assert [job.task for job in Archived.objects.all()] == [invert.module_path]


def test_a_revoked_link_does_not_run():
    result = (add.s(1, 1) | signature(unique)).delay()
    result.revoke()
    run_all()
    assert (tasks.seen, job_of(result).state) == ([], "discarded")


@pytest.mark.parametrize("errors", [None, [{"shortages": 1}], [{"excused": True}]], ids=["new", "shortage", "excused"])
def test_the_job_expires(errors):
    result = signature(perishable).delay()
    if errors:
        Message.objects.update(errors=errors)
    execute("UPDATE pgbus_messages SET enqueued_at = enqueued_at - interval '1 hour'")
    run_all()
    assert (tasks.seen, result.state) == ([], "REVOKED")


@ensures_uniqueness(key=lambda code: "login", on_conflict="discard")
@task(expires=60)
def login_code(code):
    tasks.seen.append(code)


@pytest.mark.parametrize("options", [{}, {"expires": -1}], ids=["of the task", "of the message"])
def test_an_expired_job_does_not_refuse_a_fresh_one(options):
    stale = signature(login_code, "stale").apply_async(**options)
    execute("UPDATE pgbus_messages SET enqueued_at = enqueued_at - interval '1 hour'")
    fresh = signature(login_code, "fresh").delay()
    assert job_of(stale).note == "expired"
    run_all()
    assert (tasks.seen, stale.state, fresh.state) == (["fresh"], "REVOKED", "SUCCESS")


def test_a_redriven_job_does_not_expire_and_replaces_its_failure():
    result = signature(perishable).delay()
    run_all()
    redriving.redrive([job_of(result).id])
    execute("UPDATE pgbus_messages SET enqueued_at = enqueued_at - interval '1 hour'")
    run_all()
    assert result.state == "SUCCESS"


def test_a_duplicate_is_refused_or_dropped():
    signature(unique).delay()
    with pytest.raises(JobNotUnique):
        signature(unique).delay()
    results = [signature(droppable).delay() for _ in range(2)]
    run_all()
    assert (tasks.seen, [result.state for result in results]) == (["ran", "ran"], ["SUCCESS", "REVOKED"])


@ensures_uniqueness(on_conflict="discard")
@task
def polls():
    signature(polls).apply_async(countdown=60)


@ensures_uniqueness(strategy="while_executing", on_conflict="discard")
@task
def polls_slowly():
    signature(polls_slowly).apply_async(countdown=60)
    successor = Delayed.objects.get()
    operations.run_now([successor.id])
    claim_and_pick_up(levels=[Level(successor.queue, successor.priority)], worker=UNREGISTERED_WORKER)


@pytest.mark.parametrize("poll", [polls, polls_slowly], ids=lambda poll: poll.name)
def test_a_dropped_successor_is_logged(caplog, poll):
    signature(poll).delay()
    run_all()
    assert sum("Snooze" in line and poll.module_path in line for line in caplog.messages) == 1


def test_a_duplicate_in_a_canvas_waits():
    signature(unique).delay()
    result = (signature(unique) | signature(unique)).delay()
    run_all()
    assert (len(tasks.seen), result.state) == (3, "SUCCESS")


@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
def test_a_worker_reports_limited_jobs_and_enforces_the_hard_limit(celery_worker):
    celery_worker("--threads=2", hard_margin=0.2, logs_drain=True)
    assert ended(chord(signature(tasks.converted_with_limit) for _ in range(6))(signature(add, 1, 1))) == 2
    assert isinstance(ended(signature(tasks.converted_blocks).apply_async(time_limit=0.2)), TaskTimeout)


def test_a_key_function_gets_the_arguments_of_a_message_by_name():
    signature(keyed, 1, 7).delay()
    run_all()
    assert tasks.seen == ["order-1"]


@app.task(name="custom-name", bind=True)
def renamed(self, x):
    return x


@pytest.mark.parametrize(("path", "expected"), [(tasks.total.name, 3), (f"{__name__}.renamed", [1, 2])])
def test_a_native_job_runs_after_its_conversion_is_undone(path, expected):
    invert.enqueue([1, 2])
    execute("UPDATE pgbus_messages SET task = %s", path)
    assert [result.return_value for result in run_all()] == [expected]


@task
def note_failure(*args, **kwargs):
    tasks.seen.append((args, kwargs))


@task(on_failure=note_failure, max_attempts=1)
def refund(order, amount):
    raise ValueError


@pytest.mark.parametrize("serializer", ["json", "pickle"])
def test_on_failure_gets_the_arguments(serializer, celery_conf):
    celery_conf(accept_content=["json", "pickle"])
    app.send_task(refund.module_path, [7], {"amount": Decimal("1.50")}, serializer=serializer)
    run_all()
    assert tasks.seen == [((7,), {"amount": Decimal("1.50")})]


def test_on_failure_refuses_arguments_that_it_cannot_pass_on(celery_conf):
    celery_conf(accept_content=["json", "pickle"])
    result = app.send_task(refund.module_path, [7, 1j], serializer="pickle")
    run_all()
    assert (tasks.seen, job_of(result).state) == ([], "dead")
    assert "InvalidPayload" in job_of(result).errors
