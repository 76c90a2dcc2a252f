"""A run whose overdue lease was renewed ends like any other, although it stays marked as `superseded`."""

from __future__ import annotations

import asyncio

import pytest

from django_pgbus import circuit_breaker, task, workflows
from django_pgbus.exceptions import Snooze
from django_pgbus.runtime.execution import scope
from django_pgbus.runtime.execution.executor import Requeued, Superseded
from django_pgbus.runtime.execution.timeouts import Aborted
from django_pgbus.storage.jobs.outcomes import Cancelled, Rescheduled, Success
from django_pgbus.storage.queues import leases
from django_pgbus.storage.queues.message import current_job
from django_pgbus.streams import logs
from django_pgbus.workflows.run import WorkflowRun
from tests.support.queueing import COMMITTED, claim_one, holding
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import until
from tests.workflows.scripted import ascripted, outcome_of, running, scripted

pytestmark = COMMITTED


def outlast_outage(job=None):
    job = job or current_job.get()
    leases.LeaseDoubt.of(job).was_overdue = True
    job.superseded = True
    return job


def outcome_type(function, declared=scripted):
    declared.enqueue()
    with running(function):
        return type(outcome_of(claim_one()))


@pytest.mark.parametrize(("flag", "expected"), [("discard", Cancelled), ("hand_back", Requeued)])
def test_a_workflow_stops_for_its_real_reason(flag, expected):
    def workflow():
        setattr(outlast_outage(), flag, True)
        workflows.step("next", int)

    assert outcome_type(workflow) is expected


def test_a_cancelled_workflow_may_store_its_steps():
    scripted.enqueue()
    job = outlast_outage(claim_one())
    job.discard = True
    assert WorkflowRun(job).is_cancelled


def test_a_workflow_restarts():
    def workflow():
        outlast_outage()
        workflows.restart()

    assert outcome_type(workflow) is Success


def test_an_abort_is_a_timeout():
    def work():
        outlast_outage()
        raise Aborted

    assert outcome_type(work) is Rescheduled


@pytest.mark.parametrize(
    ("error", "expected"), [(Snooze(1), Rescheduled), (ValueError, Rescheduled), (asyncio.CancelledError, Superseded)]
)
def test_a_coroutine_is_superseded_only_by_its_cancellation(error, expected):
    async def work():
        outlast_outage()
        raise error

    assert outcome_type(work, ascripted) is expected


@task(max_attempts=1)
async def decline():
    outlast_outage()
    raise ValueError


def test_the_event_loop_stores_the_error_of_a_coroutine():
    job = decline.enqueue()
    with a_worker(beat=0.1):
        until(lambda: job.refresh() or job.is_finished)
    assert [error.exception_class for error in job.errors] == [ValueError]


@circuit_breaker(key="erp", on=ConnectionError, after=1)
@task(max_attempts=1)
def call_service():
    if current_job.get().delivery == 1:
        outlast_outage()
        raise ConnectionError


def test_a_breaker_excuses_the_failure():
    job = call_service.enqueue()
    with a_worker(beat=0.1):
        until(lambda: job.refresh() or job.is_finished)
    assert job.status == "SUCCESSFUL"


def test_a_later_loss_is_reported_once():
    scripted.enqueue()
    job = outlast_outage(claim_one())
    execute("DELETE FROM pgbus_messages")
    assert [leases.renew(holding(job), 30).superseded for _ in range(2)] == [[job], []]


tokens = []


def outlast_outage_in_stream(entry):
    held = scope.current().held
    held.doubt.was_overdue = True
    held.superseded = True
    tokens.append(held.token)


def test_a_stream_handler_goes_on_with_its_range(request):
    tokens.clear()
    logs.forget()
    request.addfinalizer(logs.forget)
    with empty_registries():
        a_stream(entries=50)
        a_group(outlast_outage_in_stream, timeout=60)
        with a_worker(beat=0.1, streams=("*",)):
            until(lambda: len(tokens) >= 50)
    assert len(set(tokens)) < len(tokens) == 50
