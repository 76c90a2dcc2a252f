"""Replace Celery's `beat_schedule` in a test."""

from __future__ import annotations

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from django_pgbus.contrib.celery import schedules
from django_pgbus.schedules.registry import registry

NOON = datetime(2127, 1, 1, 12, tzinfo=UTC)


@pytest.fixture
def entries(settings, monkeypatch, celery_app, celery_conf):
    """Return a function that replaces `beat_schedule`, as a deploy would."""
    settings.PGBUS = {**settings.PGBUS, "CELERY_BEAT": True}
    monkeypatch.setattr("django_pgbus.tasks.lookup.autodiscover", lambda *args, **kwargs: {})

    def deploy(entries, zone="UTC", **conf):
        monkeypatch.setattr(registry, "declarations", {})
        monkeypatch.setattr(schedules, "_entries", {})
        monkeypatch.setattr(celery_app, "timezone", ZoneInfo(zone))
        celery_conf(**{"beat_schedule": entries, "result_expires": None, **conf})

    return deploy
