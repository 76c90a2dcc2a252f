"""An empty project with the admin, for the `startup` benchmark. This module is also its URLconf."""

from __future__ import annotations

import resource
import time
from pathlib import Path
from typing import Any, Final

import django
from django.conf import settings
from django.contrib import admin
from django.core.management import call_command
from django.urls import path

from tools.benchmarks.project.settings import DATABASES, PGBUS_APPS, TASKS

CONTRIB: Final = [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "messages")]
# The admin asks for templates and middleware, but this project serves no request.
SILENCED: Final = ["admin.E403", "admin.E408", "admin.E409", "admin.E410"]

urlpatterns: list[Any] = []


def start(with_pgbus: int) -> dict[str, float]:
    """Return the process's CPU time and resident memory after `django.setup()`, and after the system checks."""
    apps = {"INSTALLED_APPS": CONTRIB + PGBUS_APPS, "TASKS": TASKS} if with_pgbus else {"INSTALLED_APPS": CONTRIB}
    settings.configure(DATABASES=DATABASES, ROOT_URLCONF=__name__, SILENCED_SYSTEM_CHECKS=SILENCED, **apps)
    django.setup()
    after_setup = _used("setup")
    urlpatterns.append(path("admin/", admin.site.urls))
    call_command("check")
    return after_setup | _used("checks")


def _used(stage: str) -> dict[str, float]:
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return {f"{stage}_s": time.process_time(), f"{stage}_mb": pages * resource.getpagesize() / 2**20}
