"""Tasks that end in a transaction, or open one through pgbus."""

from __future__ import annotations

import ctypes
import time
from pathlib import Path

from django.db import connection

from django_pgbus import enqueue_many, ensures_uniqueness, limits_concurrency, task, workflows
from tests.processes.support.tasks import record

LEASE = 2
FROZEN = "frozen backend"  # a file with the pid of the server process whose client has frozen


def outlast_a_lease(name):
    time.sleep(1.5 * LEASE)
    record(name, "ran")


@ensures_uniqueness(key="unique")
@task
def unique():
    pass


@task(transactional=True)
def plain():
    record("job", "ran")


@limits_concurrency(to=1, key="limited")
@task(transactional=True)
def limited():
    record("job", "ran")


@task
def steps():
    workflows.step("write", lambda: record("step", "ran"), atomic=True)


@task
def enqueues():
    enqueue_many(unique, [((), {}), ((), {})])


@task
def receives():
    workflows.receive("message", key="never")


@task(transactional=True)
def long():
    """Return the limit that applies to the task's own code, after a transaction that pgbus has nested in it."""
    enqueue_many(unique, [((), {}), ((), {})])
    outlast_a_lease("long")
    with connection.cursor() as cursor:
        cursor.execute("SHOW idle_in_transaction_session_timeout")
        return cursor.fetchone()[0]


@task
def successor(previous):
    pass


@task
def blocks_the_process(previous=None):
    pass


@task(max_attempts=1)
def enqueues_a_chain():
    workflows.chain(blocks_the_process, successor).enqueue()


def hold_the_gil_once():
    """Stand for another job's C call, which begins while this thread is in a transaction."""
    if not Path("held").exists():
        Path("held").touch()
        ctypes.PyDLL(None).sleep(3 * LEASE)
