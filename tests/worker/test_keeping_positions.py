"""A prefetched job that the worker requeues keeps its position, and every worker finds it there."""

from __future__ import annotations

import pytest

from django_pgbus.storage.queues import claimer, queue, wake
from django_pgbus.storage.queues.claimer import Claimer
from tests.support.consumer import worker as worker
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import COMMITTED, DEFAULT, LEASE, claim, complete, put
from tests.support.sessions import sessions
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]


@pytest.fixture(autouse=True)
def floors_rise_at_once(monkeypatch):
    monkeypatch.setattr(claimer, "FLOOR_DELAY_SECONDS", 0.0)


def ids(jobs):
    return [job.id for job in jobs]


def stall(w):
    """Let slow jobs fill the worker's threads, so that it requeues its buffer."""
    w.group.size, w.group.stale_jobs = 0, list(w.group.buffer)
    w.step()


def rescan(other):
    other.rescan_soon()
    return other.poll([DEFAULT], ["default"], LEASE)


def test_jobs_that_stall_behind_slow_ones_keep_their_positions(worker):
    enqueued = put(5)
    w = worker(size=2)
    w.settle()
    stall(w)
    assert [(job.id, job.attempts) for job in claim()] == [(id, 1) for id in enqueued]


def test_jobs_of_a_paused_queue_keep_their_positions(worker):
    enqueued = put(5)
    w = worker(size=2)
    w.settle()
    queue.pause("default")
    w.settle()
    assert not w.held
    assert ids(claim()) == enqueued


def test_a_stalled_job_keeps_its_position_if_its_row_was_locked_at_first(worker):
    enqueued = put(3)
    w = worker(size=1)
    w.settle()
    with sessions() as other:
        other.open()
        other.sql("SELECT FROM pgbus_messages FOR UPDATE")
        stall(w)
        assert w.held
        other.roll_back()
    until(lambda: w.step() is not None and not w.held)
    assert ids(claim()) == enqueued


def test_the_worker_claims_its_requeued_jobs_first_without_a_notification_or_a_poll(worker):
    enqueued = put(2)
    w = worker(poll=60.0)
    w.settle()
    w.settle()  # This claim raises the floor above both jobs.
    enqueued += put(2)
    w.group.stale_jobs = list(w.group.buffer)
    w.step()
    assert ids(w.group.buffer) == enqueued


def test_other_workers_are_notified_of_the_kept_position(worker, monkeypatch):
    put(3)
    w = worker(size=2)
    w.settle()
    first_position = w.group.buffer[0].position
    sent = []
    monkeypatch.setattr(wake, "notify", sent.extend)
    stall(w)
    assert ["ready", *DEFAULT, first_position] in sent


@fails_if(without_code("self.lower(requeued.level, requeued.position)", fault="the job is lost"))
def test_a_worker_that_misses_the_notification_finds_the_job_below_its_base(worker):
    (prefetched,) = put()
    w = worker(size=1)
    w.settle()

    other = Claimer()
    put()
    (later,) = claim(other)
    complete(later)
    until(lambda: rescan(other) and other.floors[DEFAULT].base >= later.position)

    stall(w)
    assert DEFAULT in rescan(other).ready_levels
    assert ids(claim(other)) == [prefetched]


def test_a_stopping_worker_gives_its_jobs_new_positions(worker):
    """The workers that remain may be of the previous release, which finds a job below its base only if it is notified."""
    first, second = put(2)
    w = worker(size=1)
    w.settle()
    w.loop.drain()
    w.step()
    assert ids(claim()) == [second, first]
