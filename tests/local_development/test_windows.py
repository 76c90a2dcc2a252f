"""Everything but `runworker` works in an interpreter from which the names that Windows lacks have been removed."""

from __future__ import annotations

import os
import runpy
import sys
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from django_pgbus.management.commands import runworker

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True)]

NOT_POSIX = """
import os, select, selectors, signal, socket, sys, time
# These choose their implementation by the platform when they are imported.
import asyncio, concurrent.futures.thread, logging, multiprocessing.connection, random, subprocess, threading, uuid
import celery.platforms, psycopg, django.core.files.locks, django.core.management, django.test, django.utils.autoreload

for module, names in [
    (os, "fork register_at_fork setpgid setsid killpg getuid geteuid sysconf waitid uname memfd_create getloadavg"),
    (os, "WNOHANG O_CLOEXEC O_NONBLOCK set_blocking sched_getaffinity"),
    (signal, "SIGKILL SIGQUIT SIGHUP SIGCHLD SIGURG SIGUSR1 SIGUSR2 SIGALRM SIGTTOU SIGTTIN SIGPIPE SIGSTOP SIGCONT"),
    (signal, "pthread_sigmask pthread_kill setitimer alarm siginterrupt"),
    (select, "poll epoll POLLIN"),
    (selectors, "PollSelector EpollSelector"),
    (socket, "MSG_DONTWAIT"),
    (time, "clock_gettime CLOCK_BOOTTIME tzset"),
]:
    for name in names.split():
        if hasattr(module, name):
            delattr(module, name)
selectors.DefaultSelector = selectors.SelectSelector
sys.modules.update(dict.fromkeys(["fcntl", "resource", "termios", "pwd", "grp"]))
INSTALLED_APPS += ["django_pgbus.contrib.celery"]
"""
TASKS = """
import subprocess, sys, threading
from django_pgbus import task, workflows

@task(timeout=60)
def add(a, b):
    subprocess.run([sys.executable, "-S", "-c", ""], check=True)
    (thread := threading.Thread(target=int)).start()
    thread.join()
    return a + b

@task
async def double(a):
    return await workflows.astep("double", lambda: 2 * a)

def handle(entry): ...
"""
USE = """
import contextlib, importlib, io, pkgutil, unittest
from django.contrib.auth.models import User
from django.core.management import CommandError, call_command
from django.db import transaction
from django.test import Client

import django_pgbus as pgbus
from app.tasks import add, double, handle
from django_pgbus import testing
from django_pgbus.admin import PAGES
from django_pgbus.embedded import EmbeddedPostgres, EmbeddedPostgresError
from django_pgbus.worker.loops.listener import ListenLoop

for module in pkgutil.walk_packages(pgbus.__path__, "django_pgbus."):
    if not module.name.startswith(("django_pgbus.worker.", "django_pgbus.contrib.tenants", "django_pgbus.observability.")):
        importlib.import_module(module.name)
for name in ("views", "metrics", "mcp.tools"):
    importlib.import_module(f"django_pgbus.observability.{name}")

call_command("check")
call_command("migrate")
call_command("pgbus", "status")
report = io.StringIO()
with contextlib.suppress(CommandError, SystemExit):  # No worker is running.
    call_command("pgbus_doctor", json=True, stdout=report)
assert "notifications" in report.getvalue() and "could not run" not in report.getvalue(), report.getvalue()

add.enqueue(1, 2)
result = double.enqueue(2)
assert [result.return_value for result in testing.run_enqueued()] == [3, 4]
assert pgbus.wait_for_result(result, timeout=60).return_value == 4

with transaction.atomic():
    ledger = pgbus.Stream("windows")
    ledger.ensure()
    pgbus.consume("windows", group="all")(handle)
    ledger.append({})
    assert testing.consume_stream(ledger) == 1
    client = Client()
    client.force_login(User.objects.create_superuser("ann"))
    for page in ["", "pgbus/", *(f"pgbus/{model._meta.model_name}/" for model in PAGES)]:
        assert client.get(f"/admin/{page}", follow=True).status_code == 200, page
    transaction.set_rollback(True)

listener = ListenLoop(print, lambda: None)  # Live updates use it in web processes.
listener.step()
assert listener.is_receiving
listener.stop()
listener.step()

with unittest.TestCase().assertRaises(EmbeddedPostgresError):
    EmbeddedPostgres("database")
with unittest.TestCase().assertRaisesRegex(CommandError, "Windows"):
    call_command("runworker")
"""


def test_everything_but_the_worker_works(project):
    project.configure(NOT_POSIX)
    project.write("app/tasks.py", TASKS)
    project.write("use.py", USE)
    project.manage("shell", "-c", "import use")


def test_dev_py_refuses_with_the_message_of_runworker(monkeypatch, capsys):
    with monkeypatch.context() as windows:
        windows.delattr(os, "fork")
        windows.setitem(sys.modules, "fcntl", None)
        windows.setattr(runworker, "IS_POSIX", False)
        with pytest.raises(CommandError) as refusal:
            call_command("runworker")
        main = runpy.run_path(str(Path(__file__).parents[2] / "dev.py"))["main"]
        assert main(["demo"]) == 1
        assert capsys.readouterr().err == f"{refusal.value}\n"
        assert main(["--help"]) == 0
