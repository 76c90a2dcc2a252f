"""A real worker says what it has found, which jobs have finished and which of its queues nothing uses."""

from __future__ import annotations

import os
import re
import subprocess
import sys

import pytest

from tests.processes.support.harness import ROOT
from tests.processes.support.projects import Project

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True)]

TASKS = """
from django_pgbus import recurring, task, workflows

@task(queue_name="mail")
def in_thread(): pass

@task
async def in_coroutine(): pass

@task(pool="process")
def in_child(): pass

@task(transactional=True)
def in_transaction(): pass

@task
def in_steps(): workflows.step("only", int)

@task
def yearly(): pass

recurring("0 0 29 2 *", name="leap-day")(yearly.using(queue_name="calendar"))
"""
HANDLERS = """
from django_pgbus import Stream, consume, subscribe

ledger = Stream("ledger")

@subscribe("paid", queue_name="accounts")
def on_event(event): pass

@consume(ledger, group="totals", route_to="entries")
def on_entry(entry): pass
"""
CELERY = """
from celery import Celery

app = Celery(broker="pgbus://")
app.conf.task_routes = {"reports.*": {"queue": "reports:slow"}}
app.conf.beat_schedule = {"nightly": {"task": "other", "schedule": 86400, "options": {"queue": "nights"}}}

@app.task(queue="legacy")
def in_celery(): pass
"""
ENQUEUE = """
from django.core.management import call_command
from django_pgbus import publish
from site_app import handlers, tasks
call_command("migrate", verbosity=0)  # It stores the subscription.
for name in "in_thread in_coroutine in_child in_transaction in_steps".split():
    getattr(tasks, name).enqueue()
publish("paid")
handlers.ledger.append({})
"""
JOBS = ["in_thread", "in_coroutine", "in_child", "in_transaction", "in_steps", "on_event", "on_entry"]
APP = "INSTALLED_APPS += ['site_app']\n"
WITH_CELERY = "INSTALLED_APPS += ['django_pgbus.contrib.celery']\nPGBUS = {'CELERY_APP': 'celery_app'}\n"
ROOT_CONSOLE = """
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["console"], "level": "INFO"},
}
"""


@pytest.fixture
def project(tmp_path):
    project = Project(tmp_path)
    project.write("site_app/__init__.py", "")
    project.write("site_app/tasks.py", TASKS)
    project.write("site_app/handlers.py", HANDLERS)
    project.write("celery_app.py", CELERY)
    project.configure(APP)
    return project


def output(project, *arguments):
    done = project.manage(*arguments)
    assert done.returncode == 0, done.stderr
    assert "Traceback" not in done.stderr, done.stderr
    return done.stderr


def successes(log, names):
    return {name: len(re.findall(rf"\.{name}\b.*(succeeded|SUCCE)", log)) for name in names}


def counts(log):
    return re.findall(r"(\d+) tasks?, (\d+) handlers? and (\d+) schedule", log)


def warned_names(log):
    return [re.findall(r"'(.+?)'", line) for line in log.splitlines() if "WARNING" in line and "queue" in line]


@pytest.mark.parametrize(
    ("settings", "options"),
    [
        pytest.param("", ["--processes=2", "--preload"], id="preloaded"),
        pytest.param("DEBUG = True", ["--pool=process"], id="debug"),
        pytest.param(ROOT_CONSOLE, ["--max-jobs=4"], id="recycled", marks=pytest.mark.release),
    ],
)
def test_a_verbose_worker_lists_the_code_once_and_logs_each_job_once(project, settings, options):
    project.configure(APP + settings)
    output(project, "shell", "-c", ENQUEUE)
    log = output(project, "runworker", "--burst", "-v2", *options)
    assert successes(log, JOBS) == dict.fromkeys(JOBS, 1), log
    assert counts(log) == [("6", "2", "1")]
    assert log.count("leap-day") == 1
    assert log.count("site_app.tasks.yearly") == 2  # as a task, and with its schedule
    assert warned_names(log) == []


def test_by_default_a_worker_only_counts_and_warns_once(project):
    output(project, "shell", "-c", ENQUEUE)
    queues = "default, mail, maill, calendar, cal*, @accounts, @entries; maill, accounts"
    log = output(project, "runworker", "--burst", "--processes=2", "--queues", queues)
    assert counts(log) == [("6", "2", "1")]
    assert "site_app" not in log
    assert warned_names(log) == [["maill", "mail"], ["accounts", "@accounts"]]


@pytest.mark.parametrize("pool", ["process", pytest.param("thread", marks=pytest.mark.release)])
def test_celery_tasks_and_their_queues_are_known(project, pool):
    project.configure(APP + WITH_CELERY)
    output(project, "shell", "-c", f"{ENQUEUE}\nimport celery_app; celery_app.in_celery.delay()")
    queues = "mail,celery,legacy,reports:slow,nights,nihgts"  # codespell:ignore
    log = output(project, "runworker", "--burst", "-v2", "--pool", pool, "-Q", queues)
    assert counts(log) == [("7", "2", "1")]
    assert successes(log, ["in_celery", "in_thread"]) == {"in_celery": 1, "in_thread": 1}, log
    assert warned_names(log) == [["nihgts", "nights"]]  # codespell:ignore


@pytest.mark.parametrize("option", ["--burst", "--reload"])
def test_before_migrate_a_worker_says_so_in_one_short_line(project, option):
    project.configure("DATABASES['default'].setdefault('OPTIONS', {})['options'] = '-c search_path=nothing'")
    command = [sys.executable, "manage.py", "runworker", "-v0", option]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(command, cwd=project.folder, env=environment, stderr=subprocess.PIPE, text=True) as worker:
        try:
            line = worker.stderr.readline()
        finally:
            worker.terminate()
        assert worker.stderr.read() == ""
    assert "manage.py migrate" in line
    assert len(line) < 120
    assert worker.returncode == 0
