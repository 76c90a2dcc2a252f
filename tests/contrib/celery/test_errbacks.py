"""A task takes its errbacks or its links. Errbacks have the job's context, and with `acks_late` they survive a kill."""

# ruff: noqa: F811

from __future__ import annotations

import io
from contextlib import suppress

import pytest
from celery import chord
from django.core.management import CommandError, call_command
from django.urls import reverse
from django.utils import translation

from django_pgbus.contrib.celery import BACKUPS, CALL_ERRBACK, running
from django_pgbus.exceptions import GiveUp
from django_pgbus.middleware import LanguageMiddleware
from django_pgbus.operations.actions.jobs import UNREPEATABLE
from django_pgbus.runtime.execution.timeouts import Aborted
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from django_pgbus.worker import stages
from tests.contrib.celery import finish_tasks as own
from tests.contrib.celery.finishing import backend, committing, during, fail, lose_lease, redis_url, seen  # noqa: F401
from tests.contrib.celery.running import job_of, run_all
from tests.contrib.celery.tasks import add
from tests.processes.support.harness import execute, runs, until, value

pytestmark = pytest.mark.django_db


@pytest.fixture
def acks_late(monkeypatch):
    monkeypatch.setattr(own.acts, "acks_late", True)
    monkeypatch.setattr(add, "acks_late", True)


@pytest.fixture
def language(settings, celery_app):
    settings.PGBUS = {**settings.PGBUS, "MIDDLEWARE": ["django_pgbus.middleware.LanguageMiddleware"]}


def with_both_branches():
    return own.acts.apply_async(link=own.notes.si("link"), link_error=own.notes.si("errback"))


def abort(task):
    raise Aborted


def test_requeue_is_refused_for_a_started_task(seen, during, admin_client):
    def requeue(task):
        id, output = current_job.get().id, io.StringIO()
        assert lifecycle.hand_back_running([id]) == []
        with suppress(CommandError, SystemExit):
            call_command("pgbus", "requeue", str(id), "--yes", stdout=output, stderr=output)
        assert str(UNREPEATABLE) in output.getvalue()
        page = admin_client.get(reverse("admin:pgbus_message_change", args=[id]), follow=True).content.decode()
        assert ("/force_cancel/" in page, "/hand_back/" in page) == (True, False)
        assert value("SELECT delivery FROM pgbus_messages") == 1

    during.append(requeue)
    with_both_branches()
    run_enqueued()
    assert seen == ["run", "link"]


def test_requeue_restarts_a_task_with_acks_late(seen, during, acks_late):
    during.append(lambda task: lifecycle.hand_back_running([current_job.get().id]))
    with_both_branches()
    run_all()
    assert seen == ["run", "run", "link"]


def test_a_run_that_is_requeued_before_its_start_leaves_the_task_to_the_next(seen, during, monkeypatch):
    start = running.Run._start

    def requeue_and_start(run):
        monkeypatch.setattr(running.Run, "_start", start)
        seen.append(len(lifecycle.hand_back_running([run.delivery.id])))
        return start(run)

    monkeypatch.setattr(running.Run, "_start", requeue_and_start)
    during.append(lambda task: run_all())  # Another worker looks for jobs meanwhile.
    with_both_branches()
    run_all()
    assert seen == [1, "run", "link"]


@pytest.mark.parametrize("end", [lambda task: None, fail, lambda task: task.retry()], ids=["success", "error", "retry"])
def test_a_task_that_seemed_lost_stays_failed_after_its_errback(backend, seen, during, end):
    during.append(lambda task: (lose_lease(), run_all(), end(task)))
    result = with_both_branches()
    run_all()
    assert (seen, result.state, job_of(result).state) == (["run", "errback"], "FAILURE", "dead")


@pytest.mark.parametrize("interruptions", [0, 1])
@pytest.mark.parametrize("of", ["json", "pickle", "chord"])
def test_an_errback_finishes_once(backend, seen, during, acks_late, language, celery_conf, of, interruptions):
    celery_conf(accept_content=["json", "pickle"])
    during += [fail] + [abort] * interruptions
    with translation.override("fr"):
        if of == "chord":
            result = chord([own.acts.s(), add.s(1, 1)], own.notes.s().on_error(own.inspects.s(7))).delay()
        else:
            result = own.acts.apply_async(link=own.notes.si("link"), link_error=own.inspects.s(order=7), serializer=of)
    run_all()
    assert seen == ["run", (result.id, "ChordError" if of == "chord" else "ValueError", 7, "fr")]
    assert value("SELECT count(*) FROM pgbus_archive WHERE task = %s", CALL_ERRBACK) == interruptions


def test_a_repeated_errback_that_fails_is_a_dead_letter(seen, during, acks_late):
    during += [fail, abort, fail]
    own.acts.apply_async(link_error=own.inspects.s(7))
    run_all()
    assert value("SELECT sum(attempts) FROM pgbus_dead_letters WHERE task = %s", CALL_ERRBACK) == 1


@pytest.mark.parametrize(("worker_pool", "pool"), [("prefork", "process"), ("threads", "thread")])
def test_a_repeated_errback_runs_in_the_pool_of_celerys_tasks(celery_conf, monkeypatch, worker_pool, pool):
    monkeypatch.setattr(stages.Current, "plan", None)
    celery_conf(worker_pool=worker_pool)
    assert running.LOADERS[BACKUPS](CALL_ERRBACK).policy.pool == pool


@committing
def test_the_backup_of_a_long_errback_is_postponed(seen, during, acks_late, settings):
    def wait(task):
        first = value("SELECT due_at FROM pgbus_delayed")
        until(lambda: value("SELECT due_at FROM pgbus_delayed") > first)

    settings.PGBUS = {**settings.PGBUS, "VISIBILITY_TIMEOUT": 3}
    during += [fail, wait]
    own.acts.apply_async(link_error=own.handles.s())
    run_all()
    assert seen == ["run", "errback", "handled"]


def test_the_errbacks_of_a_lost_task_have_its_context(seen, during, language):
    during += [lambda task: None, lambda task: seen.append(translation.get_language())]
    with translation.override("fr"):
        result = add.apply_async(link_error=[own.inspects.s(7), own.acts.si()], args=(1, 1))
    execute("UPDATE pgbus_celery_ids SET started = 1")
    run_all()
    assert sorted(seen, key=str) == [(result.id, "WorkerLostError", 7, "fr"), "fr", "run"]


def test_a_task_whose_context_is_gone_fails_without_its_errbacks(seen, language, monkeypatch):
    def wrap(*args):
        raise GiveUp("The tenant was deleted.")

    monkeypatch.setattr(LanguageMiddleware, "wrap", wrap)
    with translation.override("fr"):
        result = own.acts.apply_async(link_error=own.inspects.s(7))
    run_all()
    assert (seen, result.state) == ([], "FAILURE")


@committing
@pytest.mark.processes
def test_an_errback_survives_a_kill(celery_worker, tmp_path):
    result = own.fails_late.apply_async(link_error=own.dies_once.s(str(marker := tmp_path / "killed")))
    celery_worker("--threads=1")
    until(marker.exists)
    lifecycle.run_now([value("SELECT id FROM pgbus_delayed")])
    until(lambda: runs("no", "ran"))
    assert (runs("task"), job_of(result).state) == (1, "dead")
