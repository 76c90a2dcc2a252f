"""Results, chords and batches reach their end although a job is redriven, purged or replaced."""

from __future__ import annotations

import pytest
from celery import chord
from django.core.management import call_command

from django_pgbus import Batch
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues.sweeps import purge_archive
from django_pgbus.tasks import redriving
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.app import app
from tests.contrib.celery.running import job_of, run_all, seen  # noqa: F401
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import execute, value

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize("in_chain", [False, True])
def test_a_chord_waits_for_a_redriven_member_that_ends_last(in_chain):
    failing = tasks.fails_then_retries.s().set(task_id="failing")
    result = chord([failing | add.s(0) if in_chain else failing, add.s(1, 1).set(countdown=60)])(tasks.total.s())
    run_enqueued(raise_failures=False)
    redriving.redrive([job_of(app.AsyncResult("failing")).id])
    run_enqueued(raise_failures=False)
    run_all()
    assert (result.state, result.result) == ("SUCCESS", 3)


def test_a_redrive_does_not_end_a_failed_chord_again():
    failing = tasks.fails_once.s().set(task_id="failing")
    result = chord([failing, add.s(1, 1)])(tasks.total.s().on_error(tasks.errback.s()))
    run_all()
    redriving.redrive([job_of(app.AsyncResult("failing")).id])
    run_all()
    assert (result.state, tasks.seen) == ("FAILURE", ["run", "ChordError", "run"])


def test_a_member_whose_body_was_refused_completes_its_chord_after_a_redrive(celery_conf):
    result = chord([add.s(1, 1).set(task_id="refused", serializer="pickle"), add.s(2, 2)])(tasks.total.s())
    run_all()
    celery_conf(accept_content=["json", "pickle"])
    assert redriving.redrive([job_of(app.AsyncResult("refused")).id]).ids
    run_all()
    assert (result.state, result.result) == ("SUCCESS", 6)


@pytest.mark.parametrize("purges", [0, 2])
def test_a_report_outlives_the_job_that_it_reports(purges):
    member = add.s(1, 1).set(task_id="member")
    result = chord([member, add.s(2, 2)])(tasks.total.s().on_error(tasks.errback.s()))
    app.control.revoke("member")
    for _ in range(purges):
        list(operations.purge_queue("celery", operations.queue_contents("celery").seen_at))
    execute("UPDATE pgbus_archive SET finished_at = finished_at - interval '1 year'")
    assert purge_archive()
    run_all()
    assert (app.AsyncResult("member").state, result.state, tasks.seen) == ("REVOKED", "FAILURE", ["ChordError"])


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(
    ("canvas", "counts"),
    [
        (lambda: add.s(1, 1) | add.s(1), (2, 0)),
        (lambda: add.s(1, 1) | add.s("x"), (1, 1)),
        (lambda: add.s(1, 1).set(link=add.s(1)), (2, 0)),
        (lambda: chord([add.s(1, 1), add.s(2, 2)], tasks.total.s()), (3, 0)),
        (tasks.replaced.s, (3, 0)),
        (tasks.replaced_by_group.s, (4, 0)),
    ],
)
def test_a_batch_waits_for_the_jobs_that_continue_its_members(canvas, counts):
    with Batch(on_finish=tasks.batch_done):
        canvas().delay()
    run_all()
    assert tasks.seen == [counts]


def test_a_report_hides_its_copy_of_the_job(capsys):
    add.apply_async(("hunter2", ""), argsrepr="(hidden)").revoke()
    call_command("pgbus", "show", str(value("SELECT id FROM pgbus_messages")))
    shown = capsys.readouterr().out
    assert "report_ends" in shown
    assert "hunter2" not in shown
