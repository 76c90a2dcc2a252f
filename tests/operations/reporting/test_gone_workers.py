"""An unresponsive worker is only a note once it has been silent for five minutes and holds no work."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.test import Client

from django_pgbus.models import Subscription, Worker
from django_pgbus.operations.doctor.checklist import diagnose
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.plugins.findings import Grade
from tests.support import rows
from tests.support.factories import (
    ConsumerGroupFactory,
    ElectionFactory,
    EntryExceptionFactory,
    MessageFactory,
    RangeLeaseFactory,
    RunningMessageFactory,
    WorkerFactory,
)
from tests.support.stream_rows import a_stream
from tests.support.terminal import document

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _replacement(db: None) -> None:
    Subscription.objects.all().delete()
    ElectionFactory(worker=WorkerFactory(name="replacement", queues="default: 1", running=0).id)


def killed(minutes: int, **fields: str) -> Worker:
    return WorkerFactory(name="killed", beat_at=rows.now() - timedelta(minutes=minutes), **fields)


def codes() -> set[str]:
    return {problem.code for problem in health_report().problems}


def test_a_replaced_worker_is_a_note_everywhere(admin_client: Client) -> None:
    killed(6)
    RunningMessageFactory()

    status = document("status", "--check")
    assert (status["health"], status["unresponsive_workers"]) == ("OK", 1)
    assert ["killed" in note for note in status["notes"]] == [True]

    found = [(finding.grade, "killed" in finding.text) for finding in diagnose("heartbeats")]
    assert found == [(Grade.OK, True), (Grade.OK, False)]

    overview = admin_client.get("/admin/pgbus/").context
    assert (overview["warnings"], overview["marked"]) == ([], [])
    listed = admin_client.get("/admin/pgbus/worker/").context["rows"]
    assert {row["name"]: row["kind"] for row in listed} == {"killed": "quiet", "replacement": "ready"}


def test_a_worker_is_a_problem_for_its_first_five_minutes() -> None:
    killed(4)
    assert codes() == {"unresponsive_workers"}
    assert not health_report().notes
    assert "ends five minutes after the last heartbeat" in health_report().problems[0].action


@pytest.mark.parametrize("work", ["job", "range", "retry entry"])
def test_a_worker_stays_a_problem_while_it_holds_work(work: str) -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=1))
    worker = killed(6, streams=f"{group.stream.name}/{group.name}")
    assert "unresponsive_workers" not in codes()

    if work == "job":
        RunningMessageFactory(worker=worker.id, leased_until=worker.beat_at)
    elif work == "range":
        RangeLeaseFactory(group=group, low=0, high=1, worker=worker.id, until=worker.beat_at)
    else:
        EntryExceptionFactory(group=group, status="running", token=worker.id, until=worker.beat_at)
    assert "unresponsive_workers" in codes()
    assert [finding.grade for finding in diagnose("heartbeats")] == [Grade.WARN]


def test_work_that_only_a_gone_worker_served_stays_a_problem() -> None:
    killed(6, queues="imports: 1")
    MessageFactory(queue="imports")
    assert codes() == {"unserved_queue"}
