"""Steps are deleted with their job, and only then."""

from __future__ import annotations

from datetime import timedelta
from unittest import mock

import pytest
from django.utils import timezone

from django_pgbus import GiveUp, workflows
from django_pgbus.models import Archived, StoredStep, WorkflowWait
from django_pgbus.worker.loops.sweeps import SWEEPS
from django_pgbus.workflows import sweeps
from tests.support.factories import BlockedExecutionFactory, WorkflowWaitFactory
from tests.support.sessions import execute
from tests.workflows.scripted import run_to_end, scripted, stored

pytestmark = pytest.mark.django_db
SWEEP = {sweep.name: sweep.function for sweep in SWEEPS}


def three_steps():
    for name in "abc":
        workflows.step(name, int)


def gives_up():
    three_steps()
    raise GiveUp


def add_step(job):
    execute(
        "INSERT INTO pgbus_steps (job_id, name, kind, number, state, atomic, delivery, started_at) "
        "VALUES (%s, 'a', 'step', 1, 'done', false, 1, now())",
        [job],
    )


@pytest.mark.parametrize(
    ("sweep", "workflow", "table", "column"),
    [
        ("purge archive", three_steps, "archive", "finished_at"),
        ("purge dead letters", gives_up, "dead_letters", "died_at"),
    ],
)
def test_retention_deletes_the_steps_and_the_wait_of_a_job(sweep, workflow, table, column):
    old, recent = run_to_end(workflow), run_to_end(workflow)
    WorkflowWaitFactory(job_id=old.id, step="a", key="k", delivery=1)
    execute(f"UPDATE pgbus_{table} SET {column} = now() - interval '1 year' WHERE id = %s", [int(old.id)])

    with mock.patch.object(sweeps, "STEPS_PER_STATEMENT", 2):
        assert SWEEP[sweep]() == 1

    assert (stored(old), list(stored(recent)), WorkflowWait.objects.count()) == ({}, ["a", "b", "c"], 0)


def test_the_orphan_sweep_pages_through_the_jobs_and_keeps_those_in_any_table():
    deleted = run_to_end(three_steps)
    kept = [int(run_to_end(workflow).id) for workflow in (three_steps, gives_up)]
    waiting = [scripted.enqueue(), scripted.using(run_after=timezone.now() + timedelta(days=1)).enqueue()]
    parked = BlockedExecutionFactory(
        queue="default", task="t", payload="{}", waits_for="key", key="k", semaphore=None, constraints=None
    )
    for id in (*(int(job.id) for job in waiting), parked.id):
        add_step(id)
        kept.append(id)
    add_step(10**15)
    Archived.objects.filter(id=deleted.id).delete()
    sweep = sweeps.OrphanedSteps()

    with mock.patch.object(sweeps, "JOBS_PER_PAGE", 3):
        assert [sweep.purge() for _ in range(4)] == [3, 0, 1, 0]

    assert set(StoredStep.objects.values_list("job_id", flat=True)) == set(kept)
