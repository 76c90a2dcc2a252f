"""Actions on locks and parked jobs work with the mouse and the keyboard."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse
from playwright.sync_api import expect

from django_pgbus.models import Archived, BlockedExecution, Slot, UniquenessKey
from django_pgbus.testing import run_enqueued
from tests.admin.conftest import long_up as stats_long_up  # noqa: F401
from tests.browser.checks import keep, reach
from tests.browser.locked import ODD, LockedShop, held_key
from tests.browser.states import locks
from tests.support.constrained import enqueue, one, run
from tests.support.queueing import state

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [
    pytest.mark.usefixtures("long_server_uptime"),
    pytest.mark.browser,
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.usefixtures("stats_long_up"),
]


@pytest.fixture
def shop(locked_shop: LockedShop) -> LockedShop:
    return locked_shop


def test_a_running_holder_is_released_after_the_force_confirmation(shop: LockedShop, opened: Any) -> None:
    page = opened(locks(q=shop.running))
    reach(page, "a[href*='/release/']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/release/?key=*")
    assert "probably still running" in page.locator(".pgbus-stern").inner_text()
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**{locks(q=shop.running)}")
    assert "3 slots were released." in page.content()
    assert Slot.objects.filter(key=shop.running, leased_until__isnull=False).count() == 0


def test_an_action_works_for_a_key_with_newlines_and_markup(shop: LockedShop, opened: Any) -> None:
    for decision, button in (("discard_parked", "Discard 2 parked jobs"), ("discard_lock", "Release lock")):
        page = opened(locks(q=ODD))
        reach(page, f"a[href*='/{decision}/'][aria-label*='label']")
        page.keyboard.press("Enter")
        page.wait_for_url(f"**/{decision}/?key=*")
        assert ODD in page.locator("p.pgbus-key code").inner_text()
        reach(page, "input[type=submit]")
        assert page.evaluate("() => document.activeElement.value") == button
        page.keyboard.press("Enter")
        page.wait_for_url(f"**{locks(q=ODD)}")
    assert not BlockedExecution.objects.filter(key=ODD).exists()
    assert not UniquenessKey.objects.filter(key=ODD).exists()


def test_an_action_can_be_cancelled(shop: LockedShop, opened: Any) -> None:
    page = opened(locks("discard_parked", key=shop.running))
    reach(page, "a.pgbus-back")
    page.keyboard.press("Enter")
    page.wait_for_url("**/semaphore/")
    assert BlockedExecution.objects.filter(key=shop.running).count() == 37


def test_a_lock_links_to_its_parked_jobs_and_their_pages(shop: LockedShop, opened: Any) -> None:
    page = opened(locks())
    page.locator("#searchbar").focus()
    page.keyboard.type(shop.running)
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/semaphore/?q={shop.running}")
    reach(page, "a[href*='state=parked'][aria-label]")
    page.keyboard.press("Enter")
    page.wait_for_url("**/blockedexecution/?*")
    reach(page, f"a[href*='/{shop.parked.pk}/change/']")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/blockedexecution/{shop.parked.pk}/change/**")
    reach(page, "a[href$='/discard/']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/discard/")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/archived/{shop.parked.pk}/change/**")
    assert Archived.objects.get(pk=shop.parked.pk).outcome == "discarded"


def test_a_key_takes_three_lines_and_links_to_its_other_holders(opened: Any) -> None:
    held_key("gateway", 4, waiting=4, parked=2)
    page = opened(locks())
    expect(page.locator(".pgbus-holder .pgbus-line")).to_have_count(3)
    assert page.locator("#pgbus tbody tr").bounding_box()["height"] < 80
    keep(page, "calm-key")

    page.get_by_role("link", name="and 3 more").click()
    expect(page.locator(".pgbus-holders a")).to_have_count(4)


def test_on_call_free_a_stuck_lock(shop: LockedShop, opened: Any) -> None:
    page = opened(reverse("admin:app_list", args=["pgbus"]))
    page.locator("#nav-sidebar").get_by_role("link", name="Locks", exact=True).click()
    page.get_by_role("link", name=f"Release {shop.running}", exact=True).click()
    page.locator(".pgbus-confirm input[type=submit]").click()
    page.wait_for_selector(".messagelist .success")
    assert not Slot.objects.filter(key=shop.running, leased_until__isnull=False).exists()


def test_an_order_number_leads_to_the_holder_whose_release_lets_the_parked_jobs_run(opened: Any) -> None:
    holder, *waiting = (enqueue(one, "ProcessOrder-4711") for _ in range(3))
    run()
    enqueue(one, "ProcessOrder-4712")
    page = opened(reverse("admin:app_list", args=["pgbus"]))
    page.locator("#nav-sidebar").get_by_role("link", name="Locks", exact=True).click()
    page.get_by_role("textbox", name="Find a key").fill("4711")
    page.keyboard.press("Enter")
    page.wait_for_url("**/semaphore/?q=4711")
    page.locator(".pgbus-holders a").click()
    page.wait_for_url(f"**/message/{holder}/change/")

    page.go_back()
    page.get_by_role("link", name="Release ProcessOrder-4711").click()
    assert [state(id) for id in waiting] == ["parked"] * 2
    page.locator(".pgbus-confirm input[type=submit]").click()
    page.wait_for_selector(".messagelist .success")
    run_enqueued()

    page = opened(reverse("admin:pgbus_message_changelist", query={"q": "Order-4711", "state": "succeeded"}))
    assert {int(id) for id in page.locator(".field-job").all_inner_texts()} >= set(waiting)


def test_discarding_one_key_leaves_the_other_untouched(opened: Any) -> None:
    jobs = {key: [enqueue(one, key) for _ in range(3)] for key in ("order-471", "order-4711")}
    page = opened(locks(q="471"))
    assert page.get_by_role("checkbox").count() == 0
    page.get_by_role("link", name="Discard parked jobs of order-471", exact=True).click()
    page.locator(".pgbus-confirm input[type=submit]").click()
    page.wait_for_selector(".messagelist .success")

    assert page.get_by_role("link", name="2 parked for order-4711").inner_text() == "2"
    assert [state(id) for id in jobs["order-471"]] == ["ready", "discarded", "discarded"]
    assert [state(id) for id in jobs["order-4711"]] == ["ready", "parked", "parked"]


def test_parked_jobs_shows_six_holders_at_once_and_leads_to_release(opened: Any, page: Any) -> None:
    jobs = {key: [enqueue(one, key) for _ in range(4)] for key in ("order-4711", "order-4712")}
    page.set_viewport_size({"width": 1280, "height": 800})
    opened(reverse("admin:app_list", args=["pgbus"]))
    page.get_by_role("link", name="Parked jobs", exact=True).click()
    expect(page.locator("#nav-sidebar [aria-current]")).to_have_text("Parked jobs")
    expect(page.locator("#changelist-search input[type=text]:visible")).to_have_count(1)
    expect(page.locator(".field-holder a")).to_have_text([f"Job {ids[0]}" for ids in jobs.values() for _ in ids[1:]])
    expect(page.locator(".field-holder").last).to_be_in_viewport(ratio=1)

    page.get_by_role("link", name="order-4711").first.click()
    expect(page.locator(".field-job")).to_have_text([str(id) for id in jobs["order-4711"][1:]])
    page.get_by_role("link", name="Release", exact=True).click()
    page.locator(".pgbus-confirm input[type=submit]").click()
    page.wait_for_selector(".messagelist .success")
    assert [state(ids[1]) for ids in jobs.values()] == ["ready", "parked"]
