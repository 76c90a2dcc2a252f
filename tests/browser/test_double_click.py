"""A form is sent once, with its button's value, and works again whenever the user is left on its page."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from django_pgbus.admin.jobs import selection
from django_pgbus.models import Schedule
from tests.admin.tasks import import_order
from tests.browser.checks import stop_clock
from tests.support.factories import ArchivedFactory, DeadLetterFactory

pytestmark = pytest.mark.django_db(transaction=True, databases="__all__")

# Playwright waits for a pending navigation, so the steps that happen during one are a single script.
COUNT_SUBMISSIONS = """async (button, steps) => {
    let sent = 0;
    addEventListener("submit", (event) => { sent += !event.defaultPrevented; });
    for (const step of steps) {
        if (step === "click") button.click();
        if (step === "stop") {
            await new Promise((resolve) => navigation.addEventListener("navigate", () => setTimeout(resolve)));
            window.stop();
        }
        if (step === "back") dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }));
    }
    return sent;
}"""


@pytest.fixture(autouse=True)
def schedulable(settings: Any) -> None:
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "SCHEDULABLE_TASKS": [import_order.module_path]}


def submissions(page: Any, button: str, *steps: str) -> int:
    """Return how often the steps send the button's form, to a server that does not answer."""
    page.route("**/admin/**", lambda route: None)
    return page.locator(button).first.evaluate(COUNT_SUBMISSIONS, steps)


@pytest.mark.parametrize("form", ["confirmation", "schedule", "selection"])
def test_a_second_click_sends_nothing(form: str, opened: Any) -> None:
    DeadLetterFactory()
    url, button = {
        "confirmation": (
            reverse("admin:pgbus_archived_rerun", args=[ArchivedFactory().pk]),
            ".pgbus-choice [type=submit]",
        ),
        "schedule": (reverse("admin:pgbus_schedule_add"), "[name=_save]"),
        "selection": (reverse("admin:pgbus_deadletter_changelist"), ".pgbus-matching button[name=action]"),
    }[form]
    assert submissions(opened(url), button, "click", "click") == 1


@pytest.mark.parametrize("step", ["stop", "back"])
def test_a_form_works_once_more_after(step: str, opened: Any) -> None:
    page = opened(reverse("admin:pgbus_schedule_add"))
    assert submissions(page, "[name=_save]", "click", step, "click", "click") == 2


def test_a_form_works_after_an_error_and_after_back_and_sends_its_button(opened: Any) -> None:
    page = opened(reverse("admin:pgbus_schedule_add"))
    page.click("[name=_save]")
    page.wait_for_selector(".errornote")
    page.go_back()

    page.click("[name=_save]")
    page.wait_for_selector(".errornote")
    for field, value in {"name": "weekly import", "cron": "0 8 * * MON", "args": "[7]"}.items():
        page.fill(f"#id_{field}", value)
    page.click("[name=_preview]")
    page.wait_for_selector(".pgbus-slots")
    assert not Schedule.objects.exists()

    page.dblclick("[name=_save]")
    page.wait_for_selector("a[href$='/pause/']")
    assert Schedule.objects.count() == 1


def test_a_double_click_on_stop_does_not_continue(opened: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selection, "MAX_COUNT", 2)
    DeadLetterFactory.create_batch(6)
    page = opened(reverse("admin:pgbus_deadletter_changelist"))
    page.click(".pgbus-matching button[value=discard]")
    page.wait_for_selector(".pgbus-confirm")
    stop_clock(page)
    page.click(".pgbus-choice [type=submit]")
    page.wait_for_selector("[data-pgbus-stop]")

    page.evaluate("addEventListener('submit', (event) => { event.preventDefault(); window.wasSent = true; })")
    page.dblclick("[data-pgbus-stop]")
    assert page.locator("[data-pgbus-continue]").is_visible()
    assert not page.evaluate("window.wasSent")


def test_run_again_is_sent_once_while_the_server_is_slow(opened: Any) -> None:
    page = opened(reverse("admin:pgbus_archived_rerun", args=[ArchivedFactory().pk]))
    box = page.locator(".pgbus-choice [type=submit]").bounding_box()
    held: list[Any] = []
    page.route("**/rerun/", lambda route: held.append(route))

    with page.expect_request("**/rerun/"):
        page.mouse.click(box["x"] + 8, box["y"] + 8)
    page.mouse.click(box["x"] + 8, box["y"] + 8)
    page.wait_for_timeout(500)  # Gives a second request the time to appear.

    (request,) = held
    request.continue_()
    page.wait_for_selector(".messagelist")
