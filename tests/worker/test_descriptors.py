"""Which failures a lack of file descriptors excuses, and how a worker without a supervisor ends."""

import errno
import socket
from types import SimpleNamespace

import pytest

from django_pgbus.exceptions import GiveUp
from django_pgbus.execution import descriptors, shortages
from django_pgbus.execution.shortages import Shortage
from django_pgbus.isolation import kept_sessions, thread_health
from django_pgbus.worker.descriptor_health import DescriptorHealth
from django_pgbus.worker.pools import throttle as throttling
from django_pgbus.worker.supervisor.exit_codes import THREAD_FAILED
from tests import jobs
from tests.support.queueing import COMMITTED, state
from tests.support.running import a_worker
from tests.support.waiting import until


@pytest.fixture(autouse=True)
def _nobody_waits(monkeypatch):
    monkeypatch.setattr(shortages.Demand, "anyone", 0.0)
    monkeypatch.setattr(shortages.Demand, "descriptors", 0.0)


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


def test_a_job_is_excused_although_an_earlier_failure_has_freed_descriptors():
    shortages.announce(Shortage.NO_DESCRIPTORS, is_first=True)
    assert shortages.behind(refusal()) is Shortage.NO_DESCRIPTORS


@pytest.mark.parametrize(("running", "room"), [(100, -50), (1, None)])
def test_async_jobs_that_fail_together_halve_the_limit_once(monkeypatch, running, room):
    monkeypatch.setattr(throttling, "HALVING_SECONDS", throttling.STEP_SECONDS)
    group = SimpleNamespace(
        has_children=False,
        empty=False,
        running=running,
        threads=SimpleNamespace(busy=0, unassigned=0),
        coroutines=SimpleNamespace(pending=running),
        close_idle_connections=lambda: None,
    )
    throttle = throttling.Throttle()
    throttle.groups.append(group)
    for group.running in range(running, 0, -1):
        throttle.on_shortage(Shortage.NO_DESCRIPTORS, lower=True)
    assert throttle.room(group) == room


def test_a_process_goes_on_claiming_if_closing_idle_connections_is_enough(monkeypatch):
    kept = ["session"]
    monkeypatch.setattr(descriptors, "are_scarce", lambda min_free: bool(kept))
    monkeypatch.setattr(kept_sessions, "close_all", kept.clear)
    health = DescriptorHealth()
    with throttling.Throttle().listening():
        health.check()
    assert not health.are_scarce


def test_a_process_near_its_limit_claims_until_a_job_lacks_a_descriptor(monkeypatch):
    monkeypatch.setattr(descriptors, "are_scarce", lambda min_free: min_free > 8)
    health = DescriptorHealth()
    health.check()
    assert not health.are_scarce

    shortages.announce(Shortage.NO_DESCRIPTORS, is_first=True)
    health.check()
    assert health.are_scarce


@COMMITTED
def test_a_worker_without_a_supervisor_fails_as_it_does_without_threads(monkeypatch):
    monkeypatch.setattr(thread_health, "START_PATIENCE_SECONDS", 0.0)
    with a_worker() as running:
        id = int(jobs.noop.enqueue().id)
        until(lambda: state(id) == "succeeded")
        monkeypatch.setattr(descriptors, "are_scarce", lambda *_: True)
        until(lambda: running.code is not None)
    assert running.code == THREAD_FAILED
