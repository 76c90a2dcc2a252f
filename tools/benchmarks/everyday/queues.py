"""The queues that run the everyday workload, each with its default settings and ten threads where it has threads."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

PROJECT: Final = "tools.benchmarks.everyday.project"
KINDS: Final = ("task", "async", "event", "limited", "stream")


@dataclass(frozen=True, kw_only=True)
class Rules:
    """The constraints on a job. Its argument, the time of its send, serves as its own key."""

    unique: bool = False  # An event gets an id and an idempotent handler.
    limit: int = 0  # 0 for no concurrency limit
    key_per_job: bool = False  # Otherwise all jobs share the limit.

    @property
    def limit_key(self) -> str:
        """Return the concurrency key as a format string."""
        return "row-{sent}" if self.key_per_job else "rows"


@dataclass(frozen=True, kw_only=True)
class Queue:
    """How to configure and start one queue."""

    name: str
    worker: str  # the arguments of `python -m`
    apps: tuple[str, ...] = ()
    backend: dict[str, Any] | None = None
    kind: str = "task"  # one of KINDS, or the name of a library that does not use django.tasks
    rules: Rules = Rules()
    empty: bool = False  # The job inserts no row, and its argument is its number.
    addition: str = ""  # a function of `project/additions.py`, which every process calls
    poll_seconds: float = 0  # how long an idle worker sleeps, if a new job does not wake it
    broker: str = ""  # Celery's broker URL. Without one, Celery gets a Redis server of its own.
    celery_pool: str = "prefork"
    celery_imports: tuple[str, ...] = ()
    celery_acks_late: bool = False
    distribution: str = ""
    python: str = sys.executable
    package: Path | None = None  # a folder whose django_pgbus is imported instead of this checkout's


PGBUS: Final = Queue(
    name="pgbus",
    apps=("django_pgbus",),
    backend={"BACKEND": "django_pgbus.PgbusBackend"},
    worker="django runworker --threads 10",
)
TRANSPORT: Final = Queue(
    name="transport",
    apps=("django_pgbus", "django_pgbus.contrib.celery"),
    kind="celery",
    broker="pgbus://",
    celery_pool="threads",
    worker=PGBUS.worker,
)
BARE: Final = Queue(
    name="bare",
    backend={"BACKEND": f"{PROJECT}.bare.BareBackend"},
    worker=f"django shell -c 'from {PROJECT}.bare import work; work()'",
)
PGQUEUER: Final = Queue(
    name="pgqueuer",
    distribution="pgqueuer",
    kind="pgqueuer",
    worker=f"django shell -c 'from {PROJECT}.pgqueuer_jobs import work; work()'",
)
PEERS: Final = (
    Queue(
        name="ox",
        distribution="django-ox",
        apps=("django_ox",),
        backend={"BACKEND": "django_ox.backend.OxBackend"},
        worker="django ox_worker --concurrency 10",
        poll_seconds=1,
    ),
    Queue(
        name="djqueue",
        distribution="dj-queue",
        apps=("dj_queue",),
        backend={"BACKEND": "dj_queue.backend.DjQueueBackend", "OPTIONS": {"workers": [{"threads": 10}]}},
        worker="django dj_queue",
        poll_seconds=0.1,
    ),
    Queue(
        name="djtasksdb",
        distribution="django-tasks-db",
        apps=("django_tasks_db",),
        backend={"BACKEND": "django_tasks_db.DatabaseBackend"},
        worker="django db_worker --no-startup-delay",
        poll_seconds=1,
    ),
    Queue(
        name="procrastinate",
        distribution="procrastinate",
        apps=("procrastinate.contrib.django",),
        kind="procrastinate",
        worker="django procrastinate worker --concurrency 10",
    ),
    Queue(
        name="celery",
        distribution="celery",
        kind="celery",
        worker=f"{PROJECT}.celery_worker --concurrency 10",
    ),
)


def installed_peers(peers: Sequence[Queue] = PEERS) -> tuple[list[Queue], dict[str, str]]:
    """Return the peers in the virtual environment `$BENCH_PEERS/everyday`, and each peer's version or "skipped"."""
    folder = os.environ.get("BENCH_PEERS")
    python = Path(folder or "", "everyday", "bin", "python").absolute()
    found, versions = [], {}
    for peer in peers:
        version = _version(python, peer.distribution) if folder and python.exists() else ""
        if not version:
            versions[peer.name] = "skipped: not installed in $BENCH_PEERS/everyday"
        elif peer.kind == "celery" and not shutil.which("redis-server"):
            versions[peer.name] = "skipped: redis-server is not on the PATH"
        else:
            versions[peer.name] = version
            found.append(replace(peer, python=str(python)))
    return found, versions


def _version(python: Path, distribution: str) -> str:
    code = "import importlib.metadata, sys; print(importlib.metadata.version(sys.argv[1]))"
    return subprocess.run([python, "-c", code, distribution], capture_output=True, text=True).stdout.strip()
