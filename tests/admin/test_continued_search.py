"""A search lists each job once, although its first page shows jobs that the scan has not reached."""

from __future__ import annotations

from uuid import uuid4

import pytest
from django.urls import reverse

from django_pgbus.admin.jobs import paging
from django_pgbus.operations.reporting import scan
from tests.support import rows
from tests.support.factories import ArchivedFactory, BlockedExecutionFactory, MessageFactory

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _short_scans(monkeypatch):
    monkeypatch.setattr(paging, "SCAN_STEPS", 1)
    for name in ("FIRST_STEP_ROWS", "MAX_STEP_ROWS", "MIN_STEP_ROWS"):
        monkeypatch.setattr(scan, name, 4)


def pages(client, **query):
    url = reverse("admin:pgbus_message_changelist")
    found = []
    context = client.get(url, query).context
    while True:
        found.append([int(row["id"]) for row in context["rows"]])
        next_query = context["continue_url"] or context["older_url"]
        if not next_query:
            return found
        context = client.get(url + next_query).context


def test_the_old_jobs_of_an_event_are_listed_once(admin_client):
    event_id = uuid4()
    ids = [ArchivedFactory(**{**rows.event(), "event_id": event_id}).pk for _ in range(3)]
    MessageFactory.create_batch(10)
    first, *later = pages(admin_client, q=str(event_id))
    assert first == ids[::-1]
    assert len(later) > 1
    assert not any(later)


@pytest.mark.parametrize("per_page", [2, 50])
def test_the_jobs_that_wait_for_a_key_are_listed_once(per_page, admin_client, monkeypatch):
    monkeypatch.setattr(paging, "PER_PAGE", per_page)
    ids = [BlockedExecutionFactory(key="account-7").pk for _ in range(5)]
    MessageFactory.create_batch(10)
    found = pages(admin_client, q="account-7")
    assert found[0]
    assert sorted(id for page in found for id in page) == ids


@pytest.mark.parametrize("listed", ["x", ",,", "-1", "9" * 30, "\x00"])
def test_what_is_no_id_hides_no_job(listed, admin_client):
    id = BlockedExecutionFactory(key="account-7").pk
    assert pages(admin_client, q="account-7", cursor=id + 1, listed=listed) == [[id]]
