"""Sending Celery tasks through the `pgbus://` transport."""

from __future__ import annotations

import pytest

from django_pgbus.testing import run_enqueued
from tests.celery import tasks
from tests.processes.harness import until

pytestmark = pytest.mark.django_db


def test_a_task_is_sent_and_run():
    result = tasks.add.delay(1, 2)
    assert result.state == "PENDING"
    [job] = run_enqueued()
    assert (job.task.module_path, job.args, job.status) == ("tests.celery.tasks.add", [1, 2], "SUCCESSFUL")
    assert result.get() == 3


@pytest.mark.processes
def test_a_worker_runs_a_task(celery_worker):
    celery_worker()
    result = tasks.echo.delay(1, to="ada")
    until(result.ready)
    assert result.get() == [[1], {"to": "ada"}]
