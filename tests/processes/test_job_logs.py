"""The logs of jobs in real worker processes."""

import os
import signal

import pytest

from django_pgbus import publish
from django_pgbus.models import DeadLetter
from tests.processes.harness import is_dead, until
from tests.processes.talking import tasks
from tests.settings import WORKER_APPS
from tests.tasks.test_job_logs import messages

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]


@pytest.mark.parametrize("pool", ["thread", "process"])
def test_handlers_workflows_and_crashed_jobs_keep_their_logs(runworker, pool):
    apps = [*WORKER_APPS, "tests.processes.talking"]
    runworker(f"--pool={pool}", "--threads=2", settings={"INSTALLED_APPS": apps}).ready()
    hanging, workflow = tasks.hangs.enqueue(), tasks.workflow.enqueue()
    until(lambda: publish("talk", {"token": "hunter2-hunter2"}))
    assert messages(until(DeadLetter.objects.filter(topic="talk").first)) == [["********", "thread", "pool"]]
    until(lambda: is_dead(workflow.id))
    assert messages(workflow) == [["with ********"]] * 2
    [[pid]] = until(lambda: messages(hanging))
    os.kill(int(pid), signal.SIGKILL)
    until(lambda: is_dead(hanging.id))
    assert messages(hanging) == [[pid]]
