"""The combined job list: every state with its reason, search by id, task and key, and actions on mixed selections."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

import pytest
from django.contrib.admin.models import CHANGE, LogEntry
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus.admin.common import limits
from django_pgbus.admin.jobs import paging
from django_pgbus.admin.jobs import tabs as job_tabs
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.storage.jobs import stats
from tests.admin.conftest import Login, Places
from tests.admin.seeding import seed
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    LeasedSlotFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.support.markup import outcomes
from tests.support.sessions import exceed_statement_timeout

pytestmark = pytest.mark.django_db

JOBS = "admin:pgbus_message_changelist"
SECOND = timedelta(seconds=1)


def page(client: Client, **query: Any) -> Any:
    response = client.get(reverse(JOBS, query=query))
    assert response.status_code == 200
    return response


def found(client: Client, **query: Any) -> list[int]:
    return [int(row["id"]) for row in page(client, **query).context["rows"]]


def by_id(client: Client, **query: Any) -> dict[int, dict[str, Any]]:
    return {int(row["id"]): row for row in page(client, **query).context["rows"]}


def notes(client: Client, **query: Any) -> list[str]:
    return [str(note["text"]) for note in page(client, **query).context["notes"]]


def told(response: Any) -> list[str]:
    return [str(message) for message in response.context["messages"]]


def decide(client: Client, name: str, *jobs: Any, **data: Any) -> Any:
    data = {"action": name, "_selected_action": [job.pk for job in jobs], "post": "yes", **data}
    return client.post(reverse(JOBS), data, follow=True)


# --- the list -------------------------------------------------------------------------------------------


def test_jobs_of_every_state_are_listed_newest_first(places: Places, admin_client: Client) -> None:
    jobs = [places.ready, places.running, places.delayed, places.dead, places.parked]
    assert found(admin_client) == sorted((job.pk for job in jobs), reverse=True)


def test_each_job_shows_why_it_waits(admin_client: Client) -> None:
    QueueStateFactory(queue="paused", paused_at=rows.now(), paused_by="anna")
    worker = WorkerFactory(queues="default,paused: 10")
    due = rows.now() + timedelta(hours=2)
    expected = {
        MessageFactory().pk: ("ready", "The job is waiting for the next free worker."),
        MessageFactory(queue="paused").pk: ("queue paused", "Queue paused is paused"),
        MessageFactory(queue="unserved").pk: ("no worker", "No running worker serves queue unserved."),
        MessageFactory(task=rows.GONE).pk: ("task not found", "The job's code cannot be imported"),
        RunningMessageFactory(worker=worker.id).pk: ("running", "The job is running on worker shop-1."),
        DelayedFactory(due_at=due).pk: ("scheduled", "Waits until "),
        DelayedFactory(due_at=due, reason="retry", attempts=2, errors=[rows.error()]).pk: (
            "retrying",
            "Attempt 3 of 5 at ",
        ),
        DelayedFactory(due_at=due, reason="snoozed").pk: ("snoozed", "The job asked to run later"),
        DelayedFactory(due_at=rows.now() - SECOND, task=rows.GONE).pk: (
            "task not found",
            "The job's code cannot be imported",
        ),
        BlockedExecutionFactory(key="printer").pk: ("waiting for a slot", "Waiting for a concurrency slot of the key"),
        BlockedExecutionFactory(key="order-17", waits_for="key").pk: (
            "waiting for its key",
            "Waiting for the uniqueness key",
        ),
        BlockedExecutionFactory(key="printer", due_at=due).pk: ("not due yet", "The job is parked until it is due"),
        DeadLetterFactory().pk: ("dead", "no attempts left, after 5 attempts"),
    }
    listed = by_id(admin_client)
    for pk, (state, why) in expected.items():
        assert str(listed[pk]["standing"].state) == state
        assert listed[pk]["why"].startswith(why), listed[pk]["why"]
    assert {row["key"] for row in listed.values()} == {"", "printer", "order-17"}
    assert [row["error"] for row in listed.values() if row["error"]] == [
        "BrokenRow: line 1043: placed_on '1997-02-30' is not a date"
    ] * 2


def test_the_next_page_starts_below_the_last_id_of_the_previous_page(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(paging, "PER_PAGE", 4)
    makers = [MessageFactory, DelayedFactory, DeadLetterFactory, BlockedExecutionFactory]
    ids = [makers[number % 4]().pk for number in range(10)][::-1]
    seen, query = [], {}
    while True:
        response = page(admin_client, **query)
        seen.append([int(row["id"]) for row in response.context["rows"]])
        if not (older := response.context["older_url"]):
            break
        query = {"below": older.rpartition("=")[2]}
    assert seen == [ids[:4], ids[4:8], ids[8:]]


def test_a_job_enqueued_between_requests_does_not_shift_the_pages(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(paging, "PER_PAGE", 2)
    ids = [MessageFactory().pk for _ in range(4)][::-1]
    older = page(admin_client).context["older_url"]
    MessageFactory()
    assert found(admin_client, below=older.rpartition("=")[2]) == ids[2:]


@pytest.mark.parametrize("below", ["", "x", "-1", "0", "99999999999999999999", "\x00"])
def test_invalid_query_parameters_cause_no_server_error(below: str, places: Places, admin_client: Client) -> None:
    for query in ({"below": below}, {"q": below}, {"q": "import", "below": below}):
        page(admin_client, **query)


def test_tabs_link_to_each_state_and_show_its_count(places: Places, admin_client: Client) -> None:
    DelayedFactory(reason="retry")
    tabs = {str(tab["label"]): tab for tab in page(admin_client).context["tabs"]}
    numbers = {label: tab["number"] for label, tab in tabs.items()}
    ones = dict.fromkeys(("Ready", "Running", "Retrying", "Parked", "Dead", "Finished"), "1")
    assert numbers == {"Unfinished": "", "Errors": "", "Delayed": "2", **ones}
    assert [label for label, tab in tabs.items() if tab["current"]] == ["Unfinished"]
    for label, tab in tabs.items():
        response = admin_client.get(tab["url"])
        shown = response.context["tabs"]
        assert [str(one["label"]) for one in shown if one["current"]] == [label]
        if label not in {"Unfinished", "Errors"}:
            assert len(response.context["rows"]) == int(tab["number"])


def test_tabs_keep_the_search_and_the_search_keeps_the_tab(admin_client: Client) -> None:
    wanted = DelayedFactory(queue="mail")
    DelayedFactory(queue="other")
    response = page(admin_client, queue="mail", state="dead")
    assert '<input type="hidden" name="state" value="dead">' in response.text
    assert '<select name="state"' not in response.text
    tabs = {str(tab["label"]): tab for tab in response.context["tabs"]}
    for label in ("All", "Delayed"):
        shown = admin_client.get(tabs[label]["url"])
        assert (len(shown.context["rows"]), f"/{wanted.pk}/change/" in shown.text) == (1, True)
        assert [str(tab["label"]) for tab in shown.context["tabs"] if tab["current"]] == [label]
    assert '<option value="skipped" selected>' in page(admin_client, state="skipped").text


def test_only_jobs_that_the_user_may_view_are_listed(places: Places, login: Login) -> None:
    client = login("view_message", "view_deadletter")
    assert found(client) == sorted([places.ready.pk, places.running.pk, places.dead.pk], reverse=True)
    assert found(client, q=DelayedFactory(id=987_654_321).pk) == []  # A short id could match an argument or an error.
    assert '<select name="action"' not in page(client).content.decode()
    labels = [str(tab["label"]) for tab in page(client).context["tabs"]]
    assert labels == ["Unfinished", "Ready", "Running", "Dead", "Errors"]


# --- search ---------------------------------------------------------------------------------------------


def test_a_search_by_id_finds_a_job_in_any_state(places: Places, admin_client: Client) -> None:
    makers = (
        MessageFactory,
        RunningMessageFactory,
        DelayedFactory,
        BlockedExecutionFactory,
        DeadLetterFactory,
        ArchivedFactory,
    )
    # A number is also searched for as text, so a short id could match the arguments or the error of another job.
    for job in [make(id=id) for id, make in enumerate(makers, 987_654_321)]:
        assert found(admin_client, q=f" {job.pk} ") == [job.pk]
        (row,) = page(admin_client, q=job.pk).context["rows"]
        assert row["url"] == reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk])
    assert found(admin_client, q=10**9) == []


def test_part_of_a_task_finds_it_in_every_state(places: Places, admin_client: Client) -> None:
    charge = "tests.admin.tasks.charge"
    makers = (MessageFactory, DelayedFactory, BlockedExecutionFactory, DeadLetterFactory)
    ids = sorted((make(task=charge).pk for make in makers), reverse=True)
    assert found(admin_client, q="CHARGE") == ids
    assert found(admin_client, q=charge) == ids
    assert found(admin_client, q="no%such_") == []
    finished = ArchivedFactory(task=charge)
    assert found(admin_client, q="charge") == [finished.pk, *ids]


def test_a_key_search_finds_its_holders_and_its_parked_jobs(admin_client: Client) -> None:
    holder, parked = RunningMessageFactory(), [BlockedExecutionFactory(key="printer").pk for _ in range(2)]
    BlockedExecutionFactory(key="other")
    LeasedSlotFactory(message_id=holder.pk)
    listed = by_id(admin_client, q="printer")
    assert set(listed) == {holder.pk, *parked}
    assert [id for id, row in listed.items() if row["holds"]] == [holder.pk]
    assert [note.split()[0] for note in notes(admin_client, q="printer")] == ["1", "2"]


def test_a_uniqueness_key_finds_its_holder(admin_client: Client) -> None:
    job = DelayedFactory()
    UniquenessKeyFactory(message_id=job.pk, key="order-17")
    assert found(admin_client, q="order-17") == [job.pk]
    assert notes(admin_client, q="order-17") == [f"Job {job.pk} holds this uniqueness key."]
    UniquenessKeyFactory(message_id=BatchFactory(total=1).pk, key="of a batch", strategy="until_finished")
    assert notes(admin_client, q="of a batch")[0].startswith("Batch ")


def test_a_key_is_shown_only_to_users_who_may_view_locks(places: Places, login: Login) -> None:
    UniquenessKeyFactory(message_id=places.ready.pk, key="secret")
    client = login("view_message", "view_delayed")
    assert (found(client, q="secret"), notes(client, q="secret")) == ([], [])
    assert (found(client, q="printer"), notes(client, q="printer")) == ([], [])


# --- bounds ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("query", [{}, {"q": "import"}, {"q": "k1"}, {"q": "17"}])
def test_the_query_count_does_not_grow_with_the_rows(
    query: dict[str, str], admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A search scans in steps until its time limit, so its statements are limited separately from the page's own."""
    scans: list[int] = []

    def counted(scan: Any) -> Any:
        def call(*args: Any, **kwargs: Any) -> Any:
            before = len(connection.queries)
            result = scan(*args, **kwargs)
            scans.extend(range(before, len(connection.queries)))
            return result

        return call

    for name in ("find", "count_matches"):
        monkeypatch.setattr(paging, name, counted(getattr(paging, name)))

    def asked() -> list[str]:
        scans.clear()
        connection.queries_log.clear()
        with CaptureQueriesContext(connection):
            page(admin_client, **query)
        assert len(scans) <= 40
        return [one["sql"] for nth, one in enumerate(connection.queries) if nth not in scans]

    WorkerFactory()
    MessageFactory(payload=rows.payload(17))
    BlockedExecutionFactory(payload=rows.payload(17))  # A page with a parked job also reads the stopped keys.
    seed(10)
    few = asked()
    seed(500)
    many = asked()
    assert len(many) == len(few) <= 26
    for sql in many:
        assert "DISTINCT" not in sql
        assert not re.search(r"OFFSET (?!3|%|0|51|100000)", sql) or "EXISTS" in sql


