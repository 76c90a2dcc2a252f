"""With SQLite and another task backend the project works, and each use of pgbus raises the same error."""

from __future__ import annotations

import pytest

from tests.local_development.conftest import TASKS_API

pytestmark = pytest.mark.processes

SQLITE = f"""
DATABASES = {{"default": {{"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}}}}
TASKS = {{"default": {{"BACKEND": "{TASKS_API}.backends.immediate.ImmediateBackend", "QUEUES": []}}}}
INSTALLED_APPS += ["django_pgbus.contrib.celery"]
PGBUS = {{"LISTEN_DATABASE": "only_in_production"}}
"""
TASKS = """
from django_pgbus import current_job, is_cancelled, limits_concurrency, recurring, report_progress, task

@recurring(every=60)
@limits_concurrency(to=1)
@task(max_attempts=3, transactional=True)
def greet():
    report_progress(1, 2)
    assert not is_cancelled() and current_job() is None
    return "Hello"
"""
STREAMS = """
from django_pgbus import Stream, subscribe

ledger = Stream("ledger")

@subscribe("orders.#")
def audit(event): ...
"""
TESTS = """
from django.contrib.auth.models import User
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.test import TestCase, TransactionTestCase

import django_pgbus as pgbus
from app.streams import ledger
from app.tasks import greet
from django_pgbus.testing import run_enqueued

class Project(TransactionTestCase):
    serialized_rollback = True

    def test_task_and_admin(self):
        self.assertEqual(greet.enqueue().return_value, "Hello")
        self.client.force_login(User.objects.create_superuser("ann"))
        self.assertContains(self.client.get("/admin/auth/user/"), "ann")
        self.assertEqual(self.client.get("/admin/").status_code, 200)

class Pgbus(TestCase):
    def test_every_use_raises(self):
        self.client.force_login(User.objects.create_superuser("ann"))
        for use in [
            lambda: pgbus.PgbusBackend("default", {}).enqueue(greet, [], {}),
            lambda: pgbus.publish("orders.created", {}),
            lambda: ledger.append({}),
            lambda: pgbus.Batch().__enter__(),
            lambda: pgbus.pause_queue("default"),
            lambda: pgbus.workflows.send("key", 1),
            lambda: self.client.get("/admin/pgbus/message/"),
            run_enqueued,
        ]:
            with self.subTest(line=use.__code__.co_firstlineno), self.assertRaisesRegex(ImproperlyConfigured, "sqlite"):
                use()
        for command in ["runworker", "pgbus status", "pgbus_subscriptions"]:
            with self.subTest(command), self.assertRaisesRegex(CommandError, "sqlite"):
                call_command(*command.split())
        with self.assertRaises((CommandError, SystemExit)):
            call_command("pgbus_doctor")
"""
COMMANDS = """
from django.core.management import call_command

call_command("migrate")
call_command("check", databases=["default"], fail_level="WARNING")
call_command("makemigrations", check=True)
call_command("migrate", "pgbus", "zero")
"""


def test_check_migrate_and_tests_work(project):
    project.configure(SQLITE)
    for name, text in {"tasks": TASKS, "streams": STREAMS, "tests": TESTS}.items():
        project.write(f"app/{name}.py", text)
    project.manage("shell", "-c", COMMANDS)
    assert "Ran 2 tests" in project.manage("test", "app")


def test_tests_work_without_migrations(project):
    project.configure(SQLITE + 'DATABASES["default"]["TEST"] = {"MIGRATE": False}')
    for name, text in {"tasks": TASKS, "streams": STREAMS, "tests": TESTS}.items():
        project.write(f"app/{name}.py", text)
    assert "Ran 1 test" in project.manage("test", "app.tests.Project")
