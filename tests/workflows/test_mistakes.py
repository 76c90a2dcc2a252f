"""What users write by habit either works, or fails with an error that names the remedy."""

from __future__ import annotations

import logging

import pytest

from django_pgbus import cancel, wait_for_result, workflows
from django_pgbus.exceptions import WorkflowError
from django_pgbus.models import Archived, DeadLetter
from django_pgbus.testing import run_enqueued, run_workflow
from tests.admin.workflow_jobs import label
from tests.workflows.scripted import error_classes, running, scripted

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize("atomic", [False, True])
def test_a_step_stores_the_ids_of_the_jobs_that_it_returns(atomic):
    def script():
        one = workflows.step("one", lambda: label.enqueue(1), atomic=atomic)
        many = workflows.step("many", lambda: [label.enqueue(2), workflows.chain(label).enqueue(3)], atomic=atomic)
        workflows.sleep("replay", 60)
        return [one, *many]

    with running(script):
        result = run_workflow(scripted.enqueue())
    others = Archived.objects.exclude(id=result.id).order_by("id")
    assert result.return_value == [str(job.id) for job in others]


@pytest.mark.parametrize("enqueue", [label.enqueue, lambda value: workflows.chain(label).enqueue(value)])
def test_a_result_deeper_in_a_value_is_refused_with_advice(enqueue):
    with (
        running(lambda: workflows.step("one", lambda: {"job": enqueue(1)})),
        pytest.raises(WorkflowError, match=r"\.id"),
    ):
        run_workflow(scripted.enqueue())


@pytest.mark.parametrize(
    "links", [[[label, label]], [[label] * 4], [label, [label, label]], [[(label, [1]), (label, [2])]]]
)
def test_a_list_of_tasks_is_not_a_link(links):
    with pytest.raises(TypeError, match=r"chain\(\*"):
        workflows.chain(*links)


@pytest.mark.parametrize("as_call", [lambda chain: chain, lambda chain: (chain, [1])])
def test_a_chain_in_gather_is_not_retried(as_call):
    with running(lambda: workflows.gather("all", [as_call(workflows.chain(label))])):
        result = run_workflow(scripted.enqueue(), raise_failures=False)
    assert error_classes(result) == [WorkflowError]
    assert DeadLetter.objects.count() == 1


@pytest.mark.parametrize(("call", "method"), [(cancel, "cancel"), (lambda chain: wait_for_result(chain, 0), "wait")])
def test_functions_for_one_job_name_the_methods_of_a_chain(call, method):
    with pytest.raises(TypeError, match=rf"{method}\(\)"):
        call(workflows.chain(label).enqueue(1))


def test_an_uncaught_timeout_says_what_a_redrive_does():
    with running(lambda: workflows.receive("paid", key="k", timeout=0)):
        with pytest.raises(workflows.ReceiveTimeout, match="a retry raises"):
            run_workflow(scripted.enqueue())


def test_run_workflow_refuses_to_time_out_an_unknown_step():
    with (
        running(lambda: workflows.receive("paid", key="k", timeout=60)),
        pytest.raises(ValueError, match=r"'piad'.*'paid'"),
    ):
        run_workflow(scripted.enqueue(), time_out="piad")


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (lambda: workflows.receive("paid", key="k"), "a message"),
        (lambda: workflows.gather("all", [(label.using(queue_name="other"), [1])]), "its child jobs"),
    ],
)
def test_the_log_says_what_a_workflow_waits_for(caplog, script, expected):
    with running(script), caplog.at_level(logging.INFO, "django_pgbus"):
        scripted.enqueue()
        run_enqueued("default")
    assert any(expected in message for message in caplog.messages)
    assert not any("snoozed" in message for message in caplog.messages)
