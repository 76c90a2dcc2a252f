"""A database error in a workflow's own statements is never the outcome of a step, so it cannot choose a branch."""

from __future__ import annotations

import contextlib
from unittest import mock

import pytest
from django.db import Error, IntegrityError, OperationalError, connection
from django.db.models import QuerySet

from django_pgbus import workflows
from django_pgbus.models import Message
from django_pgbus.workflows import compensations, mailbox, store
from tests.support.queueing import COMMITTED, claim_one
from tests.support.sessions import execute
from tests.workflows.scripted import ascripted, error_classes, outcome_of, run_to_end, running, scripted, stored

pytestmark = COMMITTED


def end_session():
    execute("SELECT pg_terminate_backend(pg_backend_pid())")


@contextlib.contextmanager
def outage(owner, function):
    """End the session in every call of the function, and let the database be back after the block."""

    def fail(*args, **kwargs):
        try:
            end_session()
        finally:
            connection.close()  # Unlike a worker, a test stores the outcome on the job's own connection.

    with (
        mock.patch.object(owner, function, fail),
        mock.patch("django_pgbus.workflows.outages.RECONNECT_DELAYS", (0.0,)),
    ):
        yield


def decline():
    raise ValueError


def catch_and_continue():
    with contextlib.suppress(ValueError):
        workflows.step("a", decline)
    workflows.step("b", int)


def register():
    workflows.on_cancel("undo", scripted)


CALLS = {
    "load": (store, "load", lambda: workflows.step("a", int)),
    "value": (store, "write", lambda: workflows.step("a", int)),
    "value of the last attempt": (store, "write", lambda: workflows.step("a", int, max_attempts=1)),
    "atomic value": (store, "write", lambda: workflows.step("a", int, atomic=True)),
    "count": (store, "forget", lambda: workflows.step("a", decline, max_attempts=2)),
    "caught error": (store, "write", catch_and_continue),
    "sleep": (store, "write", lambda: workflows.sleep("a", 60)),
    "receive": (mailbox, "take", lambda: workflows.receive("a", key="a")),
    "gather": (store, "load", lambda: workflows.gather("a", [])),
    "on_cancel": (store, "load", register),
    "on_cancel in a step": (compensations, "add", lambda: workflows.step("a", register)),
    "withdraw": (compensations, "withdraw", lambda: register() or workflows.withdraw_on_cancel("undo")),
    "each": (QuerySet, "count", lambda: workflows.each("a", Message.objects.order_by(), len)),
    "chunk": (Message, "__init__", lambda: workflows.each("a", Message.objects.order_by(), len)),
}


@pytest.mark.parametrize("then", ["step", "return"])
@pytest.mark.parametrize("case", CALLS)
def test_an_outage_fails_the_attempt_even_if_caught(case, then):
    owner, function, call = CALLS[case]
    job, refund = scripted.enqueue(), mock.Mock(return_value=None)

    def workflow():
        try:
            with outage(owner, function):
                call()
        except Error:
            if then == "step":
                workflows.step("refund", refund)

    with running(workflow):
        outcome = outcome_of(claim_one())

    assert (getattr(outcome, "reason", None), refund.call_count) == ("retry", 0)
    assert OperationalError.__name__ in outcome.error
    assert not any(step.failed for step in workflows.get_steps(job))


@pytest.mark.parametrize("kind", [mock.Mock, mock.AsyncMock])
def test_an_async_step_whose_value_was_not_stored_runs_again(kind):
    charge = kind(return_value="paid")

    async def workflow():
        try:
            with contextlib.nullcontext() if charge.called else outage(store, "write"):
                return await workflows.astep("charge", charge, max_attempts=1)
        except Error:
            return "declined"

    result = run_to_end(workflow, ascripted)

    assert (result.return_value, error_classes(result)) == ("paid", [OperationalError])


@pytest.mark.parametrize("atomic", [False, True])
def test_a_function_that_loses_its_session_gets_all_its_attempts_and_its_error(atomic):
    charge = mock.Mock(side_effect=end_session)

    def workflow():
        try:
            workflows.step("charge", charge, atomic=atomic, max_attempts=2)
        except OperationalError:
            workflows.step("refund", int)

    result = run_to_end(workflow)

    assert (charge.call_count, error_classes(result), list(stored(result))) == (2, [], ["charge", "refund"])


def test_a_deferred_constraint_is_the_error_of_its_atomic_step():
    def violate():
        execute("CREATE TEMPORARY TABLE deferred (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
        execute("INSERT INTO deferred VALUES (1), (1)")

    def workflow():
        with pytest.raises(IntegrityError):
            workflows.step("a", violate, atomic=True)

    assert run_to_end(workflow).status == "SUCCESSFUL"
