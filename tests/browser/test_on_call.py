"""
The commonest on-call tasks. Each starts on the overview and takes at most three clicks, plus a confirmation.

Typing into a field counts as one click, for focusing the field. The test of the list's filters starts on the list.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any
from urllib.parse import urljoin

import pytest

from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from tests.browser import states
from tests.browser.checks import NARROW, faults, hidden_sideways, keep, scrolling_tables
from tests.browser.incident import TOKEN, Incident
from tests.browser.on_call import Operator
from tests.support import rows
from tests.support.factories import DeadLetterFactory, DelayedFactory

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [
    pytest.mark.browser,
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.usefixtures("strict"),
]


@pytest.fixture(params=["desktop", "phone"])
def operator(request: pytest.FixtureRequest, incident: Incident, opened: Any, page: Any) -> Operator:
    if request.param == "phone":
        page.set_viewport_size(NARROW)
    return Operator(opened(states.overview()))


def ids(jobs: Iterable[Any]) -> set[int]:
    return {job.pk for job in jobs}


def test_find_out_why_an_order_is_stuck(operator: Operator, incident: Incident) -> None:
    page, stuck = operator.page, incident.stuck
    operator.search("42")
    # If a job happens to have the id 42, it matches too.
    assert set(operator.listed()) - {42} == {stuck.pk} - {42}
    row = operator.row_of(stuck)
    assert "order_id=42" in row.inner_text()
    assert "BrokenRow" in row.inner_text()
    assert TOKEN not in page.content()

    operator.click(row.locator(".field-job a"))
    assert f"/delayed/{stuck.pk}/" in page.url
    assert "BrokenRow" in page.locator(".pgbus-last-error").inner_text()
    assert TOKEN not in page.content()

    page.go_back()
    operator.search(TOKEN)
    assert operator.listed() == []


def test_retry_one_tasks_failures_of_the_last_hour(operator: Operator, incident: Incident) -> None:
    page = operator.page
    # The task has failed in the last hour for two more causes: one job is dead, and one is waiting for a retry.
    failure = {"task": incident.recent[0].task, "queue": "mail", "payload": rows.payload(invoice="INV-X")}
    errors = [rows.error(exception="builtins.OSError", failed_at=rows.now().isoformat())]
    others = [DeadLetterFactory(**failure, errors=errors), DelayedFactory(**failure, reason="retry", errors=errors)]
    page.reload()
    assert page.url.endswith(states.overview())
    operator.click(page.locator(f".pgbus-warnings a[href$='?task={incident.recent[0].task}']"))
    operator.click(page.get_by_role("link", name="Last hour"))
    assert page.locator(".pgbus-errors tbody tr").count() == 3
    operator.click(page.locator(".pgbus-retry-all"))
    assert Message.objects.filter(queue="mail").count() == 0
    operator.confirm()
    assert ids(Message.objects.filter(queue="mail")) == ids([*incident.recent, *others])
    assert ids(DeadLetter.objects.all()) == ids([*incident.earlier, incident.other_error, *incident.reminders])


def test_the_checkbox_that_selects_all_has_a_label_on_a_phone(incident: Incident, opened: Any, page: Any) -> None:
    page.set_viewport_size(NARROW)
    for model in ("message", "deadletter"):
        opened(states.listed(model)(None))
        page.locator("label[for=action-toggle]").click()
        assert page.locator(".action-select:checked").count() == page.locator(".action-select").count() > 0


def test_redrive_the_jobs_that_match_a_filter(operator: Operator, incident: Incident) -> None:
    page = operator.page
    page.goto(urljoin(page.url, states.listed("deadletter")(None)))
    operator.click(operator.row_of(incident.recent[0]).locator("a[href*='task=']").first)
    operator.click(page.locator(".pgbus-presets a[href*='since=1h']"))
    assert set(operator.listed()) == ids(incident.recent)
    operator.click(page.locator(".pgbus-matching button[value=redrive]"))
    operator.confirm()
    assert ids(Message.objects.filter(queue="mail")) == ids(incident.recent)


def test_see_what_is_failing_and_discard_one_cause(operator: Operator, incident: Incident) -> None:
    page = operator.page
    operator.open("error")
    groups = page.locator(".pgbus-errors tbody tr")
    assert groups.locator(".pgbus-number").all_inner_texts() == ["5", "2", "1", "1"]
    for fact in ("SMTPServerDisconnected", "mail.py", "56", incident.recent[0].task):
        assert fact in groups.first.inner_text()

    operator.click(groups.first.locator("a.button[href*='/discard/']"))
    operator.confirm()
    assert ids(Archived.objects.filter(outcome="discarded")) == ids([*incident.recent, *incident.earlier])
    assert ids(DeadLetter.objects.all()) == ids([incident.other_error, *incident.reminders])


def test_on_call_retry_all_jobs_of_one_error(operator: Operator, incident: Incident) -> None:
    operator.open("error")
    operator.click(operator.page.locator(".pgbus-errors tbody tr").first.locator("a.button[href*='/retry/']"))
    keep(operator.page, "confirm-error-group")
    operator.click(operator.page.locator(".pgbus-confirm input[type=submit]"))
    assert ids(Message.objects.filter(queue="mail")) == ids([*incident.recent, *incident.earlier])


def test_on_call_stop_a_running_job(operator: Operator, incident: Incident) -> None:
    operator.click(operator.page.locator("#content a[href*='state=running']:visible").first)
    operator.click(operator.row_of(incident.running).locator("a[href$='/discard/']"))
    operator.click(operator.page.locator(".pgbus-confirm input[type=submit]"))
    keep(operator.page, "job-being-cancelled")
    assert ids(Message.objects.filter(discard_requested=True)) == {incident.running.pk}


def test_read_a_traceback(operator: Operator, incident: Incident) -> None:
    page = operator.page
    operator.open("error")
    operator.click(page.locator("tbody tr", has_text="KeyError").locator("a[href*='/change/']"))
    traceback, arguments = page.locator(".pgbus-traceback"), page.locator(".field-arguments")
    assert 'invoice["billing_address"]' in traceback.inner_text()
    assert "INV-F" in arguments.inner_text()
    # A phone has room for only one of them on its first screen.
    for block in [traceback] if page.viewport_size == NARROW else [traceback, arguments]:
        box = block.bounding_box()
        assert box["y"] + box["height"] <= page.viewport_size["height"]


def test_see_which_worker_runs_what(operator: Operator, incident: Incident) -> None:
    page = operator.page
    operator.open("worker")
    jobs = page.locator(f"#worker-{incident.worker.id} .pgbus-worker-jobs li")
    assert jobs.count() == 1
    assert "2\N{NO-BREAK SPACE}h" in jobs.inner_text()

    operator.click(jobs.get_by_role("link"))
    assert f"/message/{incident.running.pk}/" in page.url
    operator.click(page.locator("#content a[href*='/worker/']").first)
    assert page.locator("tr:target").get_attribute("id") == f"worker-{incident.worker.id}"


def test_see_what_runs_tonight(operator: Operator, incident: Incident) -> None:
    operator.open("delayed")
    assert operator.listed() == [job.pk for job in (incident.stuck, *incident.tonight, incident.newsletters[-1])]


def test_purge_a_queue(operator: Operator, incident: Incident) -> None:
    page = operator.page
    operator.open("queuestate")
    operator.click(page.locator("a.button[href$='/newsletters/purge/']"))
    assert "2 parked jobs" in page.locator("#content").inner_text()
    assert not Archived.objects.exists()
    page.locator("#id_number_typed").fill(str(len(incident.newsletters)))
    operator.confirm()
    assert ids(Archived.objects.filter(outcome="discarded")) == ids(incident.newsletters)
    assert ids(BlockedExecution.objects.all()) == ids(incident.parked)
    assert ids(Delayed.objects.all()) == ids([incident.stuck, *incident.tonight])
    assert "2 parked jobs" in page.locator(".messagelist").inner_text()


def test_read_an_error_and_redrive_its_job_on_a_phone(incident: Incident, opened: Any, page: Any) -> None:
    page.set_viewport_size(NARROW)
    operator, letter = Operator(opened(states.overview())), incident.other_error
    operator.open("error")
    operator.click(page.locator("tbody tr", has_text="KeyError").locator("a[href*='/change/']"))
    operator.click(page.locator("a[href*='/redrive/']"))
    operator.confirm()
    assert ids(Message.objects.filter(queue="mail")) == {letter.pk}


def test_no_on_call_page_scrolls_sideways_on_a_phone(
    incident: Incident, opened: Any, page: Any, complaints: list[str]
) -> None:
    page.set_viewport_size(NARROW)
    found = []
    for name, address in states.OF_INCIDENT.items():
        opened(address(incident))
        problems = scrolling_tables(page) + hidden_sideways(page) + faults(page, complaints, axe=False)
        found += [f"{name}: {problem}" for problem in problems]
    assert not found, "\n".join(found)


def test_cards_are_still_a_table_for_screen_readers(incident: Incident, opened: Any, page: Any) -> None:
    def cells() -> list[str]:
        """Read the browser's own accessibility tree, because Playwright derives roles from the markup alone."""
        nodes = page.context.new_cdp_session(page).send("Accessibility.getFullAXTree")["nodes"]
        roles = [node["role"]["value"] for node in nodes if not node["ignored"]]
        return sorted(role for role in roles if role in {"table", "row", "columnheader", "rowheader", "cell"})

    opened(states.OF_INCIDENT["incident-queues"](incident))
    page.locator("#nav-sidebar").evaluate("sidebar => sidebar.remove()")  # It has tables, and a phone hides it.
    wide = cells()
    page.set_viewport_size(NARROW)
    assert page.locator("tbody td").last.evaluate("cell => getComputedStyle(cell).display") != "table-cell"
    assert cells() == wide != []
