"""A large action continues by itself, can be stopped, and also works without JavaScript."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from django_pgbus.admin.jobs import selection
from django_pgbus.models import Archived, DeadLetter, Message
from tests.browser.checks import NARROW, keep, layout_faults, reach, stop_clock, violations
from tests.browser.shop import Shop
from tests.support.factories import ArchivedFactory, DeadLetterFactory
from tests.support.rows import now, payload

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]

LETTERS = 60  # in six parts
PAUSE = 800  # milliseconds between parts, as in progress.js


@pytest.fixture(autouse=True)
def small(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a request carry out ten."""
    monkeypatch.setattr(selection, "MAX_COUNT", 10)
    monkeypatch.setattr(selection, "JOBS_PER_TRANSACTION", 5)


@pytest.fixture
def letters(admin_user: Any) -> int:
    for number in range(LETTERS):
        DeadLetterFactory(died_at=now(), payload=payload(number))
    return LETTERS


def select_all(page: Any) -> None:
    """Ask to cancel all dead letters."""
    page.locator(".pgbus-matching button[value=discard]").click()
    page.wait_for_selector(".pgbus-confirm")
    assert f"Cancel {LETTERS} jobs?" in page.content()


def confirm(page: Any) -> None:
    page.locator(".pgbus-choice input[type=submit]").click()
    page.wait_for_selector(".pgbus-parts")
    page.wait_for_load_state()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_a_large_action_continues_by_itself_until_it_is_finished(
    scheme: str, letters: int, strict: None, opened: Any, complaints: list[str]
) -> None:
    page = opened(reverse("admin:pgbus_deadletter_changelist"), scheme)
    select_all(page)
    keep(page, "confirm-parts")
    assert layout_faults(page) + violations(page) == []
    confirm(page)
    page.get_by_text("Finished: 60 done.").wait_for()
    keep(page, f"progress-over-{scheme}")
    assert layout_faults(page) + violations(page) == []
    assert Archived.objects.filter(outcome="discarded").count() == letters
    assert complaints == []


def test_a_large_action_can_be_stopped_and_resumed(letters: int, strict: None, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_deadletter_changelist"))
    select_all(page)
    stop_clock(page)
    confirm(page)
    page.wait_for_function("() => document.activeElement.matches('[data-pgbus-stop]')")
    page.keyboard.press("Enter")
    page.get_by_text("Stopped.").wait_for()
    left = DeadLetter.objects.count()
    assert 0 < left < LETTERS, "the part that was under way is the last one"
    page.clock.run_for(10 * PAUSE)
    page.clock.resume()
    page.set_viewport_size(NARROW)
    keep(page, "narrow-progress")
    assert layout_faults(page) + violations(page) == []
    assert DeadLetter.objects.count() == left
    assert page.locator("[data-pgbus-continue]").is_visible()
    page.locator("[data-pgbus-continue]").click()
    page.get_by_text("Finished: 60 done.").wait_for()


def test_without_javascript_the_user_continues_a_large_action_by_hand(letters: int, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_deadletter_changelist"))
    page.route("**/pgbus/progress.js", lambda route: route.fulfill(body="", content_type="text/javascript"))
    select_all(page)
    confirm(page)
    assert not page.locator("[data-pgbus-stop]").is_visible()
    keep(page, "progress-without-script")
    for said in ("20 of 60 done.", "30 of 60 done."):
        reach(page, "[data-pgbus-continue]")
        page.keyboard.press("Enter")
        page.get_by_text(said).wait_for()
    assert DeadLetter.objects.count() == 30


def test_an_action_on_jobs_of_several_states_works_without_a_mouse(shop: Shop, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_message_changelist"))
    page.locator("select[name=action]").select_option("redrive")
    for job in (shop.dead, shop.retrying):
        reach(page, f"input.action-select[value='{job.pk}']")
        page.keyboard.press("Space")
    assert "2 of 50 selected" in page.content()
    page.locator("button[name=index]").focus()
    page.keyboard.press("Enter")
    page.wait_for_selector(".pgbus-confirm")
    keep(page, "confirm-mixed")
    assert "1 of the selected jobs is left unchanged" in page.content()
    reach(page, ".pgbus-choice input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_selector(".messagelist")
    assert "1 job was queued for a retry." in page.content()
    assert Message.objects.filter(pk=shop.dead.pk).exists()


def test_a_rerun_of_all_matches_ends_by_saying_what_it_left_out(opened: Any) -> None:
    for outcome in ["succeeded", "skipped"] * 4:
        ArchivedFactory(outcome=outcome)
    page = opened(reverse("admin:pgbus_message_changelist") + "?state=finished")
    keep(page, "rerun-list")
    page.locator(".pgbus-matching button[value=rerun]").click()
    page.wait_for_selector(".pgbus-confirm")
    page.emulate_media(color_scheme="dark")
    keep(page, "rerun-confirm")
    page.set_viewport_size(NARROW)
    confirm(page)
    page.wait_for_selector("text=4 jobs are left out")
    keep(page, "rerun-finished")
    assert Message.objects.count() == 4
    page.emulate_media(color_scheme="light")
    page = opened(reverse("admin:pgbus_message_change", args=[Message.objects.earliest("id").id]))
    assert page.locator(".field-rerun_text a").is_visible()
    keep(page, "rerun-page")
