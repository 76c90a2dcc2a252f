"""A Django project in a temporary folder."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import textwrap

from django.db import connection

from tests.processes.support.harness import ROOT, subprocess_database_settings
from tests.support.installed_apps import PGBUS_APPS

SETTINGS = """
SECRET_KEY = "only for tests"
USE_TZ = True
INSTALLED_APPS = {apps!r}
DATABASES = {{"default": {database!r}}}
TASKS = {{"default": {{"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}}}
GREETING = "from the module"
"""
JOBS = """
import json
from django.conf import settings
from django.core import mail
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django_pgbus import task

@task
def report():
    names = {}
    for alias in connections:
        try:
            connections[alias].ensure_connection()
            names[alias] = connections[alias].connection.info.dbname
        except ImproperlyConfigured:
            names[alias] = None
    with open("reports", "a") as file:
        print(json.dumps({"greeting": settings.GREETING, "databases": names, "mail": settings.EMAIL_BACKEND}), file=file)
"""
MANAGE = """
import os, sys
def main():
    {prepare}
    from django.core.management import call_command, execute_from_command_line
    {run}
if __name__ == "__main__":
    main()
"""
MODULE = "os.environ['DJANGO_SETTINGS_MODULE'] = 'config'"


class Project:
    def __init__(self, folder):
        self.folder = folder
        self.database = subprocess_database_settings(connection.settings_dict, {})
        self.write("jobs.py", JOBS)
        self.configure()

    def write(self, name, text):
        (self.folder / name).parent.mkdir(exist_ok=True)
        (self.folder / name).write_text(textwrap.dedent(text))

    def configure(self, more="", *, name="config.py", prepare=MODULE, run="execute_from_command_line(sys.argv)"):
        self.write(name, SETTINGS.format(apps=list(PGBUS_APPS), database=self.database) + textwrap.dedent(more))
        self.write("manage.py", MANAGE.format(prepare=prepare, run=run))

    def enqueue(self, monkeypatch):
        monkeypatch.syspath_prepend(self.folder)
        try:
            __import__("jobs").report.enqueue()
        finally:
            del sys.modules["jobs"]

    def manage(self, *arguments):
        environment = {name: text for name, text in os.environ.items() if name != "DJANGO_SETTINGS_MODULE"}
        return subprocess.run(
            [sys.executable, "manage.py", *arguments],
            cwd=self.folder,
            env={**environment, "PYTHONPATH": str(ROOT)},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )

    def reports(self, *arguments):
        done = self.manage(*arguments)
        assert done.returncode == 0, done.stderr
        return [json.loads(line) for line in (self.folder / "reports").read_text().splitlines()]
