"""Likely mistakes with idempotent handlers get a warning."""

from __future__ import annotations

from datetime import timedelta
from unittest import mock

import pytest

from django_pgbus import publish, subscribe
from django_pgbus.checks import check_project, check_settings
from django_pgbus.events import log, processed_events, subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.jobs.claim import pick_up
from django_pgbus.models import Archived, Subscription
from django_pgbus.tasks import lookup
from tests.events.examples import nobody_subscribed, run_all, take  # noqa: F401
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED


def record(event): ...


@pytest.fixture
def warned(nobody_subscribed, caplog):  # noqa: F811
    """Subscribe a handler, and yield a function that returns the logged warnings."""
    processed_events.completed.clear()
    with mock.patch.dict(handlers, clear=True):
        subscribe("payment.*", idempotent=True)(record)
        subscriptions.declare()
        yield lambda: [one.getMessage() for one in caplog.records if one.levelname == "WARNING"]


def deliver(topic, event_id="payment-42"):
    publish(topic, event_id=event_id)
    run_all()


def test_each_event_that_reuses_the_id_of_another_topic_gets_a_warning(warned):
    for topic in ("captured", "captured", "refunded", "refunded", "captured"):
        deliver(f"payment.{topic}")
    assert ["payment.captured" in text and "payment.refunded" in text for text in warned()] == [True, True]
    deliver("payment.refunded", "refund-42")
    assert Archived.objects.filter(outcome="succeeded").count() == 2


def test_the_warning_also_comes_while_the_first_job_runs(warned):
    for topic in ("captured", "captured", "refunded"):
        publish(f"payment.{topic}", event_id="payment-42")
    assert len(pick_up(take()).skipped) == 2
    assert len(warned()) == 1


def test_the_event_is_skipped_quietly_once_the_first_job_is_deleted(warned):
    deliver("payment.captured")
    Archived.objects.all().delete()
    deliver("payment.refunded")
    assert Archived.objects.get().outcome == "skipped"
    assert warned() == []


def test_an_undelivered_event_says_to_migrate_and_imports_no_handlers(warned, monkeypatch):
    monkeypatch.setattr(log, "_warned_topics", set())
    Subscription.objects.all().delete()
    monkeypatch.setattr(lookup, "import_module", pytest.fail)
    for _ in range(2):
        publish("payment.captured")
    assert ["migrate" in text for text in warned()] == [True]


@pytest.mark.parametrize(
    ("ttl", "warns"), [(30, True), (365, True), (0, False), (3600, False), (timedelta(seconds=30), False)]
)
def test_check_reports_a_ttl_that_looks_like_days(settings, ttl, warns):
    settings.PGBUS = {"IDEMPOTENCY_TTL": ttl}
    assert check_settings() == []
    assert any(one.id == "pgbus.W043" and "IDEMPOTENCY_TTL" in one.msg for one in check_project()) == warns
