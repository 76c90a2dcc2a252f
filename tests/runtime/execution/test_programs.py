"""Programs that jobs start behave as they do in a shell, and end with their worker process."""

import contextlib
import json
import os
import pty
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from django_pgbus.worker.shutdown import ShutdownStage
from tests.processes.support.harness import ROOT, alive
from tests.worker.supervising import Recorder, running, until

pytestmark = [pytest.mark.usefixtures("_light_children"), pytest.mark.processes]

# A supervisor in the foreground of a terminal, which inherits orphans as the first process of a container does.
SUPERVISOR = """
import ctypes, fcntl, sys, termios
import django
django.setup()
from django_pgbus.worker.config import QueueGroupSpec, ProcessPlan, WorkerPlan
from django_pgbus.worker.shutdown import shutdown_requests
from django_pgbus.worker.supervisor.supervisor import Supervisor

fcntl.ioctl(0, termios.TIOCSCTTY, 0)
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)
shutdown_requests().install()
queue_groups = (QueueGroupSpec(queues=(sys.argv[2],), threads=1),)
plan = ProcessPlan(queue_groups=queue_groups, database="default", grace=30.0, lease=30.0, beat=10.0, poll=1.0)
Supervisor(WorkerPlan(process=plan, name="w"), main="tests.worker.program_children." + sys.argv[1]).run()
"""


@pytest.fixture
def place(tmp_path):
    place = tmp_path / "found"
    yield place
    for name in surviving(place) if place.exists() else ():
        os.kill(found(place)["programs"][name], signal.SIGKILL)


def found(place):
    until(place.exists)
    return json.loads(place.read_text())


def surviving(place):
    return [name for name, pid in found(place).get("programs", {}).items() if alive(pid)]


@contextlib.contextmanager
def supervisor_in_a_terminal(main, place):
    ours, theirs = pty.openpty()
    command = [sys.executable, "-c", SUPERVISOR, main, str(place)]
    with subprocess.Popen(command, cwd=ROOT, stdin=theirs, stdout=theirs, start_new_session=True) as process:
        try:
            yield process
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


@pytest.mark.parametrize("end", ["killed", pytest.param("stopped", marks=pytest.mark.release)])
def test_all_programs_are_gone_before_the_jobs_are_requeued(place, end):
    class Witness(Recorder):
        def _record(self, *call):
            self.calls.append(surviving(place))

    with running("program_children.holds_jobs_with_programs", argument=str(place), recorder=Witness()) as run:
        assert len(surviving(place)) == 4
        if end == "killed":
            os.kill(found(place)["worker"], signal.SIGKILL)
        else:
            run.stop(ShutdownStage.NOW)
        until(lambda: run.recorder.calls)

    assert run.recorder.calls[0] == []


@pytest.mark.release
def test_only_a_detached_program_outlives_an_orderly_exit(place):
    with running("program_children.has_finished_jobs_with_programs", argument=str(place)) as run:
        assert len(surviving(place)) == 4
        assert run.stop() == 0

    assert surviving(place) == ["detached"]


def test_programs_end_when_supervisor_and_worker_process_are_both_killed(place):
    with supervisor_in_a_terminal("holds_jobs_with_programs", place) as supervisor:
        assert len(surviving(place)) == 4
        supervisor.send_signal(signal.SIGSTOP)
        os.kill(found(place)["worker"], signal.SIGKILL)
        supervisor.kill()
        until(lambda: not surviving(place))


def test_a_job_starts_processes_as_a_shell_does_and_leaves_no_zombies(place):
    with supervisor_in_a_terminal("looks_around", place) as supervisor:
        seen = found(place)
        orphan = Path(f"/proc/{seen.pop('orphan')}")
        until(lambda: not orphan.exists())
        supervisor.terminate()
        assert supervisor.wait(60) == 0

    assert seen == {
        "start method": None,
        "terminated fork": -signal.SIGTERM,
        "blocked signals": [],
        "terminal program": 0,
    }
