"""Django's defaults, plus the one app and backend that the queue under test needs."""

from __future__ import annotations

import json
import os
import socket
import threading
from pathlib import Path

import django

EVERYDAY = json.loads(os.environ["BENCH_EVERYDAY"])

SECRET_KEY = "only for benchmarks"
USE_TZ = True
TIME_ZONE = "UTC"
INSTALLED_APPS = [
    "django.contrib.contenttypes",
    "django.contrib.auth",
    *(["django_tasks"] if django.VERSION < (6,) else []),
    *EVERYDAY["apps"],
    "tools.benchmarks.everyday.project",
]
DATABASES = {"default": EVERYDAY["database"]}
if EVERYDAY["backend"]:
    TASKS = {"default": EVERYDAY["backend"]}
if EVERYDAY["broker"] == "pgbus://":
    PGBUS = {"CELERY_APP": "tools.benchmarks.everyday.project.jobs"}


def _publish_thread_names() -> None:
    """Copy each new thread's name to /proc, where the benchmark reads CPU time. Python does this itself from 3.14."""
    start = threading.Thread.start

    def start_and_name(thread: threading.Thread) -> None:
        start(thread)
        # Job threads are named after their worker, whose name starts with the host name.
        name = "jobs" if socket.gethostname() in thread.name else thread.name.removeprefix("pgbus-")
        try:
            Path(f"/proc/self/task/{thread.native_id}/comm").write_text(name[:15])
        except OSError:  # The thread has already ended.
            return

    threading.Thread.start = start_and_name  # type: ignore[method-assign,assignment]


if EVERYDAY["name_threads"]:
    _publish_thread_names()
