"""The metrics, the MCP tools and the admin tell cancelled jobs from expired ones."""

from __future__ import annotations

import re
import uuid
from datetime import timedelta

import pytest
from django.urls import reverse

from django_pgbus import cancel
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.outcomes import EXPIRED
from tests.observability.reading import Scraped
from tests.support import rows
from tests.support.factories import ArchivedFactory, MessageFactory, RunningMessageFactory
from tests.support.queueing import COMMITTED

pytestmark = pytest.mark.django_db

METRIC = "pgbus_jobs_recently_discarded"


def a_cancelled():
    job = MessageFactory()
    assert cancel(job.pk)
    return job


def a_discarded(note, minutes_ago=0):
    return ArchivedFactory(outcome="discarded", note=note, finished_at=rows.now() - timedelta(minutes=minutes_ago))


def test_the_metric_counts_recent_jobs_by_reason():
    assert Scraped().of(METRIC) == {("cancelled",): 0, ("expired",): 0, ("other",): 0}
    a_cancelled()
    for minutes_ago in (0, 1, 4, 6):
        a_discarded(EXPIRED, minutes_ago)
    for _ in range(2):
        a_discarded("It was a dead letter.")
    ArchivedFactory(finished_at=rows.now())
    found = Scraped()
    assert found.of(METRIC) == {("cancelled",): 1, ("expired",): 3, ("other",): 2}
    assert found.value("pgbus_scrape_lower_bounds", METRIC) == 0


def test_the_metric_is_a_lower_bound_when_the_scan_reaches_its_limit(monkeypatch):
    monkeypatch.setattr(stats, "MAX_RECENT_ROWS", 2)
    a_discarded(EXPIRED, 2)
    a_discarded(EXPIRED, 1)
    ArchivedFactory(finished_at=rows.now())
    found = Scraped()
    assert found.value(METRIC, "expired") == 1
    assert found.value("pgbus_scrape_lower_bounds", METRIC) == 3


@COMMITTED
def test_mcp_gives_the_reason_and_a_pending_cancellation():
    pytest.importorskip("mcp")
    from tests.observability.mcp.asking import ask

    stopping = RunningMessageFactory(worker=uuid.uuid4())
    assert cancel(stopping.pk)
    expected = {
        a_cancelled().pk: ("discarded", "cancelled", False),
        a_discarded(EXPIRED).pk: ("discarded", "expired", False),
        a_discarded("It was a dead letter.").pk: ("discarded", "other", False),
        ArchivedFactory().pk: ("succeeded", None, False),
        stopping.pk: ("running", None, True),
    }
    for jobs in (ask("pgbus_jobs")["jobs"], [ask("pgbus_job", id=id) for id in expected]):
        assert {job["id"]: (job["state"], job["discard_reason"], job["cancel_requested"]) for job in jobs} == expected


@pytest.mark.parametrize(("note", "label"), [("", "cancelled"), (EXPIRED, "expired"), ("A duplicate.", "discarded")])
def test_the_admin_shows_the_reason_as_the_status(admin_client, note, label):
    job = a_discarded(note)
    page = admin_client.get(reverse("admin:pgbus_archived_change", args=[job.pk])).content.decode()
    assert re.search(rf">\s*{label}\s*<", page)
    assert note == "" or not re.search(r">\s*cancelled\s*<", page)
