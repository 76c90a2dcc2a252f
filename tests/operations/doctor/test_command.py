"""The `pgbus_doctor` command, and its checks of the project, the workers and the jobs."""

from __future__ import annotations

import json
import subprocess
import sys
from datetime import timedelta
from io import StringIO

import pytest
from django.conf import settings as project
from django.core.management import CommandError, call_command
from django.db import OperationalError, connections
from django.test import override_settings
from django.utils import timezone

import django_pgbus
from django_pgbus.operations.doctor import checklist as doctor
from django_pgbus.operations.doctor import connection_limits, problems, server_settings
from django_pgbus.operations.doctor import project as doctor_project
from django_pgbus.operations.reporting.health import health_report, missing_code, queues
from django_pgbus.runtime.plugins.findings import Finding, Grade, as_document
from django_pgbus.worker.connection_budget import EXTRA_CONNECTIONS_PER_WORKER
from django_pgbus.worker.models import Worker
from tests.operations.doctor.support import complaint, complaints, findings
from tests.operations.doctor.support import healthy as healthy
from tests.storage.jobs import noop
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    IdleWorkerFactory,
    NoopMessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    SubscriptionFactory,
)

pytestmark = [
    pytest.mark.needs_session("the doctor has something to say about a pooler, and looks at sessions"),
]

SUBJECTS = {"configuration", "routing", "clock", "snapshots", *doctor.CHECKS}


# --- the command --------------------------------------------------------------------------------------


def test_a_healthy_system_is_one_line_for_each_check(healthy, monkeypatch):
    monkeypatch.setattr(server_settings, "RULES", ())  # of a server that need not be durable
    NoopMessageFactory()
    out = StringIO()
    call_command("pgbus_doctor", stdout=out, no_color=True)

    lines = out.getvalue().splitlines()
    assert {line.split(":")[0] for line in lines} == {f"ok    {subject}" for subject in SUBJECTS}
    for text in (
        "database: PostgreSQL",
        "routing: all models are read and written on alias 'default'",
        "tables: ",
        "notifications: arrive on alias 'default'",
        f"workers: 1 running, all of version {django_pgbus.__version__}",
        "autovacuum: on",
        "has all privileges that a worker needs",
    ):
        assert text in out.getvalue()


def test_disabled_groups_of_patches_are_listed(healthy, settings):
    assert list(doctor_project.patches()) == []
    settings.PGBUS = {"DISABLED_PATCHES": ["processes", "logging"]}
    (found,) = [one for one in doctor.examine() if one.subject == "patches"]
    assert found.grade == Grade.OK
    assert "processes, logging" in repr(found)


def test_psycopg2_is_reported_until_it_is_silenced(healthy, monkeypatch, settings):
    monkeypatch.setattr(doctor_project, "find_spec", lambda name: name == "psycopg2")
    assert [one.grade for one in doctor.examine() if one.subject == "driver"] == [Grade.WARN]
    settings.SILENCED_SYSTEM_CHECKS = ["pgbus.W037"]
    assert list(doctor_project.driver()) == []


def test_the_json_output_keeps_its_shape(healthy):
    NoopMessageFactory(queue="mail")
    Worker.objects.all().delete()
    out = StringIO()
    with pytest.raises(SystemExit) as left:
        call_command("pgbus_doctor", "--json", stdout=out)

    assert left.value.code == 1
    found = json.loads(out.getvalue())
    assert found.keys() == {"format", "version", "grade", "findings"}
    assert (found["format"], found["version"], found["grade"]) == (1, django_pgbus.__version__, "fail")
    assert {tuple(one) for one in found["findings"]} == {("grade", "subject", "text", "remedy", "where")}
    (mail,) = [one for one in found["findings"] if one["where"] == "mail"]
    assert (mail["grade"], mail["subject"]) == ("fail", "queues")


def test_the_overall_grade_is_the_worst_grade():
    ok, warn, fail = (Finding(grade, "s", "t") for grade in Grade)
    assert [as_document(found)["grade"] for found in ([], [ok], [warn, ok], [ok, fail, warn])] == [
        "ok",
        "ok",
        "warn",
        "fail",
    ]


