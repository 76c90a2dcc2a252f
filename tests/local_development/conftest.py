"""A small project on disk, as a developer has it."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from textwrap import dedent

import django
import pytest
from django.db import connection

from tests.support.installed_apps import PGBUS_APPS

TASKS_API = "django.tasks" if django.VERSION >= (6, 0) else "django_tasks"
SETTINGS = f"""
SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF, STATIC_URL = "test", ["*"], "urls", "/static/"
INSTALLED_APPS = [f"django.contrib.{{name}}" for name in ("admin", "auth", "contenttypes", "sessions", "messages")]
INSTALLED_APPS += [*{PGBUS_APPS}, "app"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
TEMPLATES = [{{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}}]
TEMPLATES[0]["OPTIONS"] = {{"context_processors": [
    "django.template.context_processors.request",
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
]}}
TASKS = {{"default": {{"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}}}
"""
URLS = """
from django.contrib import admin
from django.urls import path

urlpatterns = [path("admin/", admin.site.urls)]
"""


class Project:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.environment = {
            **os.environ,
            "DJANGO_SETTINGS_MODULE": "settings",
            "PYTHONPATH": str(Path(__file__).parents[2]),
        }
        self.write("app/__init__.py", "")
        self.write("urls.py", URLS)
        self.write(
            "manage.py",
            "from django.core.management import execute_from_command_line as run\nif __name__ == '__main__': run()",
        )

    def write(self, name: str, text: str) -> None:
        (self.folder / name).parent.mkdir(exist_ok=True)
        (self.folder / name).write_text(dedent(text))

    def configure(self, more: str = "") -> None:
        """Write the settings. They use this test's database unless `more` replaces it."""
        database = {
            key: connection.settings_dict[key] for key in ("ENGINE", "NAME", "HOST", "PORT", "USER", "PASSWORD")
        }
        self.write("settings.py", f"{SETTINGS}\nDATABASES = {{'default': {database!r}}}\n{dedent(more)}")

    def manage(self, *arguments: str, code: int = 0) -> str:
        """Run a command, check its exit code and return its output."""
        command = [sys.executable, "manage.py", *arguments]
        done = subprocess.run(command, cwd=self.folder, env=self.environment, capture_output=True, text=True)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    @contextlib.contextmanager
    def running(self, *arguments: str) -> Iterator[Path]:
        """Run a command during the block, and yield the file with its output."""
        log = self.folder / "log"
        with log.open("w") as output:
            options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, "start_new_session": True}
            environment = self.environment | {"PYTHONUNBUFFERED": "1"}
            process = subprocess.Popen(
                [sys.executable, "manage.py", *arguments], cwd=self.folder, env=environment, **options
            )
        try:
            yield log
        except AssertionError as error:
            error.add_note(log.read_text())
            raise
        finally:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)
