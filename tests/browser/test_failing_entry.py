"""A provider renames a field. An operator follows the alarm to the entry that holds back 200 others, and discards it."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from django.urls import reverse

from django_pgbus import Stream, consume
from django_pgbus.models import ConsumerGroup, EntryException, StreamLog
from django_pgbus.testing import consume_stream
from tests.browser.checks import NARROW, faults, hidden_sideways, keep
from tests.support.factories import ConsumerGroupFactory, DeadEntryFactory, FailedEntryFactory, WorkerFactory
from tests.support.ranges import empty_registries
from tests.support.rows import now
from tests.support.stream_rows import a_stream, age

pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]
CARD = "4111-2222"
OUTAGE = timedelta(minutes=13)


def book(entry: Any) -> None:
    entry.payload["amount"]


@pytest.fixture
def payments() -> Iterator[Stream]:
    StreamLog.objects.all().delete()
    with empty_registries():
        stream = Stream("payments")
        stream.ensure()
        consume(stream, group="books", key=lambda entry: "account-7", max_attempts=80, sensitive=["card"])(book)
        stream.append_many([{"total": 5, "card": CARD}, *[{"amount": 5, "card": CARD}] * 200])
        for _attempt in range(8):
            EntryException.objects.filter(position=1).update(due_at=now())
            consume_stream(stream, raise_failures=False)
        age(StreamLog.objects.get(), OUTAGE)
        ConsumerGroup.objects.update(created_at=now() - OUTAGE)
        EntryException.objects.update(created_at=now() - OUTAGE)
        WorkerFactory(streams="payments/books", lease=timedelta(minutes=4))
        yield stream


@pytest.mark.usefixtures("strict")
@pytest.mark.parametrize("look", ["light", "dark", "narrow"])
def test_the_failed_entry_is_found_and_discarded(
    payments: Stream, page: Any, opened: Any, complaints: list[str], look: str
) -> None:
    def check(name: str) -> None:
        page.wait_for_load_state()
        assert faults(page, complaints) == []
        assert hidden_sideways(page) == []
        assert CARD not in page.content()
        keep(page, f"failing-{name}-{look}")

    if look == "narrow":
        page.set_viewport_size(NARROW)
    overview = reverse("admin:app_list", args=["pgbus"])
    opened(overview, "dark" if look == "dark" else "light")
    check("overview")
    page.get_by_role("link", name="1 retrying").click()
    page.get_by_role("link", name="payments/books", exact=True).wait_for()
    check("errors")
    page.go_back()

    alarm = page.locator(".pgbus-warnings").get_by_role("link", name="payments/books")
    assert "KeyError" in page.locator(".pgbus-warnings li").filter(has_text="payments/books").inner_text()
    alarm.click()
    row = page.locator(".pgbus-chosen tbody tr:has(td)").first
    assert "KeyError: 'amount'" in row.inner_text()
    assert row.locator("td").last.inner_text() == "200"
    check("stream")
    assert 0 <= row.bounding_box()["y"] < page.viewport_size["height"]
    assert not page.locator("#leases").is_visible()
    assert not page.locator("#partitions").is_visible()
    page.get_by_role("link", name="Partitions", exact=True).click()
    page.locator("#partitions table").wait_for()
    check("unfolded")

    row.get_by_role("link").click()
    assert '"total": 5' in page.locator(".field-payload_text").inner_text()
    check("entry")
    page.get_by_role("link", name="Discard").click()
    page.get_by_role("button", name="Discard 1 failed entry").click()
    page.wait_for_url("**/change/")
    assert consume_stream(payments) == 200
    opened(overview)
    assert alarm.count() == 0


@pytest.mark.usefixtures("strict")
def test_dead_letters_are_selected_or_retried_all_at_once(opened: Any, complaints: list[str]) -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=30), cursor__claimed=30)
    for position in range(1, 26):
        exception = "builtins.KeyError" if position % 9 else "builtins.TimeoutError"
        DeadEntryFactory(group=group, position=position, exception=exception)
    page = opened(reverse("admin:pgbus_streamlog_change", args=[group.stream_id]))
    page.locator("#action-toggle").check()
    assert page.locator("[name=entry]:checked").count() == 20
    assert faults(page, complaints) == []
    keep(page, "dead-entries")
    page.get_by_role("link", name="Retry all").click()
    page.get_by_role("button", name="Retry 25 dead letters").click()
    page.wait_for_selector(".messagelist .success")
    assert not EntryException.objects.filter(status="dead").exists()


@pytest.mark.usefixtures("strict")
def test_a_retrying_entry_is_retried_now(opened: Any, complaints: list[str]) -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3, paused_at=now())
    FailedEntryFactory(group=group, position=1, key="a")
    page = opened(reverse("admin:pgbus_streamlog_change", args=[group.stream_id]))
    page.locator("[name=entry]").check()
    page.get_by_role("button", name="Retry selected").click()
    button = page.get_by_role("button", name="Retry 1 failed entry")
    button.wait_for()
    assert faults(page, complaints) == []
    button.click()
    page.wait_for_selector(".messagelist .success")
    assert EntryException.objects.get().due_at <= now()
