"""Events, Streams and Errors refresh themselves, unless their query is a scan, and keep what the user has entered."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from django_pgbus.models import EntryException
from django_pgbus.operations.reporting import errors
from tests.browser.checks import stop_clock
from tests.browser.published import Published
from tests.browser.streamed import Streamed
from tests.support.factories import DeadEntryFactory, DeadLetterFactory, SubscriptionFactory
from tests.support.stream_rows import a_stream

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]

EVENTS = "/admin/pgbus/subscription/"
STREAMS = "/admin/pgbus/streamlog/"
ERRORS = "/admin/pgbus/error/"
CONTROLS = ".pgbus-refresh"


@pytest.fixture
def watch(page: Any, opened: Any, strict: None) -> Any:
    """Return a function that opens a page that is not paused. Its clock advances only in `refresh()`."""
    stop_clock(page)
    page.emulate_media(reduced_motion="no-preference")
    return opened


def refresh(page: Any) -> None:
    with page.expect_response(page.url):
        page.clock.run_for(5_000)
    page.wait_for_function("() => !document.querySelector('.pgbus-asking')")


@pytest.mark.parametrize(
    ("address", "add_row"),
    [
        (EVENTS, lambda: SubscriptionFactory(pattern="newcomer")),
        (STREAMS, lambda: a_stream("newcomer")),
        (ERRORS, lambda: DeadLetterFactory(task="newcomer")),
    ],
    ids=["events", "streams", "errors"],
)
def test_a_new_row_appears_and_typed_text_stays(watch: Any, address: str, add_row: Any) -> None:
    page = watch(address)
    field = page.locator("#changelist-search input").first
    field.fill("half a wor")
    add_row()
    refresh(page)
    assert "newcomer" in page.locator("#content tbody").first.inner_text()
    assert field.input_value() == "half a wor"
    assert field.evaluate("field => field === document.activeElement")


def test_a_streams_page_keeps_opened_sections_and_ticked_entries(streams: Streamed, watch: Any) -> None:
    EntryException.objects.all().delete()
    page = watch(reverse("admin:pgbus_streamlog_change", args=[streams.ledger.pk]))
    page.locator("#leases-title").click()
    page.locator("#partitions-title").click()
    DeadEntryFactory(group=streams.totals, position=58_001)
    refresh(page)
    assert page.locator("#leases").is_visible()
    assert page.locator("#partitions").is_visible()
    assert page.locator(CONTROLS).count() == 1

    # The page had no failed entries when it was loaded, so this also shows that it has the script for selecting them.
    page.locator("#action-toggle").check()
    DeadEntryFactory(group=streams.totals, position=58_002)
    page.clock.run_for(5_000)
    assert page.locator(".pgbus-refresh-said").inner_text()
    assert page.locator("input.action-select").is_checked()

    page.locator("#action-toggle").uncheck()
    refresh(page)
    assert page.locator("input.action-select").count() == 2


def test_a_search_in_events_stays_still_unless_it_names_an_event(events: Published, watch: Any) -> None:
    assert watch(f"{EVENTS}?q=orders").locator(CONTROLS).count() == 0
    refresh(watch(f"{EVENTS}?q={events.ready.event_id}"))


def test_retry_all_appears_with_the_first_error_of_a_task(watch: Any) -> None:
    page = watch(f"{ERRORS}?task=newcomer")
    DeadLetterFactory(task="newcomer")
    refresh(page)
    assert page.locator(".pgbus-retry-all").is_visible()


def test_errors_stops_refreshing_once_it_cannot_read_all_jobs(watch: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(errors, "MAX_ROUNDS", 1)
    monkeypatch.setitem(errors.FIRST_PARSED_ROWS, "dead", 2)
    page = watch(ERRORS)
    DeadLetterFactory.create_batch(5)
    refresh(page)
    assert page.locator("a[href*='cursor=']").first.is_visible()
    assert page.locator(CONTROLS).count() == 0
