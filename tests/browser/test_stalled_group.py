"""An operator follows the alarm about a consumer group to an entry, and rewinds the group to that entry's time."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from django_pgbus.models import Cursor
from tests.admin import consumers  # noqa: F401  (the consumers are declared)
from tests.support.factories import ConsumerGroupFactory
from tests.support.stream_rows import BEGAN, a_timed_stream

pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


def test_an_alarm_leads_to_the_group_an_entry_and_a_rewind_by_time(opened: Any, complaints: list[str]) -> None:
    group = ConsumerGroupFactory(stream=a_timed_stream(100), created_at=BEGAN, cursor__claimed=60)
    page = opened(reverse("admin:app_list", args=["pgbus"]))

    page.locator(".pgbus-warnings").get_by_role("link", name="ledger/totals").click()
    page.get_by_role("heading", name="Stream ledger").wait_for()
    assert page.url.endswith("/change/?group=totals#groups")
    page.get_by_role("link", name="Next entry").click()
    assert '"n": 61' in page.locator("pre").inner_text()

    page.get_by_role("link", name="Entries", exact=True).click()
    page.get_by_label("Position or time").fill("2025-10-26 00:41 UTC")
    page.keyboard.press("Enter")
    page.wait_for_url(lambda url: "from=" in url)
    page.locator(".pgbus-table tbody a").first.click()
    assert '"n": 41' in page.locator("pre").inner_text()

    page.get_by_role("link", name="Rewind group totals").click()
    page.get_by_role("button", name="Count the entries").click()
    page.wait_for_url(lambda url: "to=time" in url)
    assert Cursor.objects.get(group=group).claimed == 60
    page.get_by_role("button", name="20 entries").click()
    page.wait_for_url("**/change/")
    assert Cursor.objects.get(group=group).claimed == 40
    assert not complaints
