"""The admin shows a job's own attempt limit, its deadline, and that it expired."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F
from django.urls import reverse

from django_pgbus import cancel
from django_pgbus.admin.jobs.labels import JOB_EXPIRED
from django_pgbus.models import Message
from django_pgbus.testing import run_enqueued
from tests.tasks.acting import plain

pytestmark = pytest.mark.django_db


def pages(client, model, id):
    """Return the combined job list, the model's list and the job's page."""
    urls = [reverse("admin:pgbus_message_changelist", query={"q": id}), reverse(f"admin:pgbus_{model}_changelist")]
    return [client.get(url, follow=True) for url in (*urls, reverse(f"admin:pgbus_{model}_change", args=[id]))]


def test_a_retry_shows_the_attempt_limit_and_the_deadline_of_its_job(admin_client):
    result = plain.using(max_attempts=77, expires=3600).enqueue("value")
    run_enqueued(raise_failures=False)
    combined, _, detail = pages(admin_client, "delayed", result.id)
    assert "2 of 77" in combined.text
    assert "2 of 77" in detail.text
    assert "Deadline" in detail.text


def test_an_expired_job_says_so(admin_client):
    result = plain.using(expires=60).enqueue()
    Message.objects.update(enqueued_at=F("enqueued_at") - timedelta(seconds=61))
    run_enqueued()
    assert all(str(JOB_EXPIRED) in page.text for page in pages(admin_client, "archived", result.id))


def test_the_filter_and_the_timeline_tell_cancelled_from_expired(admin_client):
    jobs = {"expired": plain.using(expires=60).enqueue(), "cancelled": plain.enqueue(), "succeeded": plain.enqueue()}
    Message.objects.update(enqueued_at=F("enqueued_at") - timedelta(seconds=61))
    cancel(jobs["cancelled"])
    run_enqueued()

    def listed(outcome):
        page = admin_client.get(reverse("admin:pgbus_archived_changelist"), {"outcome": outcome}, follow=True)
        return {row["id"] for row in page.context["rows"]}

    for outcome, result in jobs.items():
        assert listed(outcome) == {result.id}
        page = admin_client.get(reverse("admin:pgbus_archived_change", args=[result.id]))
        assert page.context["pgbus_timeline"]["rows"][-1]["text"] == outcome
    assert listed("discarded") == {jobs["expired"].id, jobs["cancelled"].id}
