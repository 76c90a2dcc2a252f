"""The guide's example of shares keeps its promises on two worker processes."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack

import pytest
from django.db import connection

from django_pgbus.models import Archived, BlockedExecution, DeadLetter
from tests.processes.support.harness import RunWorker
from tests.support.pages import ROOT, blocks_of
from tests.support.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True), pytest.mark.timeout(300)]

JOBS = {"revoked": 8, "throttled": 8, "down": 1, "big": 120, "small": 2, "tiny": 1}  # in the order of their enqueues
REFUSALS = {"revoked": 401, "throttled": 429, "down": 503}
SETTINGS = """
SECRET_KEY = "test"
INSTALLED_APPS = ["shop", "django_pgbus"]
DATABASES = {"default": %r}
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend"}}
"""
CLIENTS = f"""
import json, time
from pathlib import Path
from unittest.mock import Mock

def record(customer, change):
    with open("calls", "a") as file:
        file.write(json.dumps([customer, change]) + "\\n")

def send(customer, invoice):
    record(customer, 1)
    time.sleep(0.02)
    record(customer, -1)
    return Mock(status_code=200 if Path("repaired").exists() else {REFUSALS}.get(customer, 200))

vendor = Mock(send=send)
retry_after = lambda response: 1
"""
ENQUEUE = f"""
import django
django.setup()
from django_pgbus import enqueue_many
from shop.tasks import send_invoice
for customer, count in {JOBS}.items():
    enqueue_many(send_invoice, [([customer, invoice], {{}}) for invoice in range(count)])
"""


def write_project(folder, database):
    (block,) = (block for block in blocks_of("guides/uniqueness-and-limits.md") if block.mark == "need: shares")
    (folder / "shop").mkdir()
    (folder / "shop/__init__.py").touch()
    (folder / "shop/tasks.py").write_text(block.text.replace("TryLater(60)", "TryLater(1)"))
    (folder / "shop/clients.py").write_text(CLIENTS)
    (folder / "shop_settings.py").write_text(SETTINGS % database)


def until_succeeded(count):
    succeeded = Archived.objects.filter(outcome="succeeded").count
    until(lambda: succeeded() == count, 90, pause=0.1, progress=succeeded)


def test_a_backlog_and_refusals_hold_up_nobody_else_and_lose_no_job(tmp_path):
    database = {name: connection.settings_dict[name] for name in ("ENGINE", "NAME", "USER", "PASSWORD", "HOST", "PORT")}
    environment = {"DJANGO_SETTINGS_MODULE": "shop_settings", "PYTHONPATH": f"{tmp_path}{os.pathsep}{ROOT}"}
    write_project(tmp_path, database)
    subprocess.run([sys.executable, "-c", ENQUEUE], cwd=tmp_path, env=os.environ | environment, check=True)

    with ExitStack() as cleanup:
        worker = RunWorker(tmp_path, database, "--processes", "2", environment=environment)
        cleanup.callback(lambda: print(worker.log[-4000:]))
        cleanup.callback(worker.end)
        until_succeeded(sum(count for customer, count in JOBS.items() if customer not in REFUSALS))
        assert len(worker.ready(2)) == 2
        (tmp_path / "repaired").touch()
        until_succeeded(sum(JOBS.values()))

    assert not DeadLetter.objects.exists()
    assert not BlockedExecution.objects.exists()
    assert set(Archived.objects.values_list("attempts", flat=True)) == {1}
    running, starts = Counter(), []
    for customer, change in map(json.loads, (tmp_path / "calls").read_text().splitlines()):
        running[customer] += change
        assert running[customer] <= 2
        assert running.total() <= 3
        starts += [customer] * (change > 0)
    assert Counter(starts[:30]) >= Counter(small=2, tiny=1)
