"""A step's error is stored once the workflow continues after it, so that every replay takes the same branch."""

from __future__ import annotations

import asyncio
import contextlib
from decimal import Decimal
from unittest import mock

import pytest
from django.core.exceptions import ValidationError

from django_pgbus import workflows
from django_pgbus.exceptions import WorkflowError
from django_pgbus.models import DeadLetter
from tests.workflows.scripted import ascripted, effects, run_to_end, write_effect

pytestmark = pytest.mark.django_db


class Declined(Exception):
    def __init__(self, *, amount, response=None):
        super().__init__(f"Declined {amount}")
        self.amount, self.response = amount, response


def replayed(error):
    """Return the exception that a replay gets from a step that raised `error`."""
    seen, func = [], mock.Mock(side_effect=error)

    def workflow():
        try:
            workflows.step("a", func)
        except Exception as caught:
            seen.append(caught)
        workflows.sleep("nap", 60)

    assert (run_to_end(workflow).status, func.call_count, len(seen)) == ("SUCCESSFUL", 1, 2)
    return seen[1]


@pytest.mark.parametrize("atomic", [False, True])
def test_a_retry_loop_calls_each_step_once(atomic):
    charge = mock.Mock(side_effect=[Declined(amount=1), Declined(amount=2), "paid"])

    def workflow():
        for n in range(3):
            try:
                return n, workflows.step(f"charge-{n}", charge, atomic=atomic)
            except Declined:
                workflows.sleep(f"wait-{n}", 60)

    result = run_to_end(workflow)

    assert (result.return_value, result.attempts) == ([2, "paid"], 1)
    assert [step.name for step in workflows.get_steps(result) if step.failed] == ["charge-0", "charge-1"]


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("in_new_task", [False, True])
def test_an_async_workflow_stays_in_its_except_branch(is_async, in_new_task):
    charge = (mock.AsyncMock if is_async else mock.Mock)(side_effect=[Declined(amount=1), "paid"])

    async def workflow():
        try:
            return await workflows.astep("charge", charge)
        except Declined:
            wait = workflows.asleep("nap", 60)
            await (asyncio.create_task(wait) if in_new_task else wait)
            return "released"

    assert (run_to_end(workflow, ascripted).return_value, charge.call_count) == ("released", 1)


def test_a_concurrent_step_does_not_make_an_error_final():
    charge = mock.Mock(side_effect=[Declined(amount=1), "paid"])

    async def workflow():
        charging = asyncio.create_task(workflows.astep("charge", charge))

        async def sibling():
            await asyncio.wait([charging])
            await workflows.astep("other", write_effect)

        await asyncio.create_task(sibling())
        return await charging

    assert (run_to_end(workflow, ascripted).return_value, effects()) == ("paid", ["effect"])


def test_an_error_without_a_later_step_is_retried_although_an_earlier_one_is_final():
    first, second = mock.Mock(side_effect=KeyError), mock.Mock(side_effect=[ValueError, 2])

    def workflow():
        with contextlib.suppress(KeyError):
            workflows.step("first", first)
        return workflows.step("second", second)

    assert (run_to_end(workflow).return_value, first.call_count) == (2, 1)


def test_a_replay_gets_the_attributes_that_can_be_stored():
    error = replayed(Declined(amount=Decimal("1.10"), response=object()))

    assert (type(error), str(error), error.amount) == (Declined, "Declined 1.10", Decimal("1.10"))
    with pytest.raises(WorkflowError, match="Declined.response"):
        error.response.status_code  # noqa: B018


@pytest.mark.parametrize(
    "error",
    [
        FileNotFoundError(2, "No such file", "a.txt"),
        OSError(ValueError("inner")),
        DeadLetter.DoesNotExist("none"),
        ValidationError("Bad %(n)s", code="bad", params={"n": 1}),
        ValidationError({"name": ["a", "b"]}),
        ExceptionGroup("both", [KeyError("a"), ValueError("b")]),
    ],
    ids=lambda error: type(error).__name__,
)
def test_a_replay_gets_the_same_class_and_message(error):
    again = replayed(error)

    assert (type(again), str(again)) == (type(error), str(error))


@pytest.mark.parametrize("args", [["\0"], ["x" * 600_000] * 2], ids=["NUL", "large"])
def test_an_error_whose_arguments_cannot_be_stored_keeps_its_class(args):
    assert type(replayed(KeyError(*args))) is KeyError


def test_a_class_that_cannot_be_imported_is_replaced_by_its_base():
    class Local(KeyError):
        pass

    error = replayed(Local("a"))

    assert (type(error), error.args) == (KeyError, ("a",))
    assert Local.__qualname__ in error.__notes__[-1]
