"""Likely mistakes with idempotent handlers get a warning."""

from __future__ import annotations

from datetime import timedelta
from unittest import mock

import pytest

from django_pgbus import publish, subscribe
from django_pgbus.checks import check_project, check_settings
from django_pgbus.events import log, processed_events, subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Subscription
from django_pgbus.tasks import lookup
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED


def record(event): ...


@pytest.fixture
def warned(nobody_subscribed, caplog):
    """Subscribe a handler, and yield a function that returns the logged warnings."""
    processed_events.completed.clear()
    with mock.patch.dict(handlers, clear=True):
        subscribe("payment.*", idempotent=True)(record)
        subscriptions.declare()
        yield lambda: [one.getMessage() for one in caplog.records if one.levelname == "WARNING"]


def test_an_undelivered_event_says_to_migrate_and_imports_no_handlers(warned, monkeypatch):
    monkeypatch.setattr(log, "_warned_topics", set())
    Subscription.objects.all().delete()
    monkeypatch.setattr(lookup, "import_module", pytest.fail)
    for _ in range(2):
        publish("payment.captured")
    assert ["migrate" in text for text in warned()] == [True]


@pytest.mark.parametrize(
    ("ttl", "fails"), [(30, True), (365, True), (0, False), (3600, False), (timedelta(seconds=30), False)]
)
def test_check_reports_a_ttl_that_looks_like_days(settings, ttl, fails):
    settings.PGBUS = {"IDEMPOTENCY_TTL": ttl}
    assert check_settings() == []
    errors = [one for one in check_project() if one.is_serious()]
    assert any(one.id == "pgbus.E043" and "IDEMPOTENCY_TTL" in one.msg for one in errors) == fails
