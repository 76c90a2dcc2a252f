"""Workflows that sleep or receive, and helpers that run them one stage at a time, without a worker."""

from __future__ import annotations

import time
from contextlib import contextmanager
from unittest import mock

from django_pgbus import task, workflows
from django_pgbus.storage.formats import payload
from django_pgbus.storage.jobs import end, recover
from django_pgbus.storage.jobs.outcomes import AwaitedStep, Rescheduled
from django_pgbus.testing.inline import _InlineExecutor
from django_pgbus.workflows import store, waking
from django_pgbus.workflows.models import WorkflowMessage, WorkflowWait
from tests.support.constrained import claim_and_pick_up
from tests.support.queueing import make_due, state
from tests.support.sessions import execute


@task
def receives(key="k", **options):
    return workflows.receive("it", key=key, **options)


def start():
    """Claim the next ready job, and return its delivery."""
    (delivery,) = claim_and_pick_up(limit=1).taken
    return delivery


def execute_only(delivery):
    """Run a claimed job's function, and return the outcome without storing it."""
    return _InlineExecutor().prepare(delivery).sync()


def run_next():
    """Run the next ready job and store its outcome. Return the exception that failed it, or None."""
    return _InlineExecutor().run_and_settle(start())


def suspend(*deliveries, key="k", also=()):
    """Put claimed jobs to sleep as if they had called receive(), and return the result of reschedule()."""
    wait = AwaitedStep(step="it", key=key, also=tuple(also))
    return reschedule(
        *(
            Rescheduled(delivery=one, delay=3600, cause="snooze", error=None, ran_for=0, ended=0, wait=wait)
            for one in deliveries
        )
    )


def reschedule(*outcomes):
    return end.snooze(outcomes, time.monotonic())


def sleeper(workflow=receives, *args, **kwargs):
    """Enqueue a workflow, run it until it sleeps, and return its id."""
    id = int(workflow.enqueue(*args, **kwargs).id)
    assert run_next() is None
    assert WorkflowWait.objects.filter(job_id=id).exists()
    return id


def let_time_pass(id):
    """End a delayed job's sleep or timeout, and move the job to its queue."""
    execute("UPDATE pgbus_steps SET due_at = statement_timestamp() WHERE job_id = %s AND state = 'waiting'", [id])
    make_due(id)
    recover.move_due(["default"])


def result(id):
    assert state(id) == "succeeded"
    return receives.get_backend().get_result(str(id)).return_value


def step_states(id):
    return {step.name: step.state for step in store.load(id)}


def unread():
    return [
        payload.decode_result(text) for text in WorkflowMessage.objects.order_by("id").values_list("value", flat=True)
    ]


@contextmanager
def dying_after_commit():
    """Skip the look after each commit in this block, as if the process had died right after committing."""
    with mock.patch.object(waking, "_wake", return_value=0):
        yield