def test_a_warning_does_not_change_the_exit_code(healthy, monkeypatch):
    monkeypatch.setattr(server_settings, "RULES", ())
    QueueStateFactory(queue="default", paused_at=timezone.now())
    NoopMessageFactory()
    out = StringIO()
    call_command("pgbus_doctor", stdout=out, no_color=True)
    assert "warn  queues: Queue default: 1 ready job" in out.getvalue()


def test_a_check_that_cannot_run_is_reported_and_the_others_still_run(healthy, monkeypatch):
    def breaks():
        yield Finding(Grade.OK, "queues", "so far")
        raise ValueError("out of order\nand more")

    monkeypatch.setitem(doctor.CHECKS, "queues", breaks)

    found = list(doctor.examine())
    assert Finding(Grade.FAIL, "queues", "the check could not run: out of order") in found
    assert Finding(Grade.OK, "queues", "so far") in found
    assert [one for one in found if one.subject == "transactions"]


@pytest.mark.processes
def test_an_unreachable_database_prints_one_line_and_sets_the_exit_code():
    done = subprocess.run(
        [sys.executable, "-m", "django", "pgbus_doctor", "--no-color"],
        env={
            "DJANGO_SETTINGS_MODULE": "tests.settings",
            "DATABASE_URL": "postgres://u@127.0.0.1:1/x",
            "PATH": "/usr/bin",
        },
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )

    assert done.returncode == 1, done.stderr
    assert "fail  database: cannot connect to alias 'default'" in done.stdout
    assert "Traceback" not in done.stderr


def test_force_requires_a_repair_option():
    with pytest.raises(CommandError, match="--repair-cursor"):
        call_command("pgbus_doctor", "--force")


# --- the project --------------------------------------------------------------------------------------


class Split:
    """Sends delayed jobs elsewhere, and reads of batches."""

    def db_for_read(self, model, **hints):
        return "other" if model.__name__ in {"Delayed", "Batch"} else None

    def db_for_write(self, model, **hints):
        return "other" if model.__name__ == "Delayed" else None


def test_models_routed_to_different_databases_are_named():
    with override_settings(DATABASE_ROUTERS=["tests.operations.doctor.test_command.Split"]):
        found = list(doctor_project.routing())

    assert [(one.grade, one.where) for one in found] == [(Grade.FAIL, "Delayed")]  # Batch is only read elsewhere.
    assert found[0].text == "Delayed are written on 'other', the others on 'default'"
    assert "PgbusRouter" in found[0].remedy


@pytest.mark.parametrize(("test", "complains"), [({}, True), ({"MIRROR": "default"}, False)])
def test_an_alias_for_notifications_must_mirror_ours_under_tests(monkeypatch, test, complains):
    monkeypatch.setitem(
        project.DATABASES, "direct", {**project.DATABASES["default"], "PORT": "1", "TEST": {"NAME": None, **test}}
    )
    try:
        with override_settings(PGBUS={"LISTEN_DATABASE": "direct"}):
            (found,) = doctor_project.routing()
    finally:
        del connections["direct"]

    assert (found.grade is Grade.WARN) == complains
    assert ("['TEST'] = {'MIRROR': 'default'}" in found.remedy) == complains


# --- workers and queues -------------------------------------------------------------------------------


def test_a_queue_with_work_and_no_living_worker_fails(healthy):
    Worker.objects.all().delete()
    NoopMessageFactory(queue="mail")
    NoopMessageFactory(queue="default")
    IdleWorkerFactory(queues="default: 1")
    gone = IdleWorkerFactory(queues="mail: 1")
    Worker.objects.filter(pk=gone.pk).update(beat_at=gone.started_at - timedelta(minutes=5))

    found = complaint("queues", "mail")
    assert found.grade is Grade.FAIL
    assert "--queues mail" in found.remedy


def test_without_any_worker_each_queue_is_named_once(healthy):
    Worker.objects.all().delete()
    NoopMessageFactory(queue="mail")
    NoopMessageFactory(queue="sms")

    found = [(one.grade, one.subject, one.where) for one in complaints()]
    assert found == [(Grade.FAIL, "queues", "mail"), (Grade.FAIL, "queues", "sms")]


