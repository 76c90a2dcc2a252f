"""The loop of editing, checking and debugging a task."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys

import pytest
from django.core.checks import WARNING, run_checks

from django_pgbus.models import Archived, Message, Worker
from django_pgbus.runtime.isolation import debugging
from django_pgbus.worker import reloading
from tests.support.waiting import until

TASKS = """
import time
from django_pgbus import task

@task(max_attempts=1)
def work():
    print("Running {version}")
    time.sleep({seconds})
"""
WATCHING_TASKS = """
import scripts.tool
from django.dispatch import receiver
from django.utils.autoreload import file_changed

@receiver(file_changed)
def note(file_path, **kwargs):
    print("Django noticed", file_path.name, flush=True)
"""
TYPO = "def unfinished(:\n"


@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
def test_reload_survives_typos_and_requeues_the_running_job(project):
    project.configure()
    project.write("app/tasks.py", TASKS.format(version="first", seconds=3600))
    project.manage("shell", "-c", "from app.tasks import work; work.enqueue()")
    project.write("app/handlers.py", TYPO)  # A system check fails.
    log = project.folder / "log"

    def until_logged(text):
        try:
            until(lambda: text in log.read_text(), seconds=60, pause=0.05, progress=log.read_text)
        except AssertionError:
            pytest.fail(log.read_text())

    with log.open("w") as output:
        command = [sys.executable, "manage.py", "runworker", "--reload"]
        options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, "start_new_session": True}
        worker = subprocess.Popen(command, cwd=project.folder, env=project.environment, **options)
    try:
        until_logged("pgbus.E015")
        project.write("app/handlers.py", "")
        until_logged("Running first")

        project.write("app/models.py", "raise LookupError('in models')")  # A new file, which fails django.setup().
        until_logged("LookupError: in models")
        project.write("app/tasks.py", TASKS.format(version="the second", seconds=3600))
        project.write("app/models.py", "")
        until_logged("Running the second")

        os.killpg(worker.pid, signal.SIGINT)  # Ctrl-C
        assert worker.wait(60) == 0
    finally:
        if worker.poll() is None:
            os.killpg(worker.pid, signal.SIGKILL)
            worker.wait()
    # An expired lease would have used the only attempt.
    assert list(Message.objects.values_list("attempts", "leased_until")) == [(0, None)]
    assert not Archived.objects.exists()


@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
def test_no_worker_outlives_a_killed_reloader(project):
    project.configure()
    command = [sys.executable, "manage.py", "runworker", "--reload"]
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "start_new_session": True}
    with subprocess.Popen(command, cwd=project.folder, env=project.environment, **options) as reloader:
        try:
            until(Worker.objects.exists, seconds=60, pause=0.05)
            reloader.kill()
            reloader.communicate(timeout=20)  # The worker holds the pipe open until it exits.
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(reloader.pid, signal.SIGKILL)


@pytest.mark.processes
@pytest.mark.django_db(transaction=True)
def test_djangos_autoreloader_restarts_only_for_files_that_the_first_process_does_not_watch(project):
    project.configure()
    project.write("app/tasks.py", WATCHING_TASKS)
    project.write("scripts/tool.py", "")  # The first process does not watch a folder without `__init__.py`.
    log = project.folder / "log"

    def save_until_noticed(name):
        """Django misses a change that comes before its first look at the file."""
        file = project.folder / name
        until(lambda: file.touch() or f"Django noticed {file.name}" in log.read_text(), pause=0.05)

    with log.open("w") as output:
        command = [sys.executable, "manage.py", "runworker", "--reload"]
        options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, "start_new_session": True}
        reloader = subprocess.Popen(command, cwd=project.folder, env=project.environment, **options)
    try:
        first = until(Worker.objects.first, seconds=60, pause=0.05)
        reloader.send_signal(signal.SIGSTOP)  # Otherwise the first process would usually notice the change earlier.
        save_until_noticed("app/tasks.py")
        save_until_noticed("scripts/tool.py")  # Only a process that has survived the first change can notice this one.
        until(lambda: not Worker.objects.exists(), pause=0.05)

        reloader.send_signal(signal.SIGCONT)
        until(Worker.objects.exclude(pk=first.pk).exists, seconds=60, pause=0.05)
    finally:
        os.killpg(reloader.pid, signal.SIGKILL)
        reloader.wait()


def test_reload_watches_packages_but_not_other_folders(project, monkeypatch):
    project.write("app/management/command.py", TYPO)
    project.write("uploads/script.py", "")
    monkeypatch.syspath_prepend(project.folder)
    found = {file.name for file in reloading.source_files() if file.is_relative_to(project.folder.resolve())}
    assert found == {"manage.py", "urls.py", "__init__.py", "command.py"}


@pytest.mark.parametrize(("command", "is_reported"), [("check", True), ("runserver", True), ("migrate", False)])
@pytest.mark.parametrize("module", ["tasks", "schedules"])
def test_a_module_that_cannot_be_imported_is_a_warning(module, command, is_reported, project, settings, monkeypatch):
    name = f"typo_in_{module}_for_{command}"
    project.write(f"{name}/__init__.py", "")
    project.write(f"{name}/{module}.py", TYPO)
    monkeypatch.syspath_prepend(project.folder)
    monkeypatch.setattr(sys, "argv", ["manage.py", command])
    settings.INSTALLED_APPS = [*settings.INSTALLED_APPS, name]
    found = [(message.id, message.level) for message in run_checks() if f"{name}.{module}" in message.msg]
    assert found == [("pgbus.W026", WARNING)] * is_reported


@pytest.mark.parametrize(("debugger", "is_explained"), [("", True), ("0", False), ("builtins.int", False)])
def test_breakpoint_without_a_terminal_names_the_way_to_the_debugger(debugger, is_explained, monkeypatch, capsys):
    monkeypatch.setattr(sys, "breakpointhook", sys.__breakpointhook__)
    monkeypatch.setenv("PYTHONBREAKPOINT", debugger)
    debugging.explain_breakpoints()
    breakpoint()
    said = capsys.readouterr().err
    assert ("--reload" in said and __file__ in said) == is_explained
