"""A list shows enough of the arguments to tell jobs apart, and its filters are not clipped."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from tests.browser.checks import keep, scrolling_tables
from tests.browser.locked import held_key
from tests.support.factories import BlockedExecutionFactory, DeadLetterFactory, RunningMessageFactory, WorkerFactory
from tests.support.rows import payload

pytestmark = pytest.mark.django_db(transaction=True, databases="__all__")

SHOP = "f30ebb64-3715-4f0c-9c53-fd5a8c1e7b20"
KEY = f"storefront-api:{SHOP}"
LONG_ID = 1_234_567_890  # It widens the column of ids.
IS_CUT = "element => element.scrollWidth > element.clientWidth"
MISSING_PIXELS = """select => {
    const shown = select.offsetWidth;
    select.style.cssText = "width: max-content; max-width: none";
    return select.offsetWidth - shown;
}"""


@pytest.mark.parametrize("model", ["message", "blockedexecution", "deadletter"])
def test_the_argument_after_a_uuid_is_visible(model: str, opened: Any, page: Any) -> None:
    worker = WorkerFactory(name="worker-imports-7d9f8c6b5d-x2k4q:0").id
    call = {"queue": "integrations_storefront", "payload": payload(SHOP, "SKU-70001")}
    held_key(KEY, 1, running=1, worker=worker, parked=1)
    BlockedExecutionFactory(id=LONG_ID, key=KEY, **call)
    RunningMessageFactory(id=LONG_ID + 1, worker=worker, **call)
    DeadLetterFactory(id=1_234_567, **call)

    page.set_viewport_size({"width": 1440, "height": 900})
    opened(reverse(f"admin:pgbus_{model}_changelist"))
    keep(page, f"uuid-arguments-{model}")
    assert not page.locator(".pgbus-arguments", has_text="SKU-70001").first.evaluate(IS_CUT)

    page.set_viewport_size({"width": 1280, "height": 900})
    assert scrolling_tables(page) == []


@pytest.mark.parametrize("width", [1280, 390])
def test_the_menus_of_the_filters_are_not_clipped(width: int, opened: Any, page: Any) -> None:
    page.set_viewport_size({"width": width, "height": 900})
    opened(reverse("admin:pgbus_archived_changelist"))
    page.locator(".pgbus-folded-filters").evaluate("filters => filters.open = true")
    keep(page, f"filters-{width}")
    assert [menu.evaluate(MISSING_PIXELS) for menu in page.locator(".pgbus-filters select").all()] == [0, 0]
