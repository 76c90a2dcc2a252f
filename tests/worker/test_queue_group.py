"""A queue group requeues jobs that wait behind long ones, and does not claim them repeatedly."""

from __future__ import annotations

from typing import Any
from unittest import mock

import pytest

from django_pgbus.runtime.execution.runnable import Runnable
from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.worker.config import QueueGroupSpec, parse_queues
from django_pgbus.worker.pools import prefetch
from django_pgbus.worker.pools.prefetch import BUFFER_STALE_SECONDS, Prefetch
from django_pgbus.worker.pools.queue_group import QueueGroup
from django_pgbus.worker.pools.throttle import Throttle
from django_pgbus.worker.recycling import JobBudget
from tests.support.factories import DeliveryFactory
from tests.support.running import a_plan


class Stuck:
    """Threads all of which run something long."""

    busy, jobs_taken, pending = 4, 0, 0

    def __init__(self) -> None:
        self.buffer: list[Any] = []

    @property
    def buffered(self) -> int:
        return len(self.buffer)

    def put(self, deliveries: list[Any], **how: Any) -> None:
        self.buffer += deliveries

    def remove_buffered(self) -> list[Any]:
        back, self.buffer = self.buffer, []
        return back


class Clock:
    now = 100.0

    def monotonic(self) -> float:
        return self.now


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(prefetch, "time", clock)
    return clock


def stuck_group(declared: QueueGroupSpec) -> Any:
    group: Any = QueueGroup(declared, None, None, None, None, "stuck")  # type: ignore[arg-type]
    group.threads = Stuck()
    group.prefetch = Prefetch(declared, group.threads)
    group.prefetch.after_run(0.001)
    return group


@pytest.fixture
def group(clock: Clock) -> Any:
    return stuck_group(*a_plan("default").queue_groups)


def fill(group: Any) -> int:
    deliveries = DeliveryFactory.build_batch(group.capacity())
    if deliveries:
        group.put(deliveries)
    return len(deliveries)


@pytest.mark.parametrize("seconds_per_round", [0.002, 0.3])
def test_stale_jobs_are_not_claimed_again_until_a_thread_is_free(group: Any, clock: Clock, seconds_per_round) -> None:
    assert fill(group)
    for _ in range(1000):
        clock.now += seconds_per_round
        group.prefetch.take_stale()
        assert not fill(group)
    assert not group.threads.buffered
    group.threads.busy -= 1
    assert group.capacity() == 1
    group.threads.jobs_taken += 1
    assert group.capacity() > 1


def test_a_group_claims_ahead_again_if_only_async_jobs_follow_the_stale_ones(group: Any, clock: Clock) -> None:
    fill(group)
    clock.now += BUFFER_STALE_SECONDS * 1.1
    assert group.prefetch.take_stale()
    group.threads.busy = 0
    is_async = mock.patch(
        "django_pgbus.worker.pools.queue_group.runnable_if_loaded",
        return_value=mock.Mock(Runnable, is_async=True, computes_keys=False),
    )
    with is_async, mock.patch.object(group, "_prepare"):
        fill(group)
    assert group.capacity() > group.spec.threads


def test_a_group_written_with_a_count_of_one_claims_no_job_that_could_lose_its_place() -> None:
    group = stuck_group(*parse_queues("default: 1", threads=4))
    group.threads.busy = 0
    assert (fill(group), fill(group)) == (1, 0)


def test_a_newly_buffered_job_is_not_requeued_early(group: Any, clock: Clock) -> None:
    assert fill(group)
    clock.now += BUFFER_STALE_SECONDS
    assert group.prefetch.take_stale()
    group.put([DeliveryFactory()])
    clock.now += BUFFER_STALE_SECONDS * 0.9
    assert group.prefetch.take_stale() == []
    clock.now += BUFFER_STALE_SECONDS * 0.2
    assert len(group.prefetch.take_stale()) == 1


@pytest.mark.parametrize(("has_children", "capacity"), [(True, 2), (False, 0)])
def test_only_jobs_that_wait_for_a_thread_count_against_max_jobs(group, has_children, capacity):
    waiting = DeliveryFactory.build_batch(5)
    throttle = Throttle(budget=JobBudget(2, mock.Mock(HeldDeliveries, all=lambda: waiting), lambda: None))
    group.has_children = has_children
    group.threads.put(waiting)
    throttle.groups.append(group)
    idle = QueueGroup(group.spec, None, None, None, None, "idle", throttle=throttle)
    assert idle.capacity() == capacity
