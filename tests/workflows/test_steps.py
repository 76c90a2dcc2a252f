"""Storing and replaying steps, their limits, and the errors for misuse."""

from __future__ import annotations

import asyncio
import contextlib
import uuid
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from unittest import mock

import pytest
from asgiref.sync import async_to_sync
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from django_pgbus import cancel, workflows
from django_pgbus.exceptions import WorkflowError
from django_pgbus.models import DeadLetter, Message
from django_pgbus.runtime.execution.executor import Requeued
from django_pgbus.storage.jobs.outcomes import Cancelled, Rescheduled, Success
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from django_pgbus.workflows import run as run_module
from tests.support.queueing import claim_one, requeue
from tests.support.sessions import execute
from tests.workflows.scripted import (
    ascripted,
    effects,
    error_classes,
    outcome_of,
    run_to_end,
    running,
    scripted,
    scripted_in_transaction,
    scripted_with_secret,
    stored,
    write_effect,
)

pytestmark = pytest.mark.django_db


def test_a_retry_skips_finished_steps_and_repeats_the_failed_one():
    first, second = mock.Mock(return_value=1), mock.Mock(side_effect=[ValueError, 2])

    result = run_to_end(lambda: workflows.step("first", first) + workflows.step("second", second))

    assert (result.return_value, result.attempts, first.call_count, second.call_count) == (3, 2, 1, 2)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (None, None),
        ((1, ("ü", 2)), [1, ["ü", 2]]),
        ({"at": datetime(2030, 1, 1, tzinfo=UTC)}, {"at": datetime(2030, 1, 1, tzinfo=UTC)}),
        (Decimal("1.10"), Decimal("1.10")),
    ],
)
def test_the_first_run_gets_the_same_value_as_a_replay(value, expected):
    seen, func = [], mock.Mock(return_value=value)

    def workflow():
        seen.append(workflows.step("value", func))
        workflows.sleep("nap", 60)

    run_to_end(workflow)

    assert (seen, func.call_count) == ([expected, expected], 1)


def test_a_redrive_keeps_the_steps_and_the_idempotency_key():
    keys, first = [], mock.Mock(return_value=1)

    def second():
        keys.append(workflows.idempotency_key())
        if len(keys) < 4:
            raise ValueError

    def workflow():
        workflows.step("first", first)
        workflows.step("second", second)

    result = run_to_end(workflow)
    lifecycle.redrive([int(result.id)])
    with running(workflow):
        (result,) = run_enqueued()

    assert (result.status, first.call_count, len(keys), len(set(keys))) == ("SUCCESSFUL", 1, 4, 1)


def test_idempotency_keys_differ_between_steps_jobs_and_installations():
    def workflow():
        return [workflows.step(name, workflows.idempotency_key) for name in "ab"]

    keys = [*run_to_end(workflow).return_value, *run_to_end(workflow).return_value]
    scripted.enqueue()
    here = claim_one()
    for delivery in (here, replace(here, enqueued_at=here.enqueued_at + timedelta(microseconds=1))):
        with running(lambda: workflows.step("a", lambda: keys.append(workflows.idempotency_key()) or 1 / 0)):
            outcome_of(delivery)

    assert len({uuid.UUID(key) for key in keys}) == 6


def test_replaying_a_thousand_steps_takes_one_query_and_a_new_step_another():
    job = scripted.enqueue()
    execute(
        "INSERT INTO pgbus_steps (job_id, name, kind, number, state, value, atomic, delivery, started_at, finished_at) "
        "SELECT %s::bigint, n::text, 'step', n, 'done', n::text, false, 1, now(), now() FROM generate_series(1, 1000) n",
        [int(job.id)],
    )
    delivery, counts = claim_one(), []

    def workflow():
        total = sum(workflows.step(str(n), mock.Mock) for n in range(1, 1001))
        counts.append(len(queries))
        return workflows.step("new", lambda: total)

    with running(workflow), CaptureQueriesContext(connection) as queries:
        outcome = outcome_of(delivery)

    assert (outcome.result, counts, len(queries)) == ("500500", [1], 2)


def test_a_job_without_steps_sends_no_query(django_assert_num_queries):
    scripted.enqueue()
    delivery = claim_one()
    with running(lambda: 1), django_assert_num_queries(0):
        assert isinstance(outcome_of(delivery), Success)


