"""Admin actions work without a mouse."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from django_pgbus.models import Archived, Cursor, DeadLetter, EntryException, Message, QueueState, Subscription
from tests.browser.batched import Batches
from tests.browser.checks import reach
from tests.browser.published import Published
from tests.browser.shop import Shop
from tests.browser.streamed import Streamed

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


def test_a_dead_letter_is_redriven_from_its_page(shop: Shop, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_deadletter_change", args=[shop.dead.pk]))
    reach(page, "a[href$='/redrive/']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/redrive/")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/message/{shop.dead.pk}/change/")
    assert "1 job was queued for a retry." in page.content()
    assert Message.objects.filter(pk=shop.dead.pk).exists()


def test_an_action_can_be_cancelled(shop: Shop, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_deadletter_discard", args=[shop.dead.pk]))
    reach(page, "a.pgbus-back")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/deadletter/{shop.dead.pk}/change/")
    assert DeadLetter.objects.filter(pk=shop.dead.pk).exists()


def test_jobs_are_discarded_from_the_list(shop: Shop, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_message_changelist", query={"q": shop.ready.pk}))
    reach(page, "select[name=action]")
    page.keyboard.type("Cancel")
    reach(page, "input.action-select")
    page.keyboard.press("Space")
    page.keyboard.press("Shift+Tab")
    page.locator("button[name=index]").focus()
    page.keyboard.press("Enter")
    page.wait_for_selector(".pgbus-confirm")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_selector(".messagelist")
    assert Archived.objects.get(pk=shop.ready.pk).outcome == "discarded"


def test_a_queue_is_paused(shop: Shop, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_queuestate_changelist"))
    reach(page, "a.button[href*='imports/pause']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/pause/")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url("**/queuestate/")
    assert QueueState.objects.get(queue="imports").paused_by == "admin"


def test_a_handler_is_unbound(events: Published, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_subscription_changelist"))
    reach(page, "a[href='#subscriptions']")
    page.keyboard.press("Enter")
    reach(page, "a.button[href*='unbind/?handler=tests.admin.handlers.audit']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/unbind/**")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url("**/subscription/")
    assert "Handler tests.admin.handlers.audit was unbound from orders.#." in page.content()
    assert not Subscription.objects.filter(pk=events.subscription.pk).exists()


def test_an_event_copy_is_found_and_redriven(events: Published, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_subscription_changelist"))
    reach(page, f".pgbus-copy a[href*='q={events.dead.event_id}']")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/subscription/?q={events.dead.event_id}")
    reach(page, "a.button[href$='/redrive/']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/redrive/")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/message/{events.dead.pk}/change/")
    assert Message.objects.get(pk=events.dead.pk).event_id == events.dead.event_id


def test_a_group_is_rewound_to_a_position(streams: Streamed, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_streamlog_change", args=[streams.ledger.pk]))
    reach(page, "a[href*='/rewind/'][href$='group=totals']")
    page.keyboard.press("Enter")
    page.wait_for_url("**/rewind/?**")
    reach(page, "#pgbus-position")
    page.keyboard.type("55000")
    page.keyboard.press("Enter")
    page.wait_for_url("**position=55000**")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url("**/change/")
    assert "Group totals was rewound to position 55,000" in page.content()
    assert Cursor.objects.get(group=streams.totals).claimed == 55_000


def test_failed_entries_are_chosen_and_discarded(streams: Streamed, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_streamlog_change", args=[streams.ledger.pk]))
    reach(page, f"input[name=entry][value='{streams.masked.pk}']")
    page.keyboard.press("Space")
    reach(page, "input[type=submit][formaction$='/discard/']")
    page.keyboard.press("Enter")
    page.wait_for_url(f"**/discard/?*entry={streams.masked.pk}")
    reach(page, "input[type=submit]")
    page.keyboard.press("Enter")
    page.wait_for_url("**/change/")
    assert not EntryException.objects.filter(pk=streams.masked.pk).exists()


def test_from_the_batches_to_a_member_without_a_mouse(batches: Batches, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_batch_changelist"))
    for selector, url in (
        (f"a[href*='/batch/{batches.open.pk}/change/']", f"**/batch/{batches.open.pk}/change/**"),
        (".pgbus-cards a[href*='state=ready']", "**/message/?state=ready&batch=*"),
        (f"a[href*='/message/{batches.member.pk}/change/']", f"**/message/{batches.member.pk}/change/**"),
        (f".field-member_of a[href*='/batch/{batches.open.pk}/change/']", f"**/batch/{batches.open.pk}/change/**"),
    ):
        reach(page, selector)
        page.keyboard.press("Enter")
        page.wait_for_url(url)
