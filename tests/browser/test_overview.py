"""The overview and insights: keyboard access and automatic refresh."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from django_pgbus.models import DeadLetter, Message, RunCount
from tests.browser.checks import keep, reach, stop_clock, violations
from tests.browser.measured import a_week_of_runs
from tests.browser.shop import Shop
from tests.browser.states import insights, overview
from tests.support.factories import MessageFactory, WorkerFactory

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]

CARD = "#pgbus-cards li:first-child strong"
BUTTON = ".pgbus-refresh button"
KEEPS_TAB_HIDDEN = """hidden => {
  Object.defineProperty(document, "hidden", {configurable: true, get: () => hidden});
  document.dispatchEvent(new Event("visibilitychange"));
}"""


@pytest.fixture
def runs(admin_user: Any) -> None:
    a_week_of_runs()


@pytest.fixture
def clocked(page: Any) -> Any:
    """The page's clock, which advances only when the test says so."""
    stop_clock(page)
    return page.clock


def test_the_numbers_behind_a_chart_are_reached_without_a_mouse(
    runs: None, strict: None, opened: Any, complaints: list[str]
) -> None:
    page = opened(insights())
    reach(page, "#pgbus-numbers-runs summary")
    page.keyboard.press("Enter")
    rows = page.locator("#pgbus-numbers-runs tbody tr")
    assert rows.count() == 60
    assert rows.first.is_visible()
    keep(page, "insights-numbers")
    assert complaints == []
    assert violations(page) == []
    complaints.clear()
    reach(page, "#pgbus-numbers-runs .pgbus-scroll")  # scrolled by the arrow keys


def test_a_warning_leads_to_its_page_without_a_mouse(shop: Shop, opened: Any) -> None:
    page = opened(overview())
    reach(page, ".pgbus-warnings a[href*='/worker/']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/worker/")


def test_a_task_is_chosen_without_a_mouse(runs: None, opened: Any) -> None:
    page = opened(insights())
    reach(page, "#pgbus-task")
    page.keyboard.type("shop.tasks.payments.charge")
    page.keyboard.press("Enter")
    page.wait_for_url("**/runcount/?*task=shop.tasks.payments.charge*")
    assert page.locator(".pgbus-runs").first.locator("tbody tr").count() == 1


# --- kept up to date ----------------------------------------------------------------------------------------


def resume(page: Any) -> None:
    """Press the button until the page is refreshed: with reduced motion it starts paused."""
    assert page.locator(BUTTON).inner_text() == "Refresh every five seconds"
    with page.expect_response("**/pgbus/"):
        page.locator(BUTTON).click()
    assert page.locator(BUTTON).inner_text() == "Pause refreshing"
    at_rest(page)


def turn(page: Any, clock: Any) -> None:
    """Let five seconds pass, and what is asked for then be answered and taken over."""
    with page.expect_response("**/pgbus/"):
        clock.run_for(5_000)
    at_rest(page)


def at_rest(page: Any) -> None:
    page.wait_for_function("() => !document.querySelector('.pgbus-asking')")


def asks(page: Any) -> list[str]:
    """Return what is asked for from now on."""
    asked: list[str] = []
    page.on("request", lambda request: asked.append(request.url) if request.resource_type == "fetch" else None)
    return asked


def test_a_refresh_replaces_the_numbers(
    calm: None, strict: None, clocked: Any, opened: Any, complaints: list[str]
) -> None:
    page = opened(overview())
    resume(page)
    assert page.locator(CARD).inner_text() == "0"
    for _ in range(7):
        MessageFactory(queue="imports")
    turn(page, clocked)
    page.wait_for_function("card => document.querySelector(card).textContent === '7'", arg=CARD)
    assert page.locator("#pgbus-queues tbody tr").count() == 1
    Message.objects.all().delete()
    turn(page, clocked)
    page.wait_for_function("card => document.querySelector(card).textContent === '0'", arg=CARD)
    assert complaints == []


