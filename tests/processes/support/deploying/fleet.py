"""Run the old and the new release side by side, and bring their workers into the state that a row asks for."""

import contextlib
import json
import os
import subprocess
import sys

from django.db import connection

from tests.processes.support.harness import ROOT, count, runs, subprocess_database_settings, until, value
from tests.settings import WORKER_APPS

APP = "tests.processes.support.deploying"
SETTINGS = {"INSTALLED_APPS": [*WORKER_APPS, APP]}
# On a loaded machine, the broken worker may get a job several times. That must not use up its attempts, or take long.
PGBUS = {"MAX_ATTEMPTS": 25, "BACKOFF_BASE": 0.1, "BACKOFF_CAP": 0.5}


@contextlib.contextmanager
def web_process(release):
    """Yield a function that runs a command of `web.py` in a process with this release's code."""
    database = subprocess_database_settings(connection.settings_dict, {})
    dropped = {"DATABASE_URL", "PGBUS_DATABASES_UNDER_TEST"}  # The database is given explicitly.
    environment = {name: text for name, text in os.environ.items() if name not in dropped} | {
        "DJANGO_SETTINGS_MODULE": "tests.processes.support.settings",
        "PGBUS_TEST_WORKER": json.dumps({"database": database, "pgbus": PGBUS, "settings": SETTINGS}),
        "DEPLOY_RELEASE": release,
    }
    program = [sys.executable, "-m", f"{APP}.web"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(program, cwd=ROOT, env=environment, text=True, **pipes) as process:

        def run(*command):
            print(json.dumps(command), file=process.stdin, flush=True)
            assert process.stdout.readline() == "done\n"

        try:
            yield run
        finally:
            process.kill()


class Fleet:
    """The workers of a deploy. Each has a role, "old", "new" or "broken", and alone serves the queue of that name."""

    def __init__(self, runworker, holding, webs):
        """Deploy the old release, and then the new one beside it. `webs` has each release's web process."""
        self._runworker = runworker
        self._holding = holding
        self._webs = webs
        self._workers = {}
        for release in ("old", "new"):
            self._migrate(release)
            self._start(role=release)

    @contextlib.contextmanager
    def in_situation(self, row):
        """Bring the fleet into the row's situation for the block. A rollback lasts, so its rows must come last."""
        if row.change == "rollback" and self._release == "new":
            self._roll_back()
        if row.state != "one-broken":
            self._stop("broken")
        elif "broken" not in self._workers:
            self._start("broken")

        for role in ("old", "new"):  # A success ends the effect of earlier failures.
            self._enqueue("succeed", role, until_more=lambda: count("pgbus_archive"))

        with self._holding("thread"):
            if row.state == "new-failed":
                self._enqueue("fail", "new", until_more=lambda: count("pgbus_dead_letters"))
            elif row.state.endswith("-busy"):
                self._enqueue("hold", row.state.removesuffix("-busy"), until_more=lambda: runs("hold"))
            yield
        until(lambda: not value("SELECT count(*) FROM pgbus_messages WHERE queue IN ('old', 'new')"))

    def send_jobs(self, row):
        """Have the release that knows the row's task or topic send its jobs."""
        release = "old" if row.change == "removed" else "new"
        self._webs[release]("send_jobs", *row)

    def _enqueue(self, name, queue, *, until_more):
        before = until_more()
        self._webs["old"]("enqueue", name, queue)
        until(lambda: until_more() > before)

    def _migrate(self, release):
        self._webs[release]("migrate")
        self._release = release

    def _roll_back(self):
        self._migrate("old")
        self._stop("broken")
        self._stop("new")
        self._start("new")

    def _start(self, role):
        """Start a worker with the code that was migrated last."""
        worker = self._runworker(
            f"--queues={role}, default, @*",
            "--threads=4",
            environment={"DEPLOY_RELEASE": self._release, "DEPLOY_ROLE": role},
            pgbus=PGBUS,
            settings=SETTINGS,
        )
        self._workers[role] = worker
        (pid,) = worker.ready()
        until(lambda: value("SELECT release IS NOT NULL FROM pgbus_workers WHERE pid = %s", pid))

    def _stop(self, role):
        if worker := self._workers.pop(role, None):
            assert worker.stop() == 0