def test_get_steps_lists_finished_and_waiting_steps_in_order():
    def workflow():
        workflows.step("z", lambda: "hidden")
        workflows.receive("m", key="never", timeout=0, default=None)
        workflows.sleep("a", 3600)

    job = scripted.enqueue()
    with running(workflow):
        run_enqueued()
    steps = workflows.get_steps(job)

    assert [(s.name, s.kind, s.value, s.timed_out, s.finished_at is None) for s in steps] == [
        ("z", "step", "hidden", False, False),
        ("m", "receive", None, True, False),
        ("a", "sleep", None, False, True),
    ]
    assert steps[0].started_at <= steps[0].finished_at
    assert "hidden" not in repr(steps)
    assert async_to_sync(workflows.aget_steps)(job.id) == steps
    assert workflows.get_steps("unknown") == workflows.get_steps(10**15) == []


# --- atomic steps -----------------------------------------------------------------------------------


def test_a_failed_atomic_step_is_rolled_back_and_an_ordinary_one_is_not():
    def fails_once(name):
        outcomes = mock.Mock(side_effect=[ValueError, None])
        return lambda: (write_effect(name), outcomes())

    atomic, ordinary = fails_once("atomic"), fails_once("ordinary")

    run_to_end(lambda: (workflows.step("a", atomic, atomic=True), workflows.step("b", ordinary)))

    assert effects() == ["atomic", "ordinary", "ordinary"]


def test_an_atomic_step_that_marks_its_transaction_for_rollback_is_not_stored():
    result = run_to_end(lambda: workflows.step("a", lambda: transaction.set_rollback(True), atomic=True))

    assert (result.status, stored(result)) == ("FAILED", {})


# --- misuse and limits ------------------------------------------------------------------------------


def in_transaction():
    with transaction.atomic():
        workflows.step("a", write_effect)


def changes_kind():
    if current_job.get().delivery == 1:
        workflows.sleep("a", 60)
    workflows.step("a", write_effect)


def in_exception_group():
    raise ExceptionGroup("tasks", [WorkflowError()])


async def nothing():
    return None


@pytest.mark.parametrize(
    "workflow",
    [
        lambda: [workflows.step("a", int) for _ in range(2)],
        lambda: workflows.step("a", lambda: workflows.step("b", write_effect)),
        lambda: workflows.step("a", 5),
        lambda: workflows.step("a", nothing),
        lambda: workflows.step("a", lambda: nothing()),
        workflows.idempotency_key,
        in_transaction,
        changes_kind,
    ],
    ids=["twice", "nested", "no function", "async", "awaitable", "key outside", "transaction", "other kind"],
)
def test_misuse_dead_letters_the_job_at_once(workflow):
    result = run_to_end(workflow)

    assert (error_classes(result), DeadLetter.objects.get().reason, effects()) == ([WorkflowError], "gave_up", [])


def test_misuse_inside_an_exception_group_is_not_retried():
    assert error_classes(run_to_end(in_exception_group)) == [ExceptionGroup]


def test_a_transactional_task_cannot_have_steps():
    result = run_to_end(lambda: workflows.step("a", write_effect), scripted_in_transaction)

    assert error_classes(result) == [WorkflowError]


def test_the_sync_function_is_refused_in_async_code():
    func = mock.Mock()

    async def workflow():
        workflows.step("a", func)

    assert (error_classes(run_to_end(workflow, ascripted)), func.called) == ([WorkflowError], False)


def test_steps_are_refused_outside_a_job():
    with pytest.raises(WorkflowError):
        workflows.step("a", int)


@pytest.mark.parametrize(
    ("name", "error"),
    [(1, TypeError), ("", ValueError), ("x" * 256, ValueError), ("\0", ValueError), ("\ud800", ValueError)],
    ids=["number", "empty", "long", "NUL", "surrogate"],
)
def test_an_invalid_name_is_refused_before_any_query(name, error, django_assert_num_queries):
    def workflow():
        with django_assert_num_queries(0), pytest.raises(error):
            workflows.step(name, write_effect)
        return workflows.step("ü" * 255, lambda: 1)

    assert run_to_end(workflow).return_value == 1


def test_the_number_of_steps_is_limited_over_all_runs(settings):
    settings.PGBUS = {"MAX_WORKFLOW_STEPS": 2}

    result = run_to_end(lambda: (workflows.step("a", int), workflows.sleep("b", 1), workflows.step("c", write_effect)))

    assert (error_classes(result), list(stored(result)), effects()) == ([WorkflowError], ["a", "b"], [])


def test_the_total_size_of_values_is_limited(settings):
    settings.PGBUS = {"MAX_PAYLOAD_BYTES": 100}

    def workflow():
        for n in range(3):
            workflows.step(str(n), lambda: "x" * 98)

    with mock.patch.object(run_module, "TOTAL_PAYLOADS", 2):
        result = run_to_end(workflow)

    assert (error_classes(result), list(stored(result))) == ([WorkflowError], ["0", "1"])


