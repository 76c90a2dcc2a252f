"""The demand is above zero exactly while a worker has something to do. No worker runs in these tests."""

from datetime import timedelta

import pytest
from django.db import OperationalError
from django.test import Client

from django_pgbus.models import QueueState
from django_pgbus.observability import demand
from tests.observability.reading import Scraped
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    BreakerFactory,
    DeadLetterFactory,
    DelayedFactory,
    LimitOverrideFactory,
    MessageFactory,
    QueueStateFactory,
    RateLimitFactory,
    RunningMessageFactory,
    ScheduleFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
)

pytestmark = pytest.mark.django_db

URL = "/pgbus/api/demand"


def after(seconds):
    return rows.now() + timedelta(seconds=seconds)


def total():
    return demand.measure().total.number


def rate_parked(number, **fields):
    for _ in range(number):
        BlockedExecutionFactory(key="api", waits_for="rate", semaphore=None, **fields)


WAITING = {
    "ready": MessageFactory,
    "due": lambda: DelayedFactory(due_at=after(-1)),
    "parked and due": lambda: BlockedExecutionFactory(due_at=after(-1)),
    "rate limit": lambda: rate_parked(1),
    "free slot": BlockedExecutionFactory,
    "free uniqueness key": lambda: BlockedExecutionFactory(waits_for="key"),
    "closed breaker": lambda: BlockedExecutionFactory(waits_for="breaker"),
}


@pytest.mark.parametrize("create", WAITING.values(), ids=WAITING)
def test_a_waiting_job_counts_unless_its_queue_is_paused(create):
    create()
    assert total() == 1
    QueueStateFactory(queue="default", timed_pause_at=after(-60), paused_until=after(600))
    assert total() == 0
    QueueState.objects.update(paused_until=after(-1))
    assert total() == 1


def test_running_and_abandoned_jobs_count_even_in_a_paused_queue():
    RunningMessageFactory()
    RunningMessageFactory(leased_until=after(-600))
    QueueStateFactory(queue="default", paused_at=rows.now())
    assert total() == 2


def test_work_that_cannot_run_does_not_count():
    DelayedFactory()
    BlockedExecutionFactory(key="later", due_at=after(600))
    SemaphoreFactory(key="halted")
    SlotFactory(message_id=DeadLetterFactory().id, key="halted")
    BlockedExecutionFactory(key="halted")
    LimitOverrideFactory(kind="semaphore", key="paused", value=0)
    BlockedExecutionFactory(key="paused")
    UniquenessKeyFactory(message_id=DelayedFactory().id, key="taken")
    BlockedExecutionFactory(key="taken", waits_for="key")
    BreakerFactory(key="open", opened_at=after(-5), next_at=after(600))
    BlockedExecutionFactory(key="open", waits_for="breaker")
    BlockedExecutionFactory(key="unknown", waits_for="feature")
    ScheduleFactory(name="later")
    ScheduleFactory(name="paused", late=60, paused_at=rows.now())
    ScheduleFactory(name="removed", late=60, removed_at=rows.now(), declared_by=[])
    assert total() == 0


@pytest.mark.parametrize(
    ("starts", "next_in", "override", "expected"),
    [(120, -600, None, 3), (3600, 0, None, 5), (1, 1800, None, 0), (1, 1800, 1, 0), (1, 1800, 9, 5), (120, 0, 0, 0)],
)
def test_a_rate_limit_counts_the_jobs_that_it_lets_start_within_a_minute(starts, next_in, override, expected):
    rate_parked(3)
    rate_parked(2, queue="other")
    RateLimitFactory(key="api", starts=starts, period=3600, burst=1, next_at=after(next_in))
    if override is not None:
        LimitOverrideFactory(kind="rate", key="api", value=override, period=3600 if override else None)
    assert total() == expected


def test_keys_beyond_the_limit_keep_one_worker(monkeypatch):
    monkeypatch.setattr(demand, "MAX_KEYS", 1)
    for key in "abc":
        BlockedExecutionFactory(key=key)
        SlotFactory(message_id=DelayedFactory().id, key=key)
    found = Scraped()
    assert found.value("pgbus_worker_demand") == found.value("pgbus_scrape_lower_bounds", "pgbus_worker_demand") == 1


def test_the_json_agrees_with_the_gauge(monitor):
    RunningMessageFactory()
    for create in WAITING.values():
        create()
    ScheduleFactory(name="due", late=600)
    ScheduleFactory(name="due soon", late=-30)
    assert monitor.get(URL).json() == {"demand": 10, "ready": 1, "claimed": 1, "due": 2, "parked": 4, "schedules": 2}
    assert Scraped().value("pgbus_worker_demand") == 10
    assert Client().get(URL).status_code == 401


def test_a_failure_is_not_reported_as_zero(monitor, monkeypatch):
    def fail():
        raise OperationalError

    monkeypatch.setattr("django_pgbus.storage.queues.stats.queues", fail)
    response = monitor.get(URL)
    assert response.status_code == 503
    assert "demand" not in response.json()
    assert "pgbus_worker_demand" not in Scraped()
