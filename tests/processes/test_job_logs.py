"""The logs of jobs in real worker processes."""

import pytest

from django_pgbus import publish
from django_pgbus.models import DeadLetter
from tests.processes.support.harness import is_dead, until
from tests.processes.support.talking import tasks
from tests.settings import WORKER_APPS
from tests.support.job_logs import messages

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


@pytest.mark.parametrize("pool", ["thread", "process"])
def test_the_logs_of_handlers_and_workflows_are_masked(runworker, pool):
    apps = [*WORKER_APPS, "tests.processes.support.talking"]
    runworker(f"--pool={pool}", "--threads=2", settings={"INSTALLED_APPS": apps}).ready()
    workflow = tasks.workflow.enqueue()
    until(lambda: publish("talk", {"token": "hunter2-hunter2"}))
    assert messages(until(DeadLetter.objects.filter(topic="talk").first)) == [["********", "thread", "pool"]]
    until(lambda: is_dead(workflow.id))
    assert messages(workflow) == [["with ********"]] * 2
