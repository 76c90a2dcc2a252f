"""An operator sees the shares of a key, and pauses or discards one without touching those with similar names."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import expect

from django_pgbus import limits_concurrency, set_concurrency_limit, set_share_weight, task
from tests.browser.checks import faults, hidden_sideways, keep
from tests.browser.states import locks
from tests.support.constrained import enqueue
from tests.support.queueing import state

pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


@limits_concurrency(to=3, key="documents", share_by=lambda customer: customer, each=2)
@task
def summarize(customer: str) -> None: ...


@pytest.mark.parametrize("width", [1280, 375])
def test_one_share_is_discarded_and_another_paused(opened: Any, page: Any, complaints: list[str], width: int) -> None:
    def check(name: str) -> None:
        keep(page, f"shares-{name}-{width}")
        assert faults(page, complaints) + hidden_sideways(page) == []

    def press(name: str) -> None:
        page.get_by_role("link", name=name, exact=True).first.click()

    set_share_weight("documents", "Nordic", 3)
    for customer in ["Acme"] * 6 + ["Globex International Holdings and Partners Limited"]:
        enqueue(summarize, customer)
    set_concurrency_limit("documents", 0, share="Initech")
    jobs = {name: [enqueue(summarize, name) for _ in range(2)] for name in ("Nordic", "Nordic AS", "nordic as")}
    page.set_viewport_size({"width": width, "height": 800})
    opened(locks())
    check("all-keys")
    press("Shares of documents")
    check("of-key")

    press("Discard parked jobs of Nordic AS")
    expect(page.locator(".pgbus-confirm")).to_contain_text("Only the jobs of share “Nordic AS”")
    check("confirmation")
    page.get_by_role("button", name="Discard 2 parked jobs").click()
    expect(page.locator(".messagelist .success")).to_contain_text("2 parked jobs were discarded")
    assert {name: [state(id) for id in ids] for name, ids in jobs.items()} == {
        "Nordic": ["parked"] * 2,
        "Nordic AS": ["discarded"] * 2,
        "nordic as": ["parked"] * 2,
    }

    page.get_by_role("textbox", name="Find a share").fill("nordic as")
    page.keyboard.press("Enter")
    expect(page.locator("[aria-labelledby=shares] tbody th")).to_have_text(["nordic as"])
    press("Pause nordic as")
    check("pause")
    page.get_by_role("button", name="Pause").click()
    expect(page.locator("[aria-labelledby=shares] tbody")).to_contain_text("share paused")
    check("paused")
    press("2 parked for nordic as")
    expect(page.locator(".field-job")).to_have_count(2)
    assert sorted(map(int, page.locator(".field-job").all_inner_texts())) == jobs["nordic as"]
