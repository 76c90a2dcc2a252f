"""Storing and replaying steps."""

from __future__ import annotations

import pytest

from django_pgbus import task, workflows
from django_pgbus.checkpoints.store import WAITING
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows.run import current_run

pytestmark = pytest.mark.django_db
calls = []


@task
def waits():
    workflows.step("a", lambda: calls.append(1), atomic=True)
    run = current_run("sleep")
    if run.begin("nap", "sleep") is None:
        run.suspend(run.write("nap", state=WAITING, due=5).remaining, step="nap")
    run.write("nap")
    return workflows.step("b", lambda: (1, 2))


def test_replay():
    calls.clear()
    waits.enqueue()
    [result] = run_enqueued(include_delayed=True)
    assert (result.return_value, calls) == ([1, 2], [1])
