"""Worker statistics: health, and which workers serve a queue."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from django_pgbus.models import Worker
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health
from tests.support import rows
from tests.support.factories import ElectionFactory, WorkerFactory

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize(
    ("fields", "health", "takes_jobs"),
    [
        ({}, Health.BEATING, True),
        ({"listening": None}, Health.BEATING, True),
        ({"listening": False}, Health.DEAF, True),
        ({"state": "draining", "listening": False}, Health.DRAINING, False),
        ({"state": "stopping"}, Health.DRAINING, False),
        ({"lease": timedelta(seconds=-1)}, Health.SILENT, False),
        ({"lease": timedelta(seconds=-1), "state": "draining"}, Health.SILENT, False),
    ],
)
def test_health_is_the_worst_condition_that_applies(fields: dict[str, Any], health: Health, takes_jobs: bool) -> None:
    WorkerFactory(**fields)
    (worker,) = stats.workers()
    assert (worker.health, worker.takes_jobs) == (health, takes_jobs)


def test_heartbeat_age_is_measured_by_the_database_clock() -> None:
    WorkerFactory()
    Worker.objects.update(beat_at=rows.now() - timedelta(minutes=10))
    (worker,) = stats.workers()
    assert worker.silent_for == pytest.approx(600, abs=60)
    assert worker.lease == 30.0


@pytest.mark.parametrize(
    ("queues", "queue", "serves"),
    [
        ("*: 10", "any", True),
        ("default,mail: 10; critical: 5", "critical", True),
        ("default,mail: 10; critical: 5", "reports", False),
        ("mail_*: 4", "mail_receipts", True),
        ("*,!reports: 4", "reports", False),
        ("of: another: version", "any", True),
    ],
)
def test_the_workers_of_a_queue_are_listed(queues: str, queue: str, serves: bool) -> None:
    WorkerFactory(queues=queues)
    WorkerFactory(name="stopping", state="draining")
    found = stats.serving(queue, stats.workers())
    assert [worker.name for worker in found] == (["shop-1"] if serves else [])


def test_the_dispatcher_is_known() -> None:
    worker = WorkerFactory()
    election = ElectionFactory(worker=worker.id, until=rows.now() + timedelta(hours=1))
    assert [found.dispatcher for found in stats.workers()] == [True]
    election.until = rows.now() - timedelta(hours=1)
    election.save()
    assert [found.dispatcher for found in stats.workers()] == [False]
