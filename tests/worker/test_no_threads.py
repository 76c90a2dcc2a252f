"""When the system refuses a new thread, no job stays held or counts as busy, and the worker tries again."""

from __future__ import annotations

import contextlib
import threading
import time
from unittest import mock

import pytest

from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.runtime.isolation import interception
from django_pgbus.storage.jobs import operations
from django_pgbus.streams.consuming.group_runner import GroupRunner, WorkItem
from django_pgbus.streams.consuming.leases import Range
from django_pgbus.worker.pools import threads
from django_pgbus.worker.pools.queue_group import QueueGroup
from tests.storage import jobs
from tests.support.factories import DeliveryFactory, StreamConsumerFactory
from tests.support.queueing import COMMITTED, claim_one, make_due, state
from tests.support.running import a_plan, a_worker
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED


@contextlib.contextmanager
def refused(name):
    interception.install()  # A worker patches start() once per process, and leaving this block would undo that.
    real = threading.Thread.start

    def start(thread):
        if name in thread.name:
            raise RuntimeError("can't start new thread")
        real(thread)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(threading.Thread, "start", start)
        yield


def test_a_sync_job_stays_in_the_buffer_with_one_report(monkeypatch):
    ran, said = threading.Event(), []
    monkeypatch.setattr(threads, "report_error", lambda part, error: said.append(error))
    pool = threads.ThreadPool(1, lambda delivery: ran.set(), "scarce")
    with refused("scarce"):
        pool.put([DeliveryFactory()])
        pool.wake_if_stalled()
    assert (pool.busy, pool.buffered, len(said)) == (0, 1, 1)
    pool.wake_if_stalled()
    assert ran.wait(TIMEOUT_SECONDS)


def test_an_async_job_is_rescheduled_and_the_rest_of_its_claim_runs():
    first, second = int(jobs.anote.enqueue(1).id), int(jobs.noop.enqueue().id)
    with contextlib.ExitStack() as scarcity:
        scarcity.enter_context(refused("-async"))
        with a_worker():
            until(lambda: (state(first), state(second)) == ("delayed", "succeeded"))
            scarcity.close()
            make_due(first)
            until(lambda: state(first) == "succeeded")
    assert operations.find(first).attempts == 1


def test_a_queue_group_without_its_event_loop_leaves_the_jobs_to_others():
    jobs.anote.enqueue(1)
    executor = Executor(worker="w", watch=TimeoutWatch())
    group = QueueGroup(a_plan(threads=2).queue_groups[0], executor, [].append, [].append, lambda: None, "scarce")
    assert group.capacity()
    with refused("-async"):
        group._prepare(claim_one())
    assert not group.capacity()


def test_a_range_without_a_thread_is_not_held_so_its_lease_expires(monkeypatch):
    ended = threading.Event()
    runner = GroupRunner(StreamConsumerFactory(group="scarce"), TimeoutWatch(), lambda: None, ended.set)
    monkeypatch.setattr(runner, "_handle", lambda job: None)
    with refused("scarce"), pytest.raises(RuntimeError):
        runner.put(WorkItem(mock.Mock(Range, lease_ids=[], confirmed_at=time.monotonic(), lasts=30.0)))
    assert (runner.held(), runner.busy) == ([], False)
    runner.put(WorkItem(mock.Mock(Range, lease_ids=[], confirmed_at=time.monotonic(), lasts=30.0)))
    runner.end()
    assert ended.wait(TIMEOUT_SECONDS)
