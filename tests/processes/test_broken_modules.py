"""`/ready` names the task modules that a real worker cannot import."""

import json
import socket
from contextlib import closing
from http.client import HTTPConnection

import pytest

from django_pgbus.storage.releases import own, task_modules
from tests.processes.support import tasks
from tests.processes.support.harness import count, runs, until
from tests.settings import WORKER_APPS
from tests.support import stored
from tests.support.factories import MessageFactory

pytestmark = [
    pytest.mark.processes,
    pytest.mark.full_start,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

AT_START, ON_FIRST_USE = "tests.processes.support.unimportable.tasks", "tests.processes.support.broken_module"


@pytest.mark.parametrize("pool", ["thread", pytest.param("process", marks=pytest.mark.release)])
def test_a_worker_with_broken_task_modules_is_not_ready_and_runs_the_other_jobs(runworker, pool):
    def reasons():
        with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as probe:
            probe.request("GET", "/ready")
            return " ".join(json.load(probe.getresponse())["reasons"])

    modules = stored.declared(AT_START, queues=["default"]) | stored.declared(ON_FIRST_USE, queues=["default"])
    stored.migrate("previous", **{task_modules.KIND: modules})
    own.forget()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    worker = runworker(
        *("--threads=1", f"--pool={pool}", f"--health-port=127.0.0.1:{port}"),
        pgbus={"BEAT_INTERVAL": 0.2},
        settings={"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.unimportable"]},
    )
    worker.ready()
    MessageFactory(task=f"{ON_FIRST_USE}.run")
    tasks.note.enqueue("other")
    until(lambda: runs("other") and count("pgbus_blocked_executions") == 1)
    until(lambda: AT_START in reasons() and ON_FIRST_USE in reasons())
    assert "unimportable.schedules" not in reasons()
    assert worker.stop() == 0
    assert "This module is broken." in worker.log
