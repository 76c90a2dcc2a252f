"""Which failures a lack of file descriptors excuses, and how a worker without a supervisor ends."""

import errno
import socket
from types import SimpleNamespace

import pytest
from django.utils import timezone

from django_pgbus import publish, task
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import subscribe
from django_pgbus.exceptions import GiveUp
from django_pgbus.models import DeadLetter, Delayed
from django_pgbus.runtime.execution import backoff, descriptors, shortages
from django_pgbus.runtime.execution.shortages import Shortage
from django_pgbus.runtime.isolation import kept_sessions, thread_health
from django_pgbus.worker import exit_watch
from django_pgbus.worker.descriptor_health import DescriptorHealth
from django_pgbus.worker.pools import throttle as throttling
from django_pgbus.worker.supervisor.exit_codes import THREAD_FAILED
from django_pgbus.workflows import step
from tests.storage import jobs
from tests.support.consumer_groups import ALL_STREAMS, failed
from tests.support.queueing import COMMITTED, state
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = pytest.mark.usefixtures("_only_declared_groups")


@pytest.fixture(autouse=True)
def _nobody_waits(monkeypatch):
    monkeypatch.setattr(shortages.Demand, "anyone_waits_until", 0.0)
    monkeypatch.setattr(shortages.Demand, "lacks_descriptors_until", 0.0)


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


def lack(*args):
    raise refusal()


@task(max_attempts=1)
def in_thread():
    lack()


@task(max_attempts=1)
async def in_coroutine():
    lack()


@task(max_attempts=1, transactional=True)
def in_transaction():
    lack()


@task(max_attempts=1)
def in_step():
    step("lack", lack)


@task(max_attempts=1)
def in_step_with_attempts():
    step("lack", lack, max_attempts=1)


def on_event(event):
    lack()


async def on_entry(entry):
    lack()


@COMMITTED
class TestOnlyTheFirstFailureIsExcused:
    @pytest.fixture(autouse=True)
    def _only_failures_show_the_lack(self, monkeypatch):
        monkeypatch.setattr(descriptors, "are_scarce", lambda min_free=descriptors.MIN_FREE: min_free > 1)
        monkeypatch.setattr(DescriptorHealth, "check", lambda self: False)
        monkeypatch.setattr(shortages, "DEMAND_SECONDS", 3600.0)
        monkeypatch.setattr(shortages, "delay_after", lambda retry_number: 3600.0)

    def make_due(self):
        Delayed.objects.update(due_at=timezone.now())

    def dead_and_excused(self, queues="*"):
        run_burst(queues)
        return DeadLetter.objects.count(), Delayed.objects.filter(attempts=0).count()

    @pytest.mark.parametrize("function", [in_thread, in_coroutine, in_transaction, in_step, in_step_with_attempts])
    def test_a_task(self, function):
        function.enqueue()
        assert self.dead_and_excused() == (0, 1)
        self.make_due()
        function.enqueue()
        assert self.dead_and_excused() == (1, 1)

    def test_an_uncounted_retry_for_another_shortage_leaves_the_excuse(self):
        in_thread.enqueue()
        execute("UPDATE pgbus_messages SET errors = %s", ['[{"shortages": 1, "shortage": "disk_full"}]'])
        assert self.dead_and_excused() == (0, 1)

    def test_a_warning_names_the_job_that_is_excused(self, caplog):
        in_thread.enqueue()
        assert self.dead_and_excused() == (0, 1)
        assert any("in_thread" in record.getMessage() for record in caplog.records if record.levelname == "WARNING")

    def test_an_event_handler(self):
        subscribe("files.opened", max_attempts=1)(on_event)
        subscriptions.declare_at_start()
        publish("files.opened")
        assert self.dead_and_excused("@*") == (0, 1)
        self.make_due()
        publish("files.opened")
        assert self.dead_and_excused("@*") == (1, 1)

    @pytest.mark.parametrize(("handler", "transactional"), [(on_event, False), (on_event, True), (on_entry, False)])
    def test_a_stream_handler_even_in_another_worker(self, monkeypatch, handler, transactional):
        monkeypatch.setattr(backoff, "TRY_LATER_SECONDS", (3600.0,))
        a_stream(entries=2)
        a_group(handler, max_attempts=1, transactional=transactional)
        for dead in ([], [(1, "dead")]):
            with a_worker(**ALL_STREAMS):
                until(lambda: execute("SELECT FROM pgbus_stream_groups WHERE backoff_until > now()"))
            assert [(entry.position, entry.status) for entry in failed()] == dead
            execute("UPDATE pgbus_stream_groups SET backoff_until = now()")


@pytest.mark.parametrize(("running", "room"), [(100, -50), (1, None)])
def test_async_jobs_that_fail_together_halve_the_limit_once(monkeypatch, running, room):
    monkeypatch.setattr(throttling, "HALVING_SECONDS", throttling.STEP_SECONDS)
    group = SimpleNamespace(
        has_children=False,
        empty=False,
        running=running,
        threads=SimpleNamespace(busy=0, jobs_without_thread=0),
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
def test_a_failure_stops_the_claims_without_waiting_for_the_next_check(monkeypatch):
    """Otherwise the job's only excuse could be spent in the same process."""
    monkeypatch.setattr(exit_watch, "MAX_CHECK_INTERVAL_SECONDS", 3600.0)
    monkeypatch.setattr(shortages, "delay_after", lambda retry_number: 3600.0)
    monkeypatch.setattr(descriptors, "are_scarce", lambda *_: True)
    monkeypatch.setattr(thread_health, "START_PATIENCE_SECONDS", 0.0)
    in_thread.enqueue()
    with a_worker() as running:
        until(lambda: running.code is not None)


@COMMITTED
def test_a_worker_without_a_supervisor_fails_as_it_does_without_threads(monkeypatch):
    monkeypatch.setattr(thread_health, "START_PATIENCE_SECONDS", 0.0)
    with a_worker() as running:
        id = int(jobs.noop.enqueue().id)
        until(lambda: state(id) == "succeeded")
        monkeypatch.setattr(descriptors, "are_scarce", lambda *_: True)
        until(lambda: running.code is not None)
    assert running.code == THREAD_FAILED
