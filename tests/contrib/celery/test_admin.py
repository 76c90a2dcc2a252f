"""An operator finds, retries, cancels and reruns Celery jobs in the admin, and Celery's results follow."""

from __future__ import annotations

import pytest
from django.urls import reverse

from django_pgbus.models import Archived, DeadLetter, Delayed
from django_pgbus.testing import run_enqueued
from tests.admin.job_lists import decide, found
from tests.contrib.celery.app import app
from tests.contrib.celery.tasks import add, echo

pytestmark = pytest.mark.django_db

outages = []


@app.task(name="charge-card")
def charge(amount):
    if outages:
        raise ConnectionError(outages[0])
    return amount


def test_a_failed_chain_goes_on_after_a_retry_from_the_errors_page(admin_client, monkeypatch):
    result = (charge.s(40) | add.s(2)).delay()
    with monkeypatch.context() as patch:
        patch.setattr(f"{__name__}.outages", ["the bank is down"])
        run_enqueued(raise_failures=False)
    assert result.parent.state == "FAILURE"
    assert found(admin_client, "deadletter", q=result.parent.id) == [DeadLetter.objects.get().id]

    [group] = admin_client.get(reverse("admin:pgbus_error_changelist")).context["rows"]
    assert (group["name"], group["message"]) == ("ConnectionError", "the bank is down")
    retry_url = group["buttons"][0]["url"]
    admin_client.post(retry_url, {**dict(admin_client.get(retry_url).context["hidden"]), "post": "yes"})
    run_enqueued()
    assert app.AsyncResult(result.id).get(timeout=5) == 42


def test_run_now_and_cancel_reach_the_results(admin_client):
    early = add.apply_async([1, 2], countdown=3600)
    unwanted = add.apply_async([3, 4], countdown=3600)
    for job, action in zip(Delayed.objects.order_by("id"), ["run_now", "discard"], strict=True):
        decide(admin_client, job, action)
    run_enqueued()
    assert (early.get(timeout=5), unwanted.state) == (3, "REVOKED")


def test_a_finished_job_is_exported_and_run_again(admin_client):
    result = echo.delay("Müller")
    run_enqueued()
    response = admin_client.get(reverse("admin:pgbus_message_changelist"), {"q": result.id, "export": "csv"})
    _header, line = b"".join(response.streaming_content).decode().splitlines()
    assert all(text in line for text in ("send-email", "Müller"))
    decide(admin_client, Archived.objects.get(), "rerun")
    run_enqueued()
    assert found(admin_client, "archived", q="Müller", outcome="succeeded") == sorted(
        Archived.objects.values_list("id", flat=True), reverse=True
    )
    assert Archived.objects.count() == 2
