"""Which failures a lack of file descriptors excuses, and how a worker without a supervisor ends."""

import errno
import socket

import pytest

from django_pgbus.exceptions import GiveUp
from django_pgbus.execution import descriptors, shortages
from django_pgbus.execution.shortages import Shortage
from django_pgbus.isolation import thread_health
from django_pgbus.worker.supervisor.exit_codes import THREAD_FAILED
from tests import jobs
from tests.support.queueing import COMMITTED, state
from tests.support.running import a_worker
from tests.support.waiting import until


def refusal():
    return OSError(errno.EMFILE, "Too many open files")


def caused_by_refusal(error):
    error.__cause__ = refusal()
    return error


@pytest.mark.parametrize(
    ("error", "is_excused"),
    [
        (refusal(), True),
        (socket.gaierror(), True),
        (caused_by_refusal(RuntimeError()), True),
        (caused_by_refusal(GiveUp()), False),
        (FileNotFoundError(errno.ENOENT, "No such file"), False),
    ],
    ids=repr,
)
def test_only_errors_that_the_lack_explains_are_excused(monkeypatch, error, is_excused):
    monkeypatch.setattr(descriptors, "are_scarce", lambda: True)
    assert shortages.behind(error) is (Shortage.NO_DESCRIPTORS if is_excused else None)


def test_a_job_that_has_closed_its_files_again_is_not_excused():
    assert shortages.behind(refusal()) is None


@COMMITTED
def test_a_worker_without_a_supervisor_fails_as_it_does_without_threads(monkeypatch):
    monkeypatch.setattr(thread_health, "START_PATIENCE_SECONDS", 0.0)
    with a_worker() as running:
        id = int(jobs.noop.enqueue().id)
        until(lambda: state(id) == "succeeded")
        monkeypatch.setattr(descriptors, "are_scarce", lambda: True)
        until(lambda: running.code is not None)
    assert running.code == THREAD_FAILED
