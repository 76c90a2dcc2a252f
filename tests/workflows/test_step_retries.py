"""step(..., max_attempts=)"""

from __future__ import annotations

from unittest import mock

import pytest

from django_pgbus import GiveUp, task, workflows
from django_pgbus.models import DeadLetter, Delayed
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued, run_workflow
from tests.workflows import scripted as script
from tests.workflows.scripted import ascripted, effects, error_classes, running, scripted, stored, write_effect

pytestmark = pytest.mark.django_db
backoffs = []


@task(max_attempts=1, backoff=lambda error, result: backoffs.append((type(error), result.attempts)) or 3600)
def patient():
    return script.script()


@pytest.mark.parametrize("name", ["charge", "x" * 255], ids=["short", "long"])
@pytest.mark.parametrize("atomic", [False, True])
def test_a_step_waits_for_the_backoff_and_uses_no_attempt_of_the_job(name, atomic):
    backoffs.clear()
    charge = mock.Mock(side_effect=[KeyError, ValueError, "paid"])

    with running(lambda: workflows.step(name, charge, max_attempts=3, atomic=atomic)):
        job = patient.enqueue()
        run_enqueued()
        lifecycle.run_now([int(job.id)])
        run_enqueued()
        assert (charge.call_count, Delayed.objects.get().attempts, name in stored(job)) == (1, 0, False)
        run_workflow(job)

    assert (job.return_value, job.errors, stored(job)) == ("paid", [], {name: "paid"})
    assert backoffs == [(KeyError, 1), (ValueError, 2)]


@pytest.mark.parametrize("kind", [mock.Mock, mock.AsyncMock])
def test_only_the_last_error_reaches_the_handler(kind):
    charge, caught = kind(side_effect=[KeyError(1), KeyError(2), "paid"]), set()

    async def workflow():
        try:
            await workflows.astep("charge", charge, max_attempts=2)
        except KeyError as error:
            caught.add(error.args)
            await workflows.astep("refund", write_effect)
            await workflows.asleep("nap", 60)

    with running(workflow):
        job = run_workflow(ascripted.enqueue())

    assert (caught, charge.call_count, effects()) == ({(2,)}, 2, ["effect"])
    assert list(stored(job)) == ["charge", "refund", "nap"]


@pytest.mark.parametrize(("workflow", "step"), [(scripted, workflows.step), (ascripted, workflows.astep)])
def test_an_uncaught_last_error_ends_the_job_and_a_redrive_counts_again(workflow, step):
    charge = mock.Mock(side_effect=[KeyError] * 5 + ["paid"])

    with running(lambda: step("charge", charge, max_attempts=3)):
        job = run_workflow(workflow.enqueue(), raise_failures=False)
        assert (error_classes(job), charge.call_count, DeadLetter.objects.count()) == ([KeyError], 3, 1)
        lifecycle.redrive([int(job.id)])

        assert run_workflow(job).return_value == "paid"


def test_an_error_that_the_task_does_not_retry_is_raised_at_once():
    charge = mock.Mock(side_effect=GiveUp)

    with running(lambda: workflows.step("charge", charge, max_attempts=3)), pytest.raises(GiveUp):
        run_workflow(scripted.enqueue())

    assert charge.call_count == 1


@pytest.mark.parametrize(("value", "error"), [(0, ValueError), ("3", TypeError), (True, TypeError)])
def test_an_invalid_limit_is_refused(value, error):
    with pytest.raises(error):
        workflows.step("charge", int, max_attempts=value)
