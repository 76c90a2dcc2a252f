"""The README's examples, and the page that continues them, work when they are pasted into a new project."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import django
import pytest

from tests.compatibility.database import configured_server, empty_database
from tests.support.pages import BLOCK, ROOT, blocks_of

pytestmark = [pytest.mark.processes, pytest.mark.timeout(240)]

CHECK = "python manage.py check --fail-level DEBUG"
RUN_TRANSCRIPT = """
import doctest, os
result = doctest.testfile("transcript.txt", module_relative=False, globs={"os": os}, verbose=False)
assert result.attempted and not result.failed
"""


class Project:
    """A new project on PostgreSQL. It uses the packages of the test run until it has a virtual environment."""

    def __init__(self, folder: Path, database: dict[str, str]) -> None:
        self.folder = folder
        self.database = {"ENGINE": "django.db.backends.postgresql", **database}
        self.has_venv = False

    def create_venv(self, requirement: str) -> None:
        self.run("python -m venv .venv")
        self.has_venv = True
        self.run(f"pip install '{requirement}'")

    def start(self) -> None:
        self.run("python -m django startproject mysite .")
        self.append("settings.py", f"DATABASES = {{'default': {self.database!r}}}")

    def run(self, command: str) -> str:
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("DJANGO_", "PGBUS_"))}
        programs = self.folder / ".venv/bin" if self.has_venv else Path(sys.executable).parent
        variables["PATH"] = f"{programs}{os.pathsep}{variables['PATH']}"
        variables["PYTHONPATH"] = "" if self.has_venv else str(ROOT)
        arguments = shlex.split(command, comments=True)
        done = subprocess.run(arguments, cwd=self.folder, env=variables, capture_output=True, text=True)
        assert done.returncode == 0, f"$ {command}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def append(self, name: str, text: str) -> None:
        path = self.folder / ("mysite/settings.py" if name == "settings.py" else name)
        with path.open("a") as file:
            file.write(f"\n{text}\n")

    def paste(self, heading: str, *, until: str | None = None) -> str:
        """Follow a section of the README, or its part before the block that contains `until`, and return the output."""
        section = (ROOT / "README.md").read_text("utf-8").split(f"\n## {heading}\n")[1].split("\n## ")[0]
        output = ""
        for block in BLOCK.finditer(section):
            text = block["text"]
            if until and until in text:
                break
            if block["language"] == "python":
                self.append(text.splitlines()[0].removeprefix("# "), text)
            text = text.replace("/path/to/django-pgbus", shlex.quote(str(ROOT))).replace(
                "runworker", "runworker --burst"
            )
            for command in re.findall(r"^\$ (.*)", text.replace(" && ", "\n$ "), re.MULTILINE):
                if self.has_venv or not command.startswith("pip "):
                    output += self.run(command)
        return output


@pytest.fixture
def project(tmp_path):
    with empty_database(configured_server()) as database:
        yield Project(tmp_path, database)


@pytest.fixture
def configured(project):
    """Return a project with the files of the quick start, before `migrate`."""
    project.start()
    project.paste("Quick start", until="migrate")
    return project


@pytest.mark.timeout(600)
def test_the_examples_run_without_a_warning(project):
    project.start()
    assert "Importing order 42" in project.paste("Quick start")
    project.run(f"{CHECK} --database default")

    project.paste("Unique jobs, limits and events")
    project.run("python manage.py migrate")
    enqueue = "python manage.py shell -c 'from shop.tasks import charge; charge.enqueue(7)'"
    project.run(enqueue)
    with pytest.raises(AssertionError, match="JobNotUnique"):
        project.run(enqueue)
    assert project.run("python manage.py runworker --burst").count("Shipping order 7") == 1

    project.paste("Streams")
    print_cents = "python manage.py shell -v0 -c 'print(Account.objects.get(pk=7).cents)'"
    assert project.run(print_cents).strip() == "1250"


def test_the_queries_of_the_core_page_return_what_it_shows(configured):
    configured.paste("Unique jobs, limits and events")
    configured.run("python manage.py migrate")
    for block in blocks_of("architecture/core.md"):
        if block.language == "pycon":
            configured.append("transcript.txt", block.text)
        elif block.language == "console":
            command = block.text.removeprefix("$ ")
            configured.append("transcript.txt", f">>> assert os.system({command!r}) == 0")

    output = configured.run(f"python manage.py shell --no-imports -c {shlex.quote(RUN_TRANSCRIPT)}")
    assert sorted(re.findall(r"Shipping order (\d)", output)) == ["1", "2", "3", "4", "5", "6"]


@pytest.mark.release
@pytest.mark.parametrize("version", ["5.2", "6.0", "6.1"])
def test_the_quick_start_installs_all_that_it_needs(project, version):
    if version != "5.2" and sys.version_info < (3, 12):
        pytest.skip("Django 6 needs Python 3.12")
    project.create_venv(f"django=={version}.*")
    project.start()
    assert "Importing order 42" in project.paste("Quick start")
    project.run(CHECK)
    assert project.run("python -m django --version").startswith(version)


def test_the_shell_keeps_the_projects_models_or_a_check_names_them(configured):
    print_app = "python manage.py shell -v0 -c 'print(Message._meta.app_label)'"
    for name in ("Message", "Order", "Subscription"):
        configured.append("shop/models.py", f"class {name}(models.Model): pass")
    assert configured.run(print_app).strip() == "shop"
    configured.run(CHECK)

    configured.append("settings.py", "INSTALLED_APPS.reverse()")
    assert configured.run(print_app).strip() == "pgbus"
    report = configured.run("python manage.py check")
    assert "pgbus.W033" in report
    assert re.findall(r"shop\.(\w+)", report) == ["Message", "Subscription"]


@pytest.mark.skipif(django.VERSION >= (6, 0), reason="Django has its own Task API")
class TestBackport:
    @pytest.mark.parametrize("apps", [[], ["django_tasks"]], ids=["without its app", "with its app"])
    def test_the_backend_is_checked_once(self, configured, apps):
        configured.append("settings.py", f"INSTALLED_APPS += {apps}")
        configured.append("settings.py", "TASKS['default']['OPTIONS'] = {'lease': 3}")
        assert re.findall(r"pgbus\.W\d+", configured.run("python manage.py check")) == ["pgbus.W006"]

    def test_its_exceptions_may_have_djangos_names(self, configured):
        installed = Path(find_spec("django_tasks").origin).parent
        copy = shutil.copytree(installed, configured.folder / "django_tasks")
        for file in copy.rglob("*.py"):
            file.write_text(re.sub(r"(InvalidTask(Backend)?)Error", r"\1", file.read_text()))
        configured.run(CHECK)
