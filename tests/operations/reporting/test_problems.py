"""The health report and the admin's overview report the same problems."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse

from django_pgbus.models import Election, StreamLog, Subscription, Worker
from django_pgbus.operations.reporting import health
from django_pgbus.operations.reporting.health import Status, health_report
from django_pgbus.tasks import lifecycle
from tests.support import rows
from tests.support.factories import (
    ConsumerGroupFactory,
    DeadEntryFactory,
    DeadLetterFactory,
    DelayedFactory,
    ElectionFactory,
    MessageFactory,
    SubscriptionFactory,
    WorkerFactory,
)
from tests.support.stream_rows import a_stream

pytestmark = [pytest.mark.django_db]


@pytest.fixture(autouse=True)
def well(db: None, monkeypatch: pytest.MonkeyPatch) -> Worker:
    """A healthy worker that serves every queue."""
    monkeypatch.setattr(health.database, "tables", list)  # Earlier tests leave dead rows, which would add a warning.
    Subscription.objects.all().delete()
    StreamLog.objects.all().delete()
    worker = WorkerFactory(queues="*, @*: 5", running=0)
    ElectionFactory(worker=worker.id)
    return worker


def nobody_runs() -> None:
    Worker.objects.all().delete()


def only_streams_are_followed() -> None:
    Worker.objects.update(queues="", streams="ledger/totals")


def a_silent_worker() -> None:
    WorkerFactory(lease=timedelta(seconds=-1))


def a_deaf_worker() -> None:
    Worker.objects.update(listening=False)


def a_queue_that_nobody_serves() -> None:
    Worker.objects.update(queues="mail: 4")
    MessageFactory(queue="imports")


def a_paused_queue() -> None:
    MessageFactory(queue="imports")
    lifecycle.pause_queue("imports")


def a_paused_queue_of_delayed_jobs() -> None:
    DelayedFactory(queue="imports")
    lifecycle.pause_queue("imports")


def a_subscription_that_nobody_serves() -> None:
    Worker.objects.update(queues="mail: 4")
    SubscriptionFactory(queue="@ledger")


def a_group_that_refuses() -> None:
    ConsumerGroupFactory(stream=a_stream(entries=3), name="lost", cursor__claimed=99)


def a_paused_group() -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3)
    group.paused_at = rows.now()
    group.save()


def a_dead_entry() -> None:
    DeadEntryFactory(group=ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3), position=2)


def told_by_both(client: Client) -> tuple[dict[str, str], dict[str, str]]:
    """Return the sentences of the health report and of the overview, by code."""
    warnings = client.get(reverse("admin:app_list", args=["pgbus"])).context["warnings"]
    return {one.code: one.text for one in health_report().problems}, {one["code"]: one["text"] for one in warnings}


def without_ages(told: dict[str, str]) -> list[tuple[str, str]]:
    """Return the sentences in order, without the seconds, which grow between two readings."""
    return [(code, re.sub(r"\d+ s\b", "", text)) for code, text in told.items()]


def test_health_report_and_overview_agree_that_all_is_well(admin_client: Client) -> None:
    assert told_by_both(admin_client) == ({}, {})


def idle_workers() -> None:
    MessageFactory(queue="imports", ready_at=rows.now() - timedelta(minutes=2))


def overdue_jobs() -> None:
    DelayedFactory(queue="imports", due_at=rows.now() - timedelta(minutes=2))


def a_paused_queue_of_events_that_nobody_serves() -> None:
    a_subscription_that_nobody_serves()
    MessageFactory(queue="@ledger")
    lifecycle.pause_queue("@ledger")


@pytest.mark.parametrize(
    ("cause", "code", "value"),
    [
        (nobody_runs, "no_workers", ""),
        (only_streams_are_followed, "no_workers", "any queue"),
        (a_silent_worker, "unresponsive_workers", "1 worker"),
        (a_deaf_worker, "polling_workers", "1 worker"),
        (a_queue_that_nobody_serves, "unserved_queue", "imports"),
        (idle_workers, "idle_workers", "imports"),
        (overdue_jobs, "overdue_jobs", "imports"),
        (a_paused_queue, "paused_queue", "imports"),
        (a_paused_queue_of_delayed_jobs, "paused_queue", " 1 "),
        (a_subscription_that_nobody_serves, "unserved_subscriptions", "@ledger"),
        (a_paused_queue_of_events_that_nobody_serves, "unserved_subscriptions", "@ledger"),
        (a_group_that_refuses, "halted_groups", "ledger/lost"),
        (a_paused_group, "paused_groups", "ledger/totals"),
        (a_dead_entry, "dead_entries", "1 dead letter"),
        (DeadLetterFactory, "recent_dead_letters", "1 dead letter"),
        (lambda: DeadLetterFactory(died_at=rows.now() - timedelta(days=1)), "dead_letters", "1 dead letter"),
        (lambda: MessageFactory(task=rows.GONE), "unknown_task", rows.GONE),
        (lambda: Election.objects.all().delete(), "no_dispatcher", "dispatcher"),
        (lambda: Worker.objects.update(state="stalled_sweep"), "stalled_maintenance", "share_by"),
    ],
)
def test_the_report_and_the_overview_name_the_same_problems(
    admin_client: Client, cause: Callable[[], None], code: str, value: str
) -> None:
    cause()
    report, overview = told_by_both(admin_client)
    assert without_ages(report) == without_ages(overview)
    assert value in report[code]
    assert health_report().status is not Status.OK


def test_a_stalled_sweep_is_not_reported_once_another_worker_runs_the_maintenance() -> None:
    WorkerFactory(state="stalled_sweep")
    assert health_report().status is Status.OK


def test_a_dispatcher_that_died_in_a_stalled_sweep_is_only_unresponsive() -> None:
    Worker.objects.update(state="stalled_sweep", lease=timedelta(seconds=-1))
    WorkerFactory()
    assert [problem.code for problem in health_report().problems] == ["unresponsive_workers"]


@pytest.mark.parametrize(("seconds", "long"), [(299.0, False), (301.0, True)])
def test_health_report_and_overview_agree_on_a_long_transaction(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch, seconds: float, long: bool
) -> None:
    def rows_of(*asked: Any) -> list[Any]:
        return [SimpleNamespace(kind="session", name="4711", text="shop-web", seconds=seconds, holds_snapshot=True)]

    monkeypatch.setattr(health.sql, "TRANSACTIONS", SimpleNamespace(rows=rows_of))
    assert [bool(told) for told in told_by_both(admin_client)] == [long, long]


def test_dead_rows_are_a_problem_unless_a_recent_vacuum_or_a_burst_explains_them():
    def warns(vacuumed, rate):
        table = SimpleNamespace(name="pgbus_messages", live=1, dead=20_000, vacuumed=vacuumed)
        return [one.code for one in health.find_problems(health.Readings(tables=[table], rates={"a": rate}))] == [
            "dead_rows"
        ]

    assert warns(None, 0.0)
    assert warns(3600.0, 1.0)
    assert not warns(30.0, 0.0)
    assert not warns(3600.0, 300.0)
