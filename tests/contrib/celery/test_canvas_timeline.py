"""A canvas on the timeline of one of its jobs."""

import pytest
from celery import chord
from django.urls import reverse

from django_pgbus.storage.queues.models import Archived, DeadLetter
from django_pgbus.testing import run_enqueued
from tests.contrib.celery.tasks import add, echo

pytestmark = pytest.mark.django_db


def test_the_timeline_draws_the_neighbours_and_a_distant_failure(admin_client, monkeypatch):
    monkeypatch.setattr("django_pgbus.admin.timeline.job.MAX_NEIGHBOURS", 1)
    chord([add.si(1, other) for other in (1, 2, 3, 4, "a")], echo.s()).delay()
    run_enqueued(raise_failures=False)
    ids = [*Archived.objects.order_by("id").values_list("id", flat=True)[:3], DeadLetter.objects.earliest("id").id]
    page = admin_client.get(reverse("admin:pgbus_archived_change", args=[ids[1]]))
    rows = [row for row in page.context["pgbus_timeline"]["rows"] if not row["depth"]]
    assert [(row["anchor"], row["current"]) for row in rows] == [(f"job-{id}", id == ids[1]) for id in ids]
    assert all(row["bars"] for row in rows)
    assert (rows[-1]["kind"], rows[-1]["url"]) == ("lost", reverse("admin:pgbus_deadletter_change", args=[ids[-1]]))
