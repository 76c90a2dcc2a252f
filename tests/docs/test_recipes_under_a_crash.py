"""
Each recipe that promises "once", "in order" or "at most N" keeps its promise on two worker processes and a kill -9.

The examples are pasted, as printed, into a copy of `crash_project`, whose `scenarios.py` has the work and the checks.
"""

from __future__ import annotations

import ast
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.compatibility.database import configured_server, connect, empty_database
from tests.processes.support.harness import RunWorker
from tests.support.pages import PAGES, ROOT, blocks_of, is_of_model_changes
from tests.support.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.timeout(600)]

PATIENCE_SECONDS = 90  # without any progress
# What makes a decorated function a recipe. A new one in any guide fails the test until it has a scenario.
PROMISE = re.compile(
    r"@(limits_|ensures_uniqueness|debounce)|(transactional|idempotent|atomic)=True"
    r"|@consume\(.*key=|missed='all'|gather\(|has_handled\(|def mail_report"
)
NOT_RUN = {
    "blog.tasks.cooldown",  # It only holds a key for a day.
    "guides.multiple_databases.ship",  # It needs a broker, with which tests/brokers kills the processes.
}
# The other pages become modules of the app `guides`. In these, an example's first line names its file.
PAGES_WITH_FILES = ("../README.md", "guides/recipes.md")


def recipes_in(code, module=""):
    """Yield the path under which each recipe's jobs run: its dotted path, or a handler's name."""
    for node in ast.parse(code).body:
        if isinstance(node, ast.FunctionDef) and node.decorator_list and PROMISE.search(source := ast.unparse(node)):
            named = re.search(r"@subscribe\(.*\bname='(.+?)'", source)
            yield named[1] if named else f"{module}.{node.name}"


def examples_by_module():
    modules = defaultdict(str)
    for page in PAGES_WITH_FILES:
        for block in blocks_of(page):
            file = re.match(r"# (\w+)/(\w+)\.py\n", block.text)
            if is_of_model_changes(block):
                continue
            if file and "send_queued_mail" not in block.text:  # That schedule needs another app.
                modules[f"{file[1]}.{file[2]}"] += block.text
    for page in PAGES:
        if page.startswith("guides/") and page not in PAGES_WITH_FILES:
            blocks = [block.text for block in blocks_of(page) if block.language == "python"]
            if recipes := [text for text in blocks if any(recipes_in(text))]:
                name = "tasks_page" if page == "guides/tasks.md" else Path(page).stem.replace("-", "_")
                # Later examples use the names of a page's first one.
                modules[f"guides.{name}"] = "".join(dict.fromkeys([blocks[0], *recipes]))
    return modules


class Project:
    def __init__(self, folder, database):
        self.folder = folder
        self.database = database
        self.environment = {
            "DJANGO_SETTINGS_MODULE": "crash_settings",
            "PYTHONPATH": f"{folder}{os.pathsep}{ROOT}",
            "RECIPES_DATABASE": json.dumps(database),
        }

    def paste(self, examples):
        """Write the project's files, and one for each recipe that is to stop in the middle of a run."""
        shutil.copytree(Path(__file__).with_name("crash_project"), self.folder, dirs_exist_ok=True)
        modules = examples | {
            "blog.clients": "from guides.clients import *",
            "blog.models": "from guides.models import *",
            "guides.tasks": "\n".join(f"import {name}" for name in examples if name.startswith("guides.")),
            "shop.models": "from django.db import models\n" + examples["shop.models"],  # as `startapp` writes it
        }
        for name in ("blog", "shop", "to_stop"):
            (self.folder / name).mkdir()
        for name, code in {"blog.__init__": "", "shop.__init__": "", **modules}.items():
            (self.folder / f"{name.replace('.', '/')}.py").write_text(code)
        for path in {path for module, code in examples.items() for path in recipes_in(code, module)} - NOT_RUN:
            (self.folder / "to_stop" / path).touch()

    def python(self, *arguments):
        variables = os.environ | self.environment
        done = subprocess.run(
            [sys.executable, *arguments], cwd=self.folder, env=variables, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def runworker(self, cleanup, *arguments):
        worker = RunWorker(self.folder, self.database, *arguments, environment=self.environment)
        cleanup.callback(lambda: print(worker.log))
        cleanup.callback(worker.end)
        return worker

    def process_of(self, worker, *, other_than=None):
        """Wait until a worker's process has registered, and return its pid."""

        def registered():
            assert worker.process.poll() is None, "runworker has exited."
            with connect(self.database) as connection:
                pids = {pid for (pid,) in connection.execute("SELECT pid FROM pgbus_workers")}
            return pids.intersection(worker.children()) - {other_than}

        (pid,) = until(registered, PATIENCE_SECONDS, pause=0.2)
        return pid

    def not_stopped(self):
        return sorted(file.name for file in (self.folder / "to_stop").iterdir())

    def ended_runs(self):
        return (self.folder / "records").read_text().count('"what": "end"')

    def kill(self, pid):
        with (self.folder / "records").open("a") as file:
            file.write(json.dumps({"what": "kill", "victim": pid}) + "\n")
        os.kill(pid, signal.SIGKILL)


def test_the_recipes_keep_their_promises(tmp_path):
    with empty_database(configured_server()) as database, ExitStack() as cleanup:
        project = Project(tmp_path, database)
        project.paste(examples_by_module())
        project.python("-m", "django", "migrate", "--run-syncdb")
        cleanup.callback(lambda: print("Recipes that never ran:", project.not_stopped()))

        first = project.runworker(cleanup, "--threads", str(len(project.not_stopped()) + 10))
        victim = project.process_of(first)
        project.python("scenarios.py", "1")
        until(lambda: not project.not_stopped(), PATIENCE_SECONDS, pause=0.1, progress=project.not_stopped)

        project.process_of(project.runworker(cleanup))
        ended_earlier = project.ended_runs()
        project.python("scenarios.py", "2")
        until(
            lambda: project.ended_runs() > ended_earlier + 50, PATIENCE_SECONDS, pause=0.1, progress=project.ended_runs
        )

        project.kill(victim)
        project.process_of(first, other_than=victim)
        project.python("scenarios.py", "3")
        project.python("scenarios.py", "check")