@pytest.mark.parametrize(
    "value", [object(), "\0", float("nan"), "x" * (1 << 20)], ids=["object", "NUL", "NaN", "large"]
)
@pytest.mark.parametrize("atomic", [False, True])
def test_a_value_that_cannot_be_stored_ends_the_job_even_if_caught(value, atomic):
    def workflow():
        with contextlib.suppress(Exception):
            workflows.step("a", lambda: (write_effect(), value), atomic=atomic)
        workflows.sleep("nap", 60)

    result = run_to_end(workflow)

    assert (error_classes(result), stored(result)) == ([WorkflowError], {})
    assert effects() == ([] if atomic else ["effect"])


def test_errors_and_reprs_do_not_show_secrets():
    shown = []

    def workflow(token):
        workflows.step(f"use {token}", lambda: token)
        shown.append(
            repr([current_job.get(), *current_job.get().step_state.steps.values()]).replace(f"use {token}", "")
        )
        workflows.step(f"use {token}", lambda: token)

    result = run_to_end(workflow, scripted_with_secret, "hunter2hunter2")

    assert error_classes(result) == [WorkflowError]
    assert "hunter2" not in result.errors[0].traceback + shown[0]


# --- ending a run between steps ---------------------------------------------------------------------


def swallows():
    with contextlib.suppress(BaseException):
        workflows.sleep("nap", 60)


def replaces():
    try:
        workflows.sleep("nap", 60)
    except BaseException as error:
        raise ValueError from error


def carries_on():
    swallows()
    workflows.step("later", write_effect)


def catches_exceptions():
    try:
        workflows.sleep("nap", 60)
    except Exception:
        write_effect()


@pytest.mark.parametrize("workflow", [swallows, replaces, carries_on, catches_exceptions])
def test_a_suspension_decides_the_outcome_whatever_the_job_does_with_it(workflow):
    scripted.enqueue()
    with running(workflow):
        outcome = outcome_of(claim_one())

    assert isinstance(outcome, Rescheduled)
    assert (outcome.reason, outcome.error, outcome.wait.step, effects()) == ("snoozed", None, "nap", [])


def test_a_cancelled_job_stores_its_running_step_and_starts_no_other():
    job = scripted.enqueue()

    def workflow():
        workflows.step("a", lambda: cancel(job))
        with contextlib.suppress(Exception):
            workflows.step("b", write_effect)

    with running(workflow):
        outcome = outcome_of(claim_one())

    assert isinstance(outcome, Cancelled)
    assert (outcome.delivery.discard, stored(job), effects()) == (True, {"a": True}, [])


def test_a_stopping_worker_stores_one_step_per_run_and_counts_no_attempt():
    job, progress = scripted.enqueue(), []
    with running(lambda: [workflows.step(name, write_effect) for name in "abc"]):
        for _ in range(3):
            delivery = claim_one()
            delivery.draining = True
            progress.append((type(outcome_of(delivery)), len(stored(job))))
            requeue(delivery)

    assert progress == [(Requeued, 1), (Requeued, 2), (Success, 3)]
    assert (Message.objects.get().attempts, len(effects())) == (0, 3)


# --- async steps ------------------------------------------------------------------------------------


def test_astep_takes_async_functions_lambdas_and_sync_functions():
    calls = []

    async def fetch():
        calls.append(workflows.idempotency_key())
        await asyncio.sleep(0)
        return (len(calls),)

    async def workflow():
        values = [
            await workflows.astep("async", fetch),
            await workflows.astep("lambda", lambda: fetch()),
            await workflows.astep("sync", write_effect),
            await workflows.astep("atomic", write_effect, atomic=True),
        ]
        await workflows.asleep("nap", 60)
        return values

    result = run_to_end(workflow, ascripted)

    assert (result.return_value, len(set(calls)), len(effects())) == ([[1], [2], "effect", "effect"], 2, 2)


@pytest.mark.parametrize("func", [nothing, lambda: nothing()], ids=["async", "awaitable"])
def test_an_atomic_step_cannot_be_async(func):
    result = run_to_end(lambda: workflows.astep("a", func, atomic=True), ascripted)

    assert (error_classes(result), stored(result)) == ([WorkflowError], {})


async def in_task_group(*calls):
    async with asyncio.TaskGroup() as group:
        for call in calls:
            group.create_task(call)


@pytest.mark.parametrize("together", [asyncio.gather, in_task_group])
def test_a_suspension_waits_for_concurrent_steps(together):
    calls = []

    async def slow():
        calls.append("started")
        while "nap" not in current_job.get().step_state.known_steps:  # noqa: ASYNC110
            await asyncio.sleep(0.001)
        await asyncio.sleep(0.02)

    async def workflow():
        await together(workflows.astep("slow", slow), workflows.asleep("nap", 60))

    result = run_to_end(workflow, ascripted)

    assert (result.status, result.attempts, calls) == ("SUCCESSFUL", 1, ["started"])