@pytest.mark.parametrize(("paused_at", "grade"), [(None, Grade.FAIL), ("2026-01-01T00:00Z", Grade.WARN)])
def test_a_running_job_needs_a_worker_only_for_the_doctor(healthy, paused_at, grade):
    Worker.objects.update(queues="default: 1")
    RunningMessageFactory(queue="mail")
    QueueStateFactory(queue="mail", paused_at=paused_at)

    assert complaint("queues", "mail").grade is grade
    assert "mail" not in [problem.where for problem in health_report().problems]


def test_a_stopping_worker_serves_no_queue(healthy):
    Worker.objects.all().delete()
    NoopMessageFactory(queue="mail")
    IdleWorkerFactory(queues="mail: 1", state="draining")

    assert complaint("queues", "mail").grade is Grade.FAIL


def test_due_delayed_jobs_count_as_waiting_for_a_worker(healthy):
    Worker.objects.all().delete()
    for queue, seconds in ("due", -1), ("later", 3600):
        due = timezone.now() + timedelta(seconds=seconds)
        DelayedFactory(queue=queue, task=noop.module_path, payload="{}", due_at=due)

    assert [(one.grade, one.where) for one in complaints("queues")] == [(Grade.FAIL, "due")]


def test_a_misspelled_queue_is_named_with_the_likely_correct_one(healthy):
    Worker.objects.all().delete()
    IdleWorkerFactory(queues="mail,shard1: 1")
    NoopMessageFactory(queue="mails")
    NoopMessageFactory(queue="shard2")

    assert "Did you mean mail," in complaint("queues", "mails").text
    assert "shard1" not in complaint("queues", "shard2").text


@pytest.mark.parametrize(
    ("one", "other", "alike"),
    [
        ("mail", "mails", True),
        ("mails", "mail", True),
        ("mail", "nail", True),
        ("abcd", "acbd", True),
        ("mail", "mali", True),
        ("mail", "ail", True),
        ("mail", "mail", False),
        ("mail", "lima", False),
        ("mail", "ma", False),
        ("mail", "mixl", False),
        ("shard1", "shard2", False),
        ("shard1", "shard11", False),
        ("@events", "events", True),
    ],
)
def test_similar_queue_names_are_detected(one, other, alike):
    assert queues.looks_like(one, other) is alike


def test_a_paused_queue_and_a_worker_without_notifications_are_named(healthy):
    NoopMessageFactory(queue="mail")
    IdleWorkerFactory(name="deaf one", listening=False)
    QueueStateFactory(queue="mail", paused_at="2026-01-01T00:00Z", paused_by="ann")

    assert "paused by ann" in complaint("queues", "mail").text
    assert "not receiving notifications" in complaint("workers", "deaf one").text


def test_workers_of_two_versions_are_named(healthy):
    IdleWorkerFactory(name="old", version="0.0.9")

    found = complaint("workers", "0.0.9")
    assert found.grade is Grade.WARN
    assert (
        found.text == f"run pgbus 0.0.9 (old), {django_pgbus.__version__} (w); this code has {django_pgbus.__version__}"
    )


def test_versions_are_ordered_by_their_numbers(healthy):
    Worker.objects.update(version="0.0.10")
    IdleWorkerFactory(name="old", version="0.0.9")

    found = complaint("workers", "0.0.9")
    assert found.where == "0.0.9"
    assert found.text.index("0.0.9") < found.text.index("0.0.10")


def test_workers_of_another_version_than_this_code_are_named(healthy):
    Worker.objects.update(version="0.0.9")
    assert complaint("workers", "0.0.9").text == f"run pgbus 0.0.9 (w); this code has {django_pgbus.__version__}"


def test_workers_that_need_more_connections_than_allowed_are_reported(healthy):
    IdleWorkerFactory(name="greedy", capacity=100_000)

    found = complaint("connections", "max_connections")
    assert found.text.startswith(f"2 running worker(s) need up to {100_001 + 2 * EXTRA_CONNECTIONS_PER_WORKER}")