def test_a_section_that_times_out_shows_a_notice_and_the_rest_is_shown(
    places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    newest = stats.newest

    def slow(some: Any, *args: Any) -> Any:
        if "dead" in some:
            exceed_statement_timeout(limits.STATEMENT_TIMEOUT_MS)
        return newest(some, *args)

    monkeypatch.setattr(stats, "newest", slow)
    shown = found(admin_client)
    assert places.dead.pk not in shown
    assert set(shown) == {places.ready.pk, places.running.pk, places.delayed.pk, places.parked.pk}
    assert [note.rpartition(": ")[2] for note in notes(admin_client)] == ["dead letters."]


def test_counts_that_time_out_are_omitted(
    places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    def slow() -> None:
        exceed_statement_timeout(job_tabs.QUICK_TIMEOUT_MS)

    monkeypatch.setattr(stats, "counts", slow)
    assert {tab["number"] for tab in page(admin_client).context["tabs"]} == {""}


# --- decisions ------------------------------------------------------------------------------------------


def test_the_confirmation_of_a_mixed_selection_counts_the_eligible_jobs(places: Places, admin_client: Client) -> None:
    chosen = [places.ready, places.running, places.delayed, places.parked, places.dead]
    response = decide(admin_client, "run_now", *chosen, post="", index=0)
    text = response.content.decode()
    assert "Run 1 job now?" in text
    assert response.context["aside"].startswith("4 ")
    assert Delayed.objects.filter(pk=places.delayed.pk).exists(), "nothing is done before it is confirmed"


def test_each_action_changes_the_eligible_jobs_and_reports_how_many_it_skipped(
    places: Places, admin_client: Client
) -> None:
    chosen = [places.ready, places.running, places.delayed, places.parked, places.dead]
    for name in ("run_now", "hand_back", "redrive"):
        done, *left = outcomes(decide(admin_client, name, *chosen))
        assert (done, {level for level, _ in left}, sum(number for _, number in left)) == (
            ("success", 1),
            {"warning"},
            4,
        )
    assert outcomes(decide(admin_client, "discard", *chosen)) == [("success", 5)]
    assert {one.pk for one in Archived.objects.filter(outcome="discarded")} == {job.pk for job in chosen}
    entries = LogEntry.objects.filter(action_flag=CHANGE).order_by("pk").select_related("content_type")
    assert [(entry.content_type.model, int(entry.object_id)) for entry in entries[:3]] == [
        ("delayed", places.delayed.pk),
        ("message", places.running.pk),
        ("deadletter", places.dead.pk),
    ]
    assert len({entry.get_change_message() for entry in entries[:3]}) == 3
    assert len(entries) == 8


def test_an_empty_or_outdated_selection_shows_a_message(places: Places, admin_client: Client) -> None:
    assert told(decide(admin_client, "discard")) == ["No jobs were selected."]
    Message.objects.filter(pk=places.ready.pk).delete()
    assert outcomes(decide(admin_client, "discard", places.ready)) == [("warning", 1)]


@pytest.mark.parametrize(
    ("name", "permission", "untouched"),
    [
        ("discard", "discard_job", {"dead"}),
        ("discard", "discard_dead_letter", {"ready", "running", "delayed", "parked"}),
        ("run_now", "run_job_now", {"ready", "running", "parked", "dead"}),
        ("hand_back", "hand_back_job", {"ready", "delayed", "parked", "dead"}),
        ("redrive", "redrive_dead_letter", {"ready", "running", "delayed", "parked"}),
    ],
)
def test_an_action_changes_only_the_jobs_that_its_permission_covers(
    name: str, permission: str, untouched: set[str], places: Places, login: Login
) -> None:
    seen = ["view_message", "view_delayed", "view_blockedexecution", "view_deadletter"]
    chosen = {name: getattr(places, name) for name in ("ready", "running", "delayed", "parked", "dead")}
    before = {one: type(job).objects.values().get(pk=job.pk) for one, job in chosen.items()}
    client = login(*seen, permission)
    decide(client, name, *chosen.values())
    after = {one: type(job).objects.values().filter(pk=job.pk).first() for one, job in chosen.items()}
    assert {one for one in chosen if before[one] == after[one]} == untouched


@pytest.mark.parametrize("name", ["discard", "run_now", "hand_back", "redrive", "delete_selected", "x"])
def test_an_action_without_permission_is_refused(name: str, places: Places, login: Login) -> None:
    client = login("view_message", "view_delayed", "view_blockedexecution", "view_deadletter")
    response = decide(client, name, places.ready, places.running, places.delayed, places.dead)
    assert response.status_code == 403
    assert Message.objects.filter(pk=places.running.pk, leased_until__isnull=False, discard_requested=False).exists()
    assert Delayed.objects.filter(pk=places.delayed.pk).exists()
    assert DeadLetter.objects.filter(pk=places.dead.pk).exists()


def test_an_action_requires_the_view_permission_too(places: Places, login: Login) -> None:
    client = login("view_message", "discard_job", "discard_dead_letter")
    decide(client, "discard", places.delayed, places.parked, places.dead)
    assert Delayed.objects.filter(pk=places.delayed.pk).exists()
    assert BlockedExecution.objects.filter(pk=places.parked.pk).exists()
    assert DeadLetter.objects.filter(pk=places.dead.pk).exists()


# --- one job --------------------------------------------------------------------------------------------


def steps(client: Client, job: Any) -> list[tuple[str, str]]:
    response = client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
    return [(str(step["text"]), step["detail"]) for step in response.context["pgbus_timeline"]["rows"]]


def test_the_job_page_lists_the_history_in_order(admin_client: Client) -> None:
    worker = WorkerFactory()
    hour_ago = rows.now() - timedelta(hours=1)
    failed = [
        rows.error(
            attempt=attempt,
            worker=str(worker.id),
            started_at=(hour_ago + timedelta(minutes=attempt)).isoformat(),
            failed_at=(hour_ago + timedelta(minutes=attempt, seconds=2)).isoformat(),
        )
        for attempt in (1, 2)
    ]
    said = "on shop-1: BrokenRow: line 1043: placed_on '1997-02-30' is not a date"
    wait = ("Waiting for the next attempt", "")
    past = [("Enqueued", ""), ("Attempt 1 failed", said), wait, ("Attempt 2 failed", said), wait]
    history = {"enqueued_at": hour_ago, "errors": failed, "attempts": 2}
    assert steps(admin_client, DelayedFactory(reason="retry", **history)) == [
        *past,
        ("Due", "for attempt 3 of 5"),
    ]
    assert steps(
        admin_client, RunningMessageFactory(worker=worker.id, ready_at=rows.now() - timedelta(seconds=9), **history)
    ) == [
        *past,
        ("Ready", "in queue default"),
        ("Claimed", "on shop-1"),
        ("Lease expires unless renewed", ""),
    ]
    assert steps(admin_client, BlockedExecutionFactory(key="printer", **history)) == [
        *past,
        ("Parked", "waiting for a slot"),
    ]
    assert steps(admin_client, DeadLetterFactory(worker=worker.id, delivery=3, **history)) == [
        *past[:-1],
        ("Last run started", "on shop-1"),
        ("Became a dead letter", "no attempts left"),
    ]
    assert steps(admin_client, ArchivedFactory(worker=worker.id, **history)) == [
        *past,
        ("Last run started", "on shop-1"),
        ("succeeded", ""),
    ]


@pytest.mark.parametrize("failed_at", ["", "x", None, 7, "2026-01-01T00:00:00", "0001-01-01T00:00:00+00:00"])
def test_a_malformed_history_is_still_shown(failed_at: Any, admin_client: Client) -> None:
    job = DelayedFactory(errors=[rows.error(failed_at=failed_at), "x", None, {}])
    assert steps(admin_client, job)[-1][0] == "Due"


def test_the_job_page_shows_the_locks_that_it_holds(places: Places, admin_client: Client) -> None:
    def held(job: Any) -> list[tuple[str, str]]:
        response = admin_client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
        return [(str(row["what"]), row["key"]) for row in response.context["pgbus_held"]]

    assert held(places.ready) == [("Concurrency slot 1", "printer")]
    assert held(places.delayed) == [("Uniqueness key", "order-17")]
    assert held(places.parked) == []
    assert held(places.dead) == []


def test_the_locks_of_a_job_are_shown_only_to_users_who_may_view_locks(places: Places, login: Login) -> None:
    client = login("view_message", "view_blockedexecution")
    for job in (places.ready, places.parked):
        response = client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
        assert response.context["pgbus_held"] == []
