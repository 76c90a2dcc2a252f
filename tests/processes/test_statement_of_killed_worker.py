"""A job's statement ends with the worker process."""

from __future__ import annotations

import os
import signal

import pytest
from django.db import connection

from django_pgbus import task
from tests.processes.support.harness import execute, until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

STATEMENT = "SELECT pg_sleep(120) AS of_a_killed_worker"


@task(max_attempts=1)
def waits_for_the_server():
    with connection.cursor() as cursor:
        cursor.execute(STATEMENT)


def backends():
    return {
        pid for (pid,) in execute("SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query = %s", STATEMENT)
    }


@pytest.mark.needs_session("the worker sets nothing on the sessions of a pooler")
def test_the_server_ends_the_statement_of_a_killed_process(runworker):
    worker = runworker("--threads=1", "--grace=0")
    (child,) = worker.ready()
    waits_for_the_server.enqueue()
    until(backends)
    first = backends()
    os.kill(child, signal.SIGKILL)
    until(lambda: not first & backends())