def test_nearly_exhausted_connections_are_reported(healthy, monkeypatch):
    monkeypatch.setattr(connection_limits, "NEARLY_FULL_FRACTION", 0.0)
    assert "are in use" in complaint("connections", "max_connections").text


# --- code ---------------------------------------------------------------------------------------------


def test_a_missing_task_fails_the_check_with_its_job_count(healthy):
    NoopMessageFactory(task="tests.storage.jobs.gone")
    NoopMessageFactory(task="tests.storage.jobs.gone")
    BlockedExecutionFactory(
        queue="q",
        task="tests.storage.jobs.gone",
        payload="{}",
        waits_for="key",
        key="k",
        semaphore=None,
        constraints=None,
    )
    DelayedFactory(queue="q", task="nowhere.at.all", payload="{}", due_at="2099-01-01T00:00Z")

    gone, nowhere = complaint("tasks", "tests.storage.jobs.gone"), complaint("tasks", "nowhere.at.all")
    assert "3 job(s): " in gone.text
    assert "1 job(s): " in nowhere.text
    assert gone.grade is nowhere.grade is Grade.FAIL


def test_code_that_exits_on_import_does_not_end_a_check(healthy):
    NoopMessageFactory(task="tests.admin.exits.on_import")
    SubscriptionFactory(handler="tests.admin.exits.handler", pattern="a")

    assert complaint("tasks", "tests.admin.exits.on_import").grade is Grade.FAIL
    assert complaint("events", "tests.admin.exits.handler").grade is Grade.WARN


def test_the_doctor_looks_further_for_missing_tasks_than_status(healthy, monkeypatch):
    monkeypatch.setattr(missing_code, "TASK_SAMPLE_ROWS", 1)
    monkeypatch.setattr(missing_code, "MAX_TASK_PATHS", 1)
    paths = [f"tests.storage.jobs.gone{number}" for number in range(5)]
    for path in paths:
        NoopMessageFactory(task=path)

    assert [(one.grade, one.where) for one in complaints()] == [(Grade.FAIL, path) for path in paths]


def test_a_subscription_that_this_code_cannot_serve_is_named(healthy):
    SubscriptionFactory(handler="shop.handlers.gone", pattern="a")

    found = complaint("events", "shop.handlers.gone")
    assert "shop.handlers.gone is subscribed, but does not exist in this code" in found.text
    assert "--unbind shop.handlers.gone" in found.remedy


# --- dead letters and dead workers ---------------------------------------------------------------------


def test_dead_letters_of_any_age_are_a_warning(healthy):
    DeadLetterFactory(queue="mail", died_at=timezone.now() - timedelta(days=2))
    (old,) = findings("dead letters")
    DeadLetterFactory(queue="mail")
    (recent,) = findings("dead letters")

    assert (old.grade, recent.grade) == (Grade.WARN, Grade.WARN)
    assert "1 dead letter" in old.text
    assert "2 dead letters" in recent.text


def test_dead_workers_and_dead_letters_do_not_change_the_exit_code(healthy, monkeypatch):
    monkeypatch.setattr(server_settings, "RULES", ())  # The test server is not durable.
    IdleWorkerFactory(name="gone", beat_at=timezone.now() - timedelta(minutes=2))
    DeadLetterFactory()
    out = StringIO()
    call_command("pgbus_doctor", "--json", stdout=out)

    warned = {
        (one["subject"], one["where"]) for one in json.loads(out.getvalue())["findings"] if one["grade"] == "warn"
    }
    assert {("heartbeats", "gone"), ("dead letters", "")} <= warned


@pytest.mark.parametrize(("error", "grade"), [(OperationalError, Grade.WARN), (KeyError, Grade.FAIL)])
def test_an_unread_status_is_graded_like_a_check_that_could_not_run(healthy, monkeypatch, error, grade):
    def fail(**options):
        raise error

    monkeypatch.setattr(problems, "health_report", fail)
    assert [one.grade for one in complaints("queues")] == [grade]
