"""Interrupting a thread: only while it runs the job, once, and with nothing left behind."""

from __future__ import annotations

import sys
import threading
import time
from contextvars import copy_context
from traceback import walk_stack

import pytest

from django_pgbus.exceptions import TaskSuperseded, TaskTimeout
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import HARD_MARGIN_SECONDS, TimeoutWatch
from django_pgbus.storage.jobs.outcomes import DeadLettered
from django_pgbus.storage.queues.leases import LeaseDoubt
from django_pgbus.streams.consuming.group_runner import GroupRunner
from tests.support.factories import StreamConsumerFactory
from tests.support.queueing import COMMITTED, claim_one, put
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]


@pytest.fixture
def delivery():
    put()
    return claim_one()


def spin():
    """Run Python until something is raised in this thread."""
    while True:
        time.sleep(0.001)


class Running(threading.Thread):
    """A thread that spins while it is armed."""

    def __init__(self, watch, delivery, timeout=None):
        super().__init__(daemon=True)
        self.watch, self.delivery, self.timeout = watch, delivery, timeout
        self.armed, self.raised = threading.Event(), None
        self.start()
        assert self.armed.wait(10)

    def run(self):
        try:
            self.watch.arm(self.delivery, self.timeout)
            try:
                self.armed.set()  # Inside the block, because the interrupt can arrive before this call returns.
                spin()
            finally:
                self.watch.disarm()
        except BaseException as error:
            self.raised = type(error)


def test_a_thread_past_its_timeout_is_interrupted(delivery):
    watch = TimeoutWatch()
    thread = Running(watch, delivery, timeout=0.0)
    assert watch.interrupt(time.monotonic()) == []
    thread.join(10)
    assert thread.raised is TaskTimeout
    assert watch.next_deadline() == float("inf")


def test_a_superseded_run_is_interrupted(delivery):
    watch = TimeoutWatch()
    thread = Running(watch, delivery)
    watch.interrupt(time.monotonic())
    assert thread.is_alive()
    delivery.superseded = True
    watch.interrupt(time.monotonic())
    thread.join(10)
    assert thread.raised is TaskSuperseded


def test_the_interruption_is_raised_once(delivery):
    watch = TimeoutWatch()
    watch.arm(delivery, timeout=1000)
    delivery.superseded = True
    with pytest.raises(TaskSuperseded):
        for _ in range(100):
            watch.interrupt(time.monotonic())
            time.sleep(0)
    watch.interrupt(time.monotonic())
    time.sleep(0.001)
    watch.disarm()


def test_a_run_that_ignores_the_interruption_is_stuck_at_its_hard_limit(delivery):
    watch = TimeoutWatch()
    watch.arm(delivery, timeout=0.0)
    began = time.monotonic()
    with pytest.raises(TaskTimeout):
        watch.interrupt(began + 1)
        spin()
    assert watch.interrupt(began + HARD_MARGIN_SECONDS + 1) == [delivery]
    watch.disarm()
    assert watch.interrupt(began + HARD_MARGIN_SECONDS + 1) == []


def test_a_run_that_ended_in_time_is_not_interrupted(delivery):
    watch = TimeoutWatch()
    watch.arm(delivery, timeout=0.0)
    watch.disarm()
    assert watch.interrupt(time.monotonic() + 1) == []
    time.sleep(0.001)


def test_a_last_moment_interruption_is_raised_by_disarm_and_nothing_stays_armed(delivery):
    """The job has returned; the interrupt hits `disarm` itself, before it has disarmed anything."""
    delivery.task = "tests.storage.jobs.hurried"
    watch = TimeoutWatch()
    real = watch.disarm

    def hit():
        watch.disarm = real
        raise TaskTimeout

    watch.disarm = hit
    outcome = Executor(worker="w", watch=watch).prepare(delivery).sync()
    assert type(outcome) is DeadLettered
    assert watch._armed == {}, "10 s later its process would be ended for nothing"


def test_an_interruption_while_the_timer_is_being_set_leaves_nothing_armed(delivery):
    delivery.task = "tests.storage.jobs.hurried"
    watch = TimeoutWatch()

    def hit():
        raise TaskSuperseded

    Executor(worker="w", watch=watch, on_deadline_set=hit).prepare(delivery).sync()
    assert watch._armed == {}


@pytest.mark.parametrize(("method", "args"), [("disarm", ()), ("disarm_forced", ()), ("shift", (1.0,))])
def test_a_thread_that_is_interrupted_while_it_waits_for_the_watch_does_not_block_it(method, args):
    watch, armed, go, raised = TimeoutWatch(), threading.Event(), threading.Event(), []

    class Lease:
        doubt = LeaseDoubt()

        @property
        def superseded(self):
            """`interrupt()` reads this while it holds the watch's lock."""
            go.set()
            return until(has_called, seconds=10, pause=0.001)

    def has_called():
        return method in {frame.f_code.co_name for frame, _ in walk_stack(sys._current_frames()[thread.ident])}

    def run():
        watch.arm(Lease())
        armed.set()
        go.wait()
        try:
            getattr(watch, method)(*args)
        except TaskSuperseded as error:
            raised.append(error)
        watch.disarm()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    assert armed.wait(10)
    watch.interrupt(time.monotonic())
    thread.join(10)
    assert raised
    assert not thread.is_alive()
    assert watch.stuck() == {}


@pytest.mark.parametrize("moment", ["start", "end"])
def test_an_interruption_at_the_edge_of_a_stream_handler_leaves_nothing_armed(delivery, moment, monkeypatch):
    monkeypatch.setattr("django_pgbus.streams.consuming.group_runner.reset_between_calls", lambda: None)
    watch = TimeoutWatch()
    real = watch.disarm

    def hit():
        watch.disarm = real
        raise TaskSuperseded

    def call_handler():
        with runner.interrupting(delivery, 1000):
            watch.disarm = hit

    runner = GroupRunner(StreamConsumerFactory(), watch, hit if moment == "start" else lambda: None, lambda: None)
    with pytest.raises(TaskSuperseded):
        copy_context().run(call_handler)
    assert watch.next_deadline() == float("inf")
