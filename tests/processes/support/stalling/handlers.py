"""Consumer groups and slow receivers, in a worker that can freeze just before a commit."""

from __future__ import annotations

import os
import signal
import threading
from pathlib import Path

from django.conf import settings
from django.db import connection, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.dispatch import receiver

from django_pgbus import consume, signals
from django_pgbus.compat import task_enqueued
from tests.processes.support.harness import session_members
from tests.processes.support.stalling.tasks import FROZEN, hold_the_gil_once, outlast_a_lease
from tests.processes.support.tasks import record, sleep

HOLDS = "SELECT pg_backend_pid() FROM pg_locks WHERE pid = pg_backend_pid() AND relation = %s::regclass LIMIT 1"


def commit_or_freeze(wrapper, commit=BaseDatabaseWrapper.commit):
    """Freeze the whole worker before it commits a transaction that has used the table in FREEZES_WITH."""
    if Path("armed").exists() and (held := wrapper.connection.execute(HOLDS, [settings.FREEZES_WITH]).fetchone()):
        Path("backend").write_text(str(held[0]))
        Path("backend").rename(FROZEN)
        for pid in {*session_members(os.getsid(0))} - {os.getpid()}:
            os.kill(pid, signal.SIGSTOP)
        signal.pthread_kill(threading.get_ident(), signal.SIGSTOP)
    commit(wrapper)


if hasattr(settings, "FREEZES_WITH"):
    BaseDatabaseWrapper.commit = commit_or_freeze


def name_of(entry):
    if entry.payload == "slow":
        outlast_a_lease("function")
    return "default"


@consume("keyed", group="keyed", key=name_of)
def keyed(entry):
    record("entry", "began")
    sleep("handler", 0)
    record("entry", "ran")


@consume("routed", group="routed", route_to=name_of)
def routed(entry):
    record("entry", "ran")


@consume("atomic", group="atomic", transactional=True)
def atomic(entry):
    record("entry", "ran")


@receiver(task_enqueued)
def announce_slowly(task_result, **named):
    """A transactional link of a chain sends this signal after the statement that records its outcome."""
    if task_result.task.name == "successor" and connection.in_atomic_block:
        outlast_a_lease("receiver in our transaction")
    if task_result.task.name == "blocks_the_process":
        hold_the_gil_once()


@receiver(signals.range_handled)
def store_slowly(group, **named):
    if group == "keyed" and Path("slow receiver").exists():
        Path("slow receiver").unlink()
        with transaction.atomic():
            record("receiver in its own transaction", "began")
            outlast_a_lease("receiver in its own transaction")
