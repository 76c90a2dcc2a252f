"""A workflow continues after its last finished step when its worker is killed or stopped."""

from __future__ import annotations

import os
import signal

import pytest

from django_pgbus import workflows
from django_pgbus.testing import run_workflow
from tests.processes.support.harness import execute, finished, row, runs, until
from tests.processes.support.workflow_tasks import backfill, three_steps
from tests.support.factories import QueueStateFactory

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


def counts(name):
    return [runs(name, step) for step in ("one", "two", "three")]


def is_inside_atomic_step():
    return execute(
        "SELECT 1 FROM pg_locks WHERE relation = 'process_test_runs'::regclass AND mode = 'RowExclusiveLock' "
        "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
    )


def test_finished_steps_survive_a_kill_and_a_sigterm_requeues_before_the_next_step(runworker, holding):
    worker = runworker("--threads=2", logs_drain=True)
    (child,) = worker.ready()

    with holding("between after two", "inside in three"):
        between, inside = three_steps.enqueue("between"), three_steps.enqueue("inside")
        until(lambda: len(workflows.get_steps(between)) == len(workflows.get_steps(inside)) == 2)
        until(is_inside_atomic_step)
        os.kill(child, signal.SIGKILL)
    finished(between)
    finished(inside)
    assert counts("between") == counts("inside") == [1, 1, 1]

    with holding("stopped in two"):
        stopped = three_steps.enqueue("stopped")
        until(lambda: runs("stopped", "two"))
        worker.drain()
    assert worker.wait() == 0

    left = row(stopped.id)
    assert (left["attempts"], left["leased_until"], left["errors"], left["suspect"]) == (0, None, None, False)
    assert [step.name for step in workflows.get_steps(stopped)] == ["one", "two"]
    assert counts("stopped") == [1, 1, 0]


def test_a_loop_changes_each_row_once_through_a_kill_and_a_stop(runworker, holding):
    names = [QueueStateFactory(queue=f"row{n}").queue for n in range(7)]
    worker = runworker("--threads=1", logs_drain=True)
    (child,) = worker.ready()

    with holding("backfill in row5"):
        with holding("backfill in row3"):
            job = backfill.enqueue()
            until(lambda: runs("backfill", "row1") and is_inside_atomic_step())
            os.kill(child, signal.SIGKILL)
        until(lambda: runs("backfill", "row3") and is_inside_atomic_step())
        worker.drain()
    assert (worker.wait(), runs("backfill", "row6")) == (0, 0)

    assert run_workflow(job).return_value == 7
    assert [runs("backfill", name) for name in names] == [1] * 7
