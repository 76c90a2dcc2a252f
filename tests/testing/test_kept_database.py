"""A reused test database forgets another branch's declarations. No other database does."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection
from django.utils import timezone

from django_pgbus import apps
from django_pgbus.models import ConsumerGroup, Schedule, Subscription
from django_pgbus.testing import consume_stream
from django_pgbus.worker import under_test
from tests.support.following import a_group, a_stream, empty_registries

pytestmark = pytest.mark.django_db
EVERYTHING = (1, 1, ["in code", "run time"])


@pytest.fixture(autouse=True)
def _test_name(monkeypatch):
    monkeypatch.setitem(connection.settings_dict["TEST"], "NAME", connection.settings_dict["NAME"])
    monkeypatch.setattr(apps, "_configured_names", {"default": "shop"})


def migrate():
    emit_post_migrate_signal(verbosity=0, interactive=False, db="default", plan=[])


def survivors():
    """Store another branch's declarations, migrate, and return the subscriptions, groups and schedules that are left."""
    Subscription.objects.create(handler="branch.handler", pattern="branch", regex="^branch$", queue="events")
    with empty_registries():
        a_stream(entries=1)
        a_group()
        consume_stream("ledger")
    now = timezone.now()
    for name, versions in {"in code": ["branch"], "run time": None}.items():
        Schedule.objects.create(name=name, declared_by=versions, every=timedelta(hours=1), next_slot=now, due_at=now)
    migrate()
    return (
        Subscription.objects.filter(handler="branch.handler").count(),
        ConsumerGroup.objects.count(),
        sorted(Schedule.objects.values_list("name", flat=True)),
    )


def test_the_runners_migrate_deletes_them():
    assert survivors() == (0, 0, ["run time"])


def test_a_tests_own_migrate_keeps_them():
    migrate()
    assert survivors() == EVERYTHING


@pytest.mark.parametrize("alias", ["default", "other"])
def test_a_configured_database_keeps_them_whatever_its_name(alias):
    apps._configured_names[alias] = connection.settings_dict["NAME"]
    assert survivors() == EVERYTHING


def test_a_connection_to_another_database_keeps_them(monkeypatch):
    monkeypatch.setitem(connection.settings_dict["TEST"], "NAME", None)
    assert survivors() == EVERYTHING


def test_they_are_kept_outside_a_test_run(monkeypatch):
    monkeypatch.setattr(under_test, "is_test_run", lambda: False)
    assert survivors() == EVERYTHING
