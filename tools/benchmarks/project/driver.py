"""Set Django up, install the tables, send jobs through the public API, and run `runworker`."""

from __future__ import annotations

import os
import sys
import time

import django

os.environ["DJANGO_SETTINGS_MODULE"] = "tools.benchmarks.project.settings"
django.setup()

from django.core.management import call_command  # noqa: E402

from django_pgbus import enqueue_many  # noqa: E402
from tools.benchmarks.payload import ARGUMENTS  # noqa: E402
from tools.benchmarks.project import tasks  # noqa: E402

CHUNK = 1000


def install() -> str:
    """Migrate, and return the version of Django."""
    call_command("migrate", verbosity=0)
    return django.get_version()


def send_many(count: int) -> float:
    """Enqueue no-ops by the thousand and return how many seconds it took."""
    began = time.perf_counter()
    for start in range(0, count, CHUNK):
        enqueue_many(tasks.noop, [((), ARGUMENTS)] * min(CHUNK, count - start))
    return time.perf_counter() - began


def work(*options: str) -> None:
    """Become `manage.py runworker`."""
    os.execv(sys.executable, [sys.executable, "-m", "django", "runworker", *options])
