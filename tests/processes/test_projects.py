"""Worker processes set up Django as the program that started them did, or the worker fails with the cause."""

from __future__ import annotations

import pytest

from tests.processes.support.projects import MODULE, Project

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

CONFIGURE = (
    "import config; from django.conf import settings; "
    "settings.configure(**{name: value for name, value in vars(config).items() if name.isupper()} | {'GREETING': 'set'})"
)


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_workers_get_settings_that_need_a_hook_in_manage_py(project, monkeypatch):
    project.configure("import sys; GREETING = sys.hook", prepare=f"{MODULE}; sys.hook = 'hooked'")
    project.enqueue(monkeypatch)
    assert [report["greeting"] for report in project.reports("runworker", "--burst")] == ["hooked"]


@pytest.mark.release
@pytest.mark.parametrize(
    "run", ["execute_from_command_line(sys.argv)", "import django; django.setup(); call_command(*sys.argv[1:])"]
)
def test_workers_get_settings_that_are_configured_in_code(project, monkeypatch, run):
    project.configure(prepare=CONFIGURE, run=run)
    project.enqueue(monkeypatch)
    assert [report["greeting"] for report in project.reports("runworker", "--burst")] == ["set"]


@pytest.mark.release
def test_workers_get_the_settings_and_pythonpath_options(project, monkeypatch):
    project.configure("GREETING = 'elsewhere'", name="elsewhere/chosen.py")
    project.enqueue(monkeypatch)
    reports = project.reports("runworker", "--burst", "--settings", "chosen", "--pythonpath", "elsewhere")
    assert [report["greeting"] for report in reports] == ["elsewhere"]


def test_a_broken_import_in_the_worker_process_ends_the_worker_with_its_cause(project):
    project.configure("INSTALLED_APPS += ['broken']")
    project.write(
        "broken/__init__.py", "import multiprocessing\nif multiprocessing.parent_process(): import is_missing"
    )
    done = project.manage("runworker")
    assert done.returncode == 1
    assert "is_missing" in done.stderr.splitlines()[-1]


TESTS = """
import subprocess, sys
from django.core.management import call_command
from django.test import TransactionTestCase, override_settings
import jobs

class First(TransactionTestCase):
    @override_settings(GREETING="overridden")
    def test_in_this_process(self):
        jobs.report.enqueue()
        call_command("runworker", burst=True)

class Second(TransactionTestCase):
    def test_subprocess(self):
        jobs.report.enqueue()
        {second}
"""


@pytest.mark.needs_session("it creates a database")
def test_a_worker_that_a_test_starts_uses_only_test_databases(project, monkeypatch):
    project.configure("DATABASES['unused'] = dict(DATABASES['default'], NAME='postgres')")
    second = "subprocess.run([sys.executable, 'manage.py', 'runworker', '--burst'], check=True)"
    project.write("tests_of_it.py", TESTS.format(second=second))
    project.enqueue(monkeypatch)  # For that project, this is a job in the real database.

    reports = project.reports("test", "--noinput", "tests_of_it")

    assert [report.pop("greeting") for report in reports] == ["overridden", "from the module"]
    databases = {"default": f"test_{project.database['NAME']}", "unused": None}
    assert reports == [{"databases": databases, "mail": "django.core.mail.backends.locmem.EmailBackend"}] * 2


@pytest.mark.release
@pytest.mark.needs_session("it creates databases")
def test_parallel_tests_start_workers_on_their_own_databases(project):
    project.write("tests_of_it.py", TESTS.format(second="call_command('runworker', burst=True)"))
    reports = project.reports("test", "--noinput", "--parallel", "2", "tests_of_it")
    assert [report["databases"]["default"][:-1] for report in reports] == [f"test_{project.database['NAME']}_"] * 2
