"""
The pages in their notable states: layout, accessibility and console errors, under the strictest Content-Security-Policy.

Each test creates one set of data and visits all its pages in one browser context.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.admin.conftest import long_up as stats_long_up  # noqa: F401
from tests.browser import states
from tests.browser.checks import NARROW, faults, hidden_sideways, keep, layout_faults, scrolling_tables
from tests.support.sessions import execute

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [
    pytest.mark.usefixtures("long_server_uptime"),
    pytest.mark.browser,
    pytest.mark.timeout(600),
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.usefixtures("strict"),
]

PAGES = {  # by the fixture that creates their data
    "shop": states.OF_JOBS,
    "batches": states.OF_BATCHES,
    "events": states.OF_EVENTS,
    "streams": states.OF_STREAMS,
    "locked_shop": states.OF_LOCKS,
    "shop_with_runs": states.OF_RUNS,
    "incident": states.OF_INCIDENT,
    "calm": states.OF_NOTHING,
}
# test_every_page.py runs axe on one state of each page. These states have markup that it does not see.
OWN_MARKUP = {
    "jobs-none", "jobs-ready", "dead-letter-gone", "batch-failed", "event", "copy-dead", "rewind-refused",
    "confirm-rewind", "locks-found", "overview", "overview-empty", "jobs-filtered", "jobs-invalid-filter", "errors",
    "parked-for-key",
}  # fmt: skip
# No table of these pages scrolls sideways in a window 1280 pixels wide.
FITTING = {
    "jobs", "jobs-found", "batches", "events", "streams", "stream", "locks", "overview", "insights", "errors",
    "incident-workers", "incident-queues", "incident-dead-letters", "parked-for-key",
}  # fmt: skip
# Only these pages have a table that scrolls sideways on a phone: its figures are compared down the columns.
SCROLLING_NARROW = {"insights", "insights-day", "insights-week", "insights-task"}
CHECKED_NARROW = {
    "queues", "workers", "jobs", "jobs-found", "dead-letters", "batches", "batch", "batch-failed", "events", "event",
    "copy-masked", "copy-dead", "streams", "stream", "entry-masked", "rewind", "confirm-rewind", "locks", "parked",
    "job-parked", "confirm-release-running", "confirm-release-long", "overview", "insights", "insights-week",
    *states.OF_INCIDENT,
}  # fmt: skip


@pytest.fixture
def long_job_ids(transactional_db):
    """Give jobs ids of nine digits. Otherwise a table's width would depend on how many jobs earlier tests created."""
    [(before,)] = execute("SELECT nextval('pgbus_task_id')")
    execute("SELECT setval('pgbus_task_id', 100000000)")
    yield
    execute("SELECT setval('pgbus_task_id', %s)", [before])


@pytest.fixture(params=PAGES)
def addresses(request: pytest.FixtureRequest, long_job_ids) -> dict[str, str]:
    """The address of each page of one set of data, by name."""
    assert {name for pages in PAGES.values() for name in pages} >= OWN_MARKUP | FITTING | CHECKED_NARROW
    if request.param == "locked_shop":
        request.getfixturevalue("stats_long_up")
    data = request.getfixturevalue(request.param)
    return {name: address(data) for name, address in PAGES[request.param].items()}


def test_pages_have_no_layout_faults(addresses: dict[str, str], opened: Any, complaints: list[str]) -> None:
    """Check the main states. test_pages_have_no_accessibility_violations checks the layout of the others."""
    found = []
    for name, address in addresses.items():
        if name not in OWN_MARKUP | FITTING:
            continue
        page = opened(address)
        keep(page, f"{name}-light")
        scrolling = scrolling_tables(page) if name in FITTING else []
        found += [f"{name}: {fault}" for fault in scrolling + faults(page, complaints, axe=name in OWN_MARKUP)]
    assert not found, "\n".join(found)


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_pages_have_no_accessibility_violations(
    scheme: str, addresses: dict[str, str], opened: Any, complaints: list[str]
) -> None:
    found = []
    for index, (name, address) in enumerate(addresses.items()):
        page = opened(address, scheme)
        keep(page, f"{name}-{scheme}")
        # Only colours differ in the dark theme, so one page is enough for the parts that repeat.
        found += [f"{name}: {fault}" for fault in faults(page, complaints, whole=scheme == "light" or index == 0)]
    assert not found, "\n".join(found)


def test_pages_fit_a_narrow_screen(addresses: dict[str, str], opened: Any, page: Any, complaints: list[str]) -> None:
    page.set_viewport_size(NARROW)
    found = []
    for name, address in addresses.items():
        keep(opened(address), f"narrow-{name}")
        sideways = hidden_sideways(page) + ([] if name in SCROLLING_NARROW else scrolling_tables(page))
        found += [f"{name}: {fault}" for fault in sideways + faults(page, complaints, axe=name in CHECKED_NARROW)]
    assert not found, "\n".join(found)


def test_the_layout_check_reports_broken_layouts(calm: None, opened: Any) -> None:
    page = opened(states.OF_JOBS["jobs"](None))
    assert layout_faults(page) == []
    for selector, style in (
        ("div:has(> .pgbus-tabs)", "display: flex"),
        ("#toolbar", "width: 50%"),
        ("#toolbar", "margin-top: -40px"),
        ("#toolbar", "width: 200vw"),
    ):
        block = page.locator(selector)
        block.evaluate("(one, style) => { one.style.cssText = style }", style)
        assert layout_faults(page), style
        block.evaluate("one => { one.style.cssText = '' }")