def test_the_page_refreshes_unless_reduced_motion_is_preferred(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    asked = asks(page)
    clocked.run_for(30_000)
    assert asked == [], "paused, since less motion is asked for"
    page.emulate_media(reduced_motion="no-preference")
    page.reload()
    assert page.locator(BUTTON).inner_text() == "Pause refreshing"
    turn(page, clocked)


def test_the_pause_button_is_remembered_for_the_tab(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    resume(page)
    page.reload()
    assert page.locator(BUTTON).inner_text() == "Pause refreshing", "kept"
    reach(page, BUTTON)
    page.keyboard.press("Enter")
    assert page.locator(BUTTON).inner_text() == "Refresh every five seconds"
    asked = asks(page)
    clocked.run_for(60_000)
    assert asked == []
    page.reload()
    asked = asks(page)
    clocked.run_for(60_000)
    assert asked == []
    assert page.evaluate("() => sessionStorage.getItem('pgbus-refresh')") == "paused"


def test_refreshing_stops_while_the_tab_is_hidden(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    resume(page)
    page.evaluate(KEEPS_TAB_HIDDEN, True)
    asked = asks(page)
    clocked.run_for(60_000)
    assert asked == []
    with page.expect_response("**/pgbus/"):
        page.evaluate(KEEPS_TAB_HIDDEN, False)
    assert len(asked) == 1, "at once when it is seen again"


def test_a_refresh_keeps_focus_scroll_position_and_open_sections(
    shop_with_runs: None, clocked: Any, opened: Any
) -> None:
    page = opened(overview())
    resume(page)
    page.locator("#pgbus-hour summary").click()
    page.evaluate("() => document.querySelector('#pgbus-hour .pgbus-scroll').scrollTop = 120")
    card = page.locator("#pgbus-cards a[href*='/error/']", has_text="dead letters")
    card.focus()
    page.evaluate("() => scrollTo(0, 200)")
    before = page.evaluate("() => scrollY")
    DeadLetter.objects.all().delete()
    RunCount.objects.filter(queue="mail_receipts").delete()
    turn(page, clocked)
    card.locator("strong").get_by_text("0", exact=True).wait_for()
    assert card.evaluate("card => card === document.activeElement")
    assert page.evaluate("() => document.querySelector('#pgbus-hour').open")
    assert page.evaluate("() => document.querySelector('#pgbus-hour .pgbus-scroll').scrollTop") == 120
    assert page.evaluate("() => scrollY") == before > 0


def test_a_refresh_keeps_selected_text(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    resume(page)
    page.evaluate("card => getSelection().selectAllChildren(document.querySelector(card))", CARD)
    MessageFactory()
    turn(page, clocked)
    page.wait_for_function("() => document.querySelector('#pgbus-queues tbody tr') !== null")
    assert page.locator(CARD).inner_text() == "0"
    page.evaluate("() => getSelection().removeAllRanges()")
    turn(page, clocked)
    page.wait_for_function("card => document.querySelector(card).textContent === '1'", arg=CARD)


def test_a_failed_refresh_is_reported_once(calm: None, clocked: Any, opened: Any, complaints: list[str]) -> None:
    page = opened(overview())
    resume(page)
    said = page.locator(".pgbus-refresh [role=status]")
    page.route("**/pgbus/", lambda route: route.fulfill(status=500, body="no"))
    turn(page, clocked)
    page.wait_for_function("() => document.querySelector('.pgbus-refresh [role=status]').textContent !== ''")
    assert said.inner_text().startswith("The page could not be refreshed")
    assert page.locator(CARD).inner_text() == "0"
    keep(page, "overview-failed")
    page.unroute("**/pgbus/")
    turn(page, clocked)
    page.wait_for_function("() => document.querySelector('.pgbus-refresh [role=status]').textContent === ''")
    assert [text for text in complaints if "500" not in text] == []
    complaints.clear()


def test_a_logged_out_user_is_notified_and_refreshing_stops(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    resume(page)
    page.context.clear_cookies()
    turn(page, clocked)
    page.wait_for_function("() => document.querySelector('.pgbus-refresh [role=status]').textContent !== ''")
    assert page.locator(BUTTON).is_hidden()
    asked = asks(page)
    clocked.run_for(60_000)
    assert asked == []


def test_a_slow_refresh_is_not_requested_twice(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    resume(page)
    waiting: list[Any] = []
    page.route("**/pgbus/", lambda route: waiting.append(route))
    asked = asks(page)
    with page.expect_request("**/pgbus/"):
        clocked.run_for(5_000)
    clocked.run_for(14_000)
    assert len(asked) == 1
    page.locator(BUTTON).click()  # which ends it, too
    at_rest(page)
    page.unroute("**/pgbus/")
    resume(page)
    assert len(asked) == 2
    assert page.locator(".pgbus-refresh [role=status]").inner_text() == ""


def test_a_refresh_that_never_answers_is_aborted_and_reported(calm: None, clocked: Any, opened: Any) -> None:
    page = opened(overview())
    resume(page)
    page.route("**/pgbus/", lambda route: None)
    with page.expect_request("**/pgbus/"):
        clocked.run_for(5_000)
    clocked.run_for(20_000)
    at_rest(page)
    assert page.locator(".pgbus-refresh [role=status]").inner_text().startswith("The page could not be refreshed")
    page.unroute("**/pgbus/")
    turn(page, clocked)
    assert page.locator(".pgbus-refresh [role=status]").inner_text() == ""


def test_the_workers_page_refreshes_itself(strict: None, clocked: Any, opened: Any, complaints: list[str]) -> None:
    WorkerFactory(name="web", pid=1)
    page = opened(reverse("admin:pgbus_worker_changelist"))
    page.locator(BUTTON).click()  # The test browser prefers reduced motion, so refreshing starts paused.
    at_rest(page)  # The next refresh is scheduled only after this one has ended.
    WorkerFactory(name="web", pid=2)
    clocked.run_for(5000)
    page.get_by_text("web:2").wait_for()
    keep(page, "workers")
    assert complaints == []
