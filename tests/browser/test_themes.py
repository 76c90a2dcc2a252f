"""The pages under Django's own admin, and again in a process for each admin theme."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from django.conf import settings

from django_pgbus.models import DeadLetter
from tests.browser.checks import keep
from tests.browser.visiting import each, gathered, name_of  # noqa: F401
from tests.support.scale.pages import Page

pytestmark = [pytest.mark.browser, pytest.mark.timeout(600)]
with_database = pytest.mark.django_db(transaction=True, databases="__all__")

THEME = settings.ADMIN_THEME
UNSTYLED = """() => [...document.querySelectorAll(
  ".pgbus-content :is(input[type=text], input[type=submit], select, .button, .pgbus-tools a)"
)].filter(one => {
  const style = getComputedStyle(one);
  return style.backgroundColor === "rgba(0, 0, 0, 0)" && style.borderTopWidth === "0px";
}).map(one => `unstyled: ${one.outerHTML.slice(0, 100)}`)"""


@pytest.fixture
def offline(page: Any, live_server: Any) -> None:
    """Answer requests to other hosts, such as for a theme's fonts, without sending them."""
    page.route(lambda url: not url.startswith(f"{live_server.url}/"), lambda route: route.fulfill(body=""))


def check(page: Any, name: str) -> None:
    page.wait_for_load_state()
    keep(page, f"{THEME or 'django'}-{name}")
    assert page.locator(".pgbus-content h1").is_visible()
    assert THEME or page.locator("#content h1").count() == 1
    assert page.evaluate(UNSTYLED) == []


@with_database
def test_jobs_can_be_selected_read_and_retried(shop: Any, offline: None, opened: Any) -> None:
    check(opened("/admin/pgbus/"), "overview")
    check(opened("/admin/pgbus/schedule/"), "schedules")
    page = opened("/admin/pgbus/deadletter/")
    boxes, chosen = page.locator("input.action-select"), page.locator("tr.selected input:checked")
    page.check("#action-toggle")
    assert chosen.count() == boxes.count() > 2
    boxes.last.click()
    assert not page.is_checked("#action-toggle")
    assert page.inner_text(".action-counter").startswith(f"{boxes.count() - 1} ")
    check(page, "list")
    boxes.first.click(modifiers=["Shift"])
    assert chosen.count() == 0

    job = boxes.first.get_attribute("value")
    opened(f"/admin/pgbus/deadletter/{job}/change/")
    check(page, "job")
    assert page.is_visible("#pgbus-last-error")
    page.get_by_role("link", name="Retry", exact=True).click()
    check(page, "confirmation")
    with page.expect_navigation():
        page.click(".pgbus-choice input[type=submit]")
    assert not DeadLetter.objects.filter(pk=job).exists()


@pytest.mark.skipif(not THEME, reason="no admin theme is installed in this process")
@with_database
def test_every_page_works(each: Iterator[Page], offline: None, opened: Any, complaints: list[str]) -> None:  # noqa: F811
    def visit(which: Page) -> list[str]:
        page = opened(which.address)
        keep(page, f"{THEME}-{name_of(which)}")
        found = [*complaints, *page.evaluate(UNSTYLED)]
        complaints.clear()
        is_ours = which.name != "index" and "history" not in which.name
        return found if page.is_visible(".pgbus-content h1" if is_ours else "body") else [*found, "no title"]

    assert gathered(each, visit) == {}


@pytest.mark.parametrize("theme", ["unfold", "jazzmin", "grappelli"])
def test_in_a_process_with(theme: str) -> None:
    """A theme takes over the admin when its app is loaded."""
    command = [sys.executable, "-m", "pytest", __file__, "-q", "-p", "no:cacheprovider", "--all"]
    env = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    env |= {"PGBUS_TEST_THEME": theme, "PGBUS_TEST_SUFFIX": f"{env.get('PGBUS_TEST_SUFFIX', '')}_{theme}"}
    ended = subprocess.run([*command, "-k", "not in_a_process"], env=env, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout[-5000:] + ended.stderr[-2000:]
    assert "2 passed" in ended.stdout
