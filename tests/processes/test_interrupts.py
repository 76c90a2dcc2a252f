"""Interrupts reach a job in a child of the process pool, although a log handler or the job itself catches them."""

from __future__ import annotations

import pytest

from django_pgbus import concurrency
from tests.processes.support import interrupted_tasks
from tests.processes.support.harness import dead, is_drained, runs, until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


def test_a_timeout_ends_a_job_that_hangs_in_a_log_call(runworker):
    job = interrupted_tasks.logs_to_a_hanging_stream.enqueue()
    runworker("--threads=1", "--pool=process", hard_margin=600)
    until(is_drained)
    assert dead(job.id)["errors"][0]["exception"] == "django_pgbus.exceptions.TaskTimeout"


def test_a_released_job_that_catches_errors_ends_and_the_next_one_goes_on(runworker):
    interrupted_tasks.catches_errors.enqueue("first")
    interrupted_tasks.catches_errors.enqueue("second")
    worker = runworker("--threads=2", "--pool=process", hard_margin=2.0, pgbus={"BEAT_INTERVAL": 0.2})
    processes = worker.ready()
    until(lambda: runs("first", "began"))
    assert concurrency.release("erp", even_running=True) == 1
    until(lambda: runs("first", "ended") and runs("second", "began"))
    assert runs("second", "ended") == 0
    assert worker.children() == processes
