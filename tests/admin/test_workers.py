"""The Workers page shows the health of each worker."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.test import Client
from django.urls import reverse

from tests.support import rows
from tests.support.factories import ElectionFactory, RunningMessageFactory, WorkerFactory

pytestmark = pytest.mark.django_db
PAGE = "admin:pgbus_worker_changelist"


def test_each_worker_shows_its_health(admin_client: Client) -> None:
    beating = WorkerFactory(name="a")
    WorkerFactory(name="b", listening=False)
    WorkerFactory(name="c", state="draining", listening=False)
    WorkerFactory(name="d", beat_at=rows.now() - timedelta(minutes=2), state="draining")
    ElectionFactory(worker=beating.id)
    found = {row["name"]: row for row in admin_client.get(reverse(PAGE)).context["rows"]}
    assert {name: str(row["state"]) for name, row in found.items()} == {
        "a": "healthy",
        "b": "polling only",
        "c": "stopping",
        "d": "unresponsive",
    }
    assert str(found["d"]["detail"]).startswith("since ")
    assert [name for name, row in found.items() if row["dispatcher"]] == ["a"]


def test_jobs_of_an_unresponsive_worker_rerun_only_if_another_worker_exists(admin_client: Client) -> None:
    RunningMessageFactory(worker=WorkerFactory(name="gone", beat_at=rows.now() - timedelta(minutes=2)).id)
    (gone,) = admin_client.get(reverse(PAGE)).context["rows"]
    assert gone["recovery"] == "no_workers"
    WorkerFactory(name="here")
    (gone, _) = admin_client.get(reverse(PAGE)).context["rows"]
    assert gone["recovery"] == "rerun"


def test_without_a_worker_the_page_says_how_to_start_one(admin_client: Client) -> None:
    assert "manage.py runworker" in admin_client.get(reverse(PAGE)).content.decode()
