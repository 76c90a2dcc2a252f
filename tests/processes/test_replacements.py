"""A release stays live while its last process is being replaced, and no longer once `runworker` stops."""

from __future__ import annotations

import os
import signal
from contextlib import contextmanager

import pytest

from django_pgbus.storage.releases import known
from tests.processes.support import tasks
from tests.processes.support.harness import alive, count, execute, until, value

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

ENDINGS = {
    "recycled": lambda pid: tasks.note.enqueue("the last job"),
    "hard timeout": lambda pid: tasks.ignores_its_timeout.enqueue("stuck"),
    "killed": lambda pid: os.kill(pid, signal.SIGKILL),
    "terminated": lambda pid: os.kill(pid, signal.SIGTERM),
}


def is_live():
    return any(release.state is known.State.RUNNING for release in known.view(fresh=True).releases)


def start(runworker, *options):
    worker = runworker(*options, hard_margin=0.3, pgbus={"VISIBILITY_TIMEOUT": 600})
    [pid] = worker.ready()
    until(is_live)
    return worker, pid


@contextmanager
def no_other_process_registers(pid):
    execute(f"ALTER TABLE pgbus_workers ADD CONSTRAINT only_one CHECK (pid = {pid})")
    try:
        yield
    finally:
        execute("ALTER TABLE pgbus_workers DROP CONSTRAINT only_one")


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_release_is_live_until_its_supervisor_abandons_the_replacement(runworker, ending):
    worker, pid = start(runworker, *(["--max-jobs=1"] if ending == "recycled" else []))
    with no_other_process_registers(pid):
        ENDINGS[ending](pid)
        until(lambda: count("pgbus_workers") == 0)
        assert is_live()
        assert worker.stop() == 0
    assert not is_live()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_process_that_ends_with_its_supervisor_keeps_nothing_live(runworker, number):
    worker, pid = start(runworker)
    worker.send(number)
    until(lambda: not alive(pid))
    assert not is_live()


def test_a_stop_just_after_a_finished_replacement_keeps_nothing_live(runworker):
    worker, pid = start(runworker, "--max-jobs=1")
    tasks.note.enqueue("the last job")
    until(lambda: value("SELECT bool_and(pid <> %s AND release IS NOT NULL) FROM pgbus_workers", pid))
    assert worker.stop() == 0
    assert not is_live()
