"""If all work fails in one process of several, the others get it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from django_pgbus import task
from tests.processes.support.harness import archived, finished, until, value

pytestmark = [
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
    pytest.mark.needs_session("the processes take turns through notifications"),
]


@task(max_attempts=3, backoff=0.5)
def writes():
    if Path(f"broken {os.getpid()}").exists():
        raise OSError("No space left on device")
    return os.getpid()


def test_the_jobs_of_a_broken_process_reach_the_healthy_one(runworker, tmp_path):
    pids = runworker("--processes=2").ready(2)
    until(lambda: value("SELECT count(*) FROM pgbus_workers WHERE listening") == 2)
    *_, broken = (int(archived(finished(writes.enqueue()).id)["result"]) for _ in range(5))
    (tmp_path / f"broken {broken}").touch()

    ran_in = {int(archived(finished(writes.enqueue()).id)["result"]) for _ in range(10)}
    assert ran_in == set(pids) - {broken}
