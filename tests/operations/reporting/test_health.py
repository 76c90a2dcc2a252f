"""The health report: OK, DEGRADED if something needs attention, and STALLED if no worker takes waiting jobs."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from django.db import DatabaseError, connection

from django_pgbus.models import DeadLetter, Delayed, Election, Message, Subscription, Worker
from django_pgbus.operations.reporting import health
from django_pgbus.operations.reporting.health import HealthReport, Status, age, health_report
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.tasks import lifecycle
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    ConsumerGroupFactory,
    DeadEntryFactory,
    DeadLetterFactory,
    DelayedFactory,
    ElectionFactory,
    MessageFactory,
    RunningMessageFactory,
    SubscriptionFactory,
    WorkerFactory,
)
from tests.support.stream_rows import a_stream

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def nobody_subscribed(db: None) -> None:
    Subscription.objects.all().delete()


@pytest.fixture
def well() -> Worker:
    """A worker that beats, serves everything, and is the dispatcher."""
    worker = WorkerFactory(running=0)
    ElectionFactory(worker=worker.id)
    return worker


def waits(seconds: float, **fields: Any) -> Message:
    """Return a ready job that has waited for so long."""
    job = MessageFactory(**fields)
    Message.objects.filter(pk=job.pk).update(ready_at=rows.now() - timedelta(seconds=seconds))
    return job


def said(found: HealthReport) -> str:
    return " ".join(found.reasons)


def seconds_in(text: str, template: str) -> int:
    """Return the duration that `text` has where `template` has `{}`. It grows while the test runs."""
    found = re.search(re.escape(template).replace(r"\{\}", r"(?:(\d+) min )?(\d+) s"), text)
    assert found, text
    return int(found[1] or 0) * 60 + int(found[2])


def test_durations_have_two_units() -> None:
    assert [age(seconds) for seconds in (0.2, 61, 125, 4000)] == ["0 s", "1 min 1 s", "2 min 5 s", "1 h 6 min"]


# --- OK ------------------------------------------------------------------------------------------------


def test_a_healthy_system_is_ok(well: Worker) -> None:
    for make in (MessageFactory, RunningMessageFactory, DelayedFactory, ArchivedFactory):
        make()
    found = health_report()
    assert (found.status, found.reasons) == (Status.OK, ())
    assert found.totals is not None
    assert found.totals.ready.number == 1


def test_a_job_that_was_just_enqueued_stalls_nothing(well: Worker) -> None:
    waits(45)
    assert health_report().status is Status.OK


def test_the_wait_of_a_retry_counts_from_when_it_became_ready(well: Worker) -> None:
    long_ago = rows.now() - timedelta(hours=1)
    MessageFactory(attempts=2, enqueued_at=long_ago)
    DelayedFactory(attempts=2, enqueued_at=long_ago, reason="retry")
    assert health_report().status is Status.OK


def test_workers_that_are_busy_stall_nothing(well: Worker) -> None:
    waits(200)
    RunningMessageFactory(worker=well.id)
    assert health_report().status is Status.OK
    Message.objects.filter(leased_until__isnull=False).delete()
    Worker.objects.update(running=10)  # with the jobs of other queues
    assert health_report().status is Status.OK


# --- STALLED -------------------------------------------------------------------------------------------


def test_jobs_without_any_worker_are_stalled() -> None:
    waits(125)
    found = health_report()
    assert found.status is Status.STALLED
    assert [one.code for one in found.problems] == ["jobs_without_workers"]
    assert "default" in found.reasons[0]
    assert 125 <= seconds_in(found.reasons[0], "oldest for {}") < 140


@pytest.mark.parametrize(
    "fields", [{"state": "draining"}, {"lease": timedelta(seconds=-1)}, {"queues": "", "streams": "a/b"}]
)
def test_jobs_without_a_worker_for_their_queue_are_stalled(fields: dict[str, Any]) -> None:
    WorkerFactory(**fields)
    MessageFactory()
    assert health_report().status is Status.STALLED


def test_idle_workers_that_claim_nothing_are_reported(well: Worker) -> None:
    waits(61)
    found = health_report()
    assert found.status is Status.STALLED
    assert [one.code for one in found.problems] == ["idle_workers"]
    assert 61 <= seconds_in(said(found), "oldest for {}") < 76


def test_due_jobs_that_are_not_moved_are_reported(well: Worker) -> None:
    DelayedFactory(due_at=rows.now() - timedelta(seconds=90))
    assert 90 <= seconds_in(said(found := health_report()), "overdue by {}") < 105
    assert found.status is Status.STALLED
    Delayed.objects.update(due_at=rows.now() - timedelta(seconds=30))
    assert health_report().status is Status.OK


# --- DEGRADED ------------------------------------------------------------------------------------------


def degraded(code: str, *values: str) -> str:
    """Assert that the status is DEGRADED with this problem, and return its sentence, which must contain the values."""
    found = health_report()
    (text,) = [problem.text for problem in found.problems if problem.code == code]
    assert all(value in text for value in values), text
    assert text in found.reasons
    assert found.status is Status.DEGRADED, found.reasons
    return text


def test_no_worker_and_no_jobs_is_reported() -> None:
    degraded("no_workers")


def test_an_unresponsive_worker_is_reported(well: Worker) -> None:
    WorkerFactory(name="lost", lease=timedelta(seconds=-1))
    assert seconds_in(degraded("unresponsive_workers", "1 worker", "lost"), "{} ago") < 15


def test_a_worker_without_notifications_is_reported(well: Worker) -> None:
    Worker.objects.update(listening=False)
    degraded("polling_workers", "1 worker", "shop-1")


def test_a_missing_dispatcher_is_reported(well: Worker) -> None:
    Election.objects.all().delete()
    degraded("no_dispatcher")


def test_a_paused_queue_with_a_backlog_is_reported(well: Worker) -> None:
    lifecycle.pause_queue("default", by="anna")
    assert health_report().status is Status.OK
    waits(4000)
    degraded("paused_queue", "default", "anna", "1 ready job", "1 h 6 min")


def test_a_queue_without_a_worker_is_reported(well: Worker) -> None:
    Worker.objects.update(queues="mail: 4")
    MessageFactory()
    degraded("unserved_queue", "default", "1 ready job")


def test_a_queue_that_is_behind_is_reported(well: Worker) -> None:
    waits(301)
    RunningMessageFactory(worker=well.id)
    assert 301 <= seconds_in(degraded("queue_behind", "default", "1 ready job"), "oldest for {}") < 316


def test_dead_letters_are_reported(well: Worker) -> None:
    DeadLetterFactory()
    degraded("recent_dead_letters", "1 dead letter")
    DeadLetterFactory()
    DeadLetter.objects.update(died_at=rows.now() - timedelta(hours=2))
    degraded("dead_letters", "2 dead letters")
    assert DeadLetter.objects.count() == 2


def test_handlers_with_an_unserved_queue_are_reported(well: Worker) -> None:
    for nth in range(5):
        SubscriptionFactory(handler=f"a.handler_{nth}", queue=f"@q{nth}")
    degraded("unserved_subscriptions", "@q0, @q1, @q2 and", "2 more")


def test_stream_problems_are_reported(well: Worker) -> None:
    stream = a_stream(entries=3)
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=3)
    assert health_report().status is Status.OK
    DeadEntryFactory(group=group, position=2)
    degraded("dead_entries", "1 dead letter")
    group.paused_at = rows.now()
    group.save()
    degraded("paused_groups", "1 consumer group", "ledger/totals")
    ConsumerGroupFactory(stream=stream, name="lost", cursor__claimed=99)
    degraded("halted_groups", "ledger/lost")


def test_an_old_transaction_is_reported(well: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    held = health.OpenTransaction(prepared=False, name="4711", about="shop-web", seconds=301.0, holds_snapshot=True)
    monkeypatch.setattr(health.database, "long_transactions", lambda seconds: [held])
    degraded("long_transaction", "5 min 1 s")


def test_a_part_that_cannot_be_read_is_reported(well: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken() -> Iterator[Any]:
        with connection.cursor() as cursor:
            cursor.execute("SELECT no_such_column")
        raise AssertionError

    monkeypatch.setattr(queue_stats, "queues", broken)
    degraded("unreadable", "queues", "ProgrammingError")
    assert health_report().totals is None
    assert health_report().workers is not None


def test_reasons_are_sorted_by_severity_and_limited(well: Worker) -> None:
    Worker.objects.update(queues="mail: 4")
    for nth in range(60):
        MessageFactory(queue=f"queue-{nth:02}")
    waits(61, queue="mail")
    found = health_report()
    assert found.status is Status.STALLED
    assert found.reasons[0].startswith("Queue mail:")
    assert len(found.reasons) == 51
    assert found.reasons[-1] == "And 11 more reasons."


def test_a_lost_connection_is_not_a_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    from django.db import OperationalError

    def away() -> Any:
        raise OperationalError("gone")

    monkeypatch.setattr(queue_stats, "queues", away)
    with pytest.raises(DatabaseError):
        health_report()
