"""After a rollback, an operator learns what ends the wait for missing code, and can cancel the waiting jobs."""

from __future__ import annotations

import html
import re

import pytest
from django.test import Client

from django_pgbus.admin.jobs.paging import PER_PAGE
from django_pgbus.models import BlockedExecution
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.storage.releases.needs import Need
from tests.admin.conftest import Login
from tests.support.factories import BlockedExecutionFactory

pytestmark = pytest.mark.django_db
PARKED = "/admin/pgbus/blockedexecution/"


def awaiting(number: int, queue: str = "@events") -> list[BlockedExecution]:
    key = Need("handler", "notify").key(queue)
    return BlockedExecutionFactory.create_batch(
        number, task="notify", queue=queue, waits_for="feature", key=key, semaphore=None, constraints=None
    )


def cancel_all_url(client: Client, query: str) -> str | None:
    """Return the URL to which the list's "Cancel all" button posts, or None if it has none."""
    page = client.get(PARKED + query).content.decode()
    button = re.search(r'<button[^>]* value="discard"(?: formaction="([^"]+)")?>', page)
    return button and PARKED + html.unescape(button[1] or query)


def test_the_report_says_what_ends_the_wait_and_leads_to_cancel_all(admin_client: Client) -> None:
    awaiting(2)
    BlockedExecutionFactory(task="shop.notify_customer")
    (problem,) = (problem for problem in health_report().problems if problem.code == "awaited_code")
    assert "Another deploy" in problem.cause
    assert "cancel" in problem.action
    assert cancel_all_url(admin_client, problem.query)
    assert "task=notify" in problem.query


@pytest.mark.parametrize("query", ["?q=notify", "?waits_for=feature"])
@pytest.mark.parametrize("number", [1, PER_PAGE])
def test_the_list_of_waiting_jobs_has_cancel_all(admin_client: Client, login: Login, query: str, number: int) -> None:
    awaiting(number)
    awaiting(1, "@mail")
    assert cancel_all_url(admin_client, query)
    assert cancel_all_url(login("view_blockedexecution"), query) is None


def test_cancel_all_spares_the_other_parked_jobs_of_later_pages(admin_client: Client) -> None:
    other = BlockedExecutionFactory(task="shop.notify_customer")
    awaiting(PER_PAGE + 1)
    url = cancel_all_url(admin_client, "?q=notify")
    form = {"action": "discard", "select_across": "1"}
    asked = admin_client.post(url, form).context
    number = asked["type_number"] or ""
    typed = {"number_typed": number, "number_shown": number} if number else {}
    admin_client.post(url, {**form, **dict(asked["hidden"]), **typed, "post": "yes"})
    assert list(BlockedExecution.objects.all()) == [other]


def test_other_parked_jobs_have_cancel_all_only_if_they_share_a_key(admin_client: Client) -> None:
    BlockedExecutionFactory(key="a")
    assert cancel_all_url(admin_client, "")
    awaiting(1)
    assert cancel_all_url(admin_client, "") is None


def test_the_internal_key_is_not_shown(admin_client: Client) -> None:
    (job,) = awaiting(1)
    for url in (PARKED, f"{PARKED}{job.pk}/change/"):
        assert job.key not in admin_client.get(url).content.decode()
    (row,) = admin_client.get(PARKED).context["rows"]
    assert len(admin_client.get(row["key_url"]).context["rows"]) == 1
