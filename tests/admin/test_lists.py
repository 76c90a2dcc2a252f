"""The job lists: search, filters, statuses, and the queries that they refuse to run."""

from __future__ import annotations

import html
import shlex
import uuid
from datetime import timedelta
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse
from django.utils.html import strip_tags

from django_pgbus.admin.common import limits
from django_pgbus.operations.reporting import job_status
from django_pgbus.storage.postgres.sql import ESTIMATE
from tests.admin.conftest import Login, Places
from tests.admin.job_lists import found, listed, states
from tests.support import rows, terminal
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    StoredStepFactory,
    WorkerFactory,
)

pytestmark = pytest.mark.django_db


def test_jobs_are_listed_newest_first(admin_client: Client) -> None:
    jobs = [MessageFactory().pk for _ in range(3)]
    assert found(admin_client, "message") == jobs[::-1]
    for make, model, field in (
        (ArchivedFactory, "archived", "finished_at"),
        (DeadLetterFactory, "deadletter", "died_at"),
    ):
        ended = [make(**{field: rows.now() - timedelta(minutes=ago)}).pk for ago in (2, 1, 3)]
        assert found(admin_client, model) == [ended[1], ended[0], ended[2]]


def test_running_and_ready_jobs_are_distinguished(places: Places, admin_client: Client) -> None:
    assert found(admin_client, "message", state="running") == [places.running.pk]
    assert found(admin_client, "message", state="ready") == [places.ready.pk]
    assert found(admin_client, "message", state="nonsense") == []


def test_the_queue_filter_offers_the_known_queues(places: Places, admin_client: Client) -> None:
    mail = {
        "message": MessageFactory(queue="mail"),
        "delayed": DelayedFactory(queue="mail"),
        "archived": ArchivedFactory(queue="mail"),
        "deadletter": DeadLetterFactory(queue="mail"),
    }
    for model, job in mail.items():
        assert found(admin_client, model, queue="mail") == [job.pk]
        assert found(admin_client, model, queue="no such") == []
        field = next(one for one in listed(admin_client, model)["form"]["fields"] if one["name"] == "queue")
        assert [value for value, _ in field["options"]] == ["default", "mail"]


@pytest.mark.parametrize(
    ("model", "field", "make"),
    [
        ("delayed", "reason", DelayedFactory),
        ("archived", "outcome", ArchivedFactory),
        ("deadletter", "reason", DeadLetterFactory),
    ],
)
def test_each_filter_choice_selects_its_rows(model: str, field: str, make: Any, admin_client: Client) -> None:
    choices = {"delayed": ["retry", "snoozed"], "archived": ["succeeded", "discarded"]}.get(
        model, ["exhausted", "gave_up"]
    )
    jobs = {value: make(**{field: value}).pk for value in choices}
    for value, pk in jobs.items():
        assert found(admin_client, model, **{field: value}) == [pk]


@pytest.mark.parametrize("most", [1, 100])
def test_filters_select_the_same_jobs_with_and_without_their_index(
    most: int, admin_client: Client, monkeypatch
) -> None:
    monkeypatch.setattr("django_pgbus.operations.reporting.scan.MAX_LINKED_ROWS", most)
    makers = (MessageFactory, DelayedFactory, BlockedExecutionFactory, DeadLetterFactory, ArchivedFactory)
    event = uuid.uuid4()
    members = [make(batch_id=7).pk for make in makers]
    copies = [make(event_id=event, topic="orders.paid").pk for make in makers]
    other_copy = MessageFactory(event_id=uuid.uuid4(), topic="orders.paid", batch_id=8).pk
    workflows = [make().pk for make in makers]
    for id in workflows:
        step = {"kind": "step", "number": 1, "state": "done", "atomic": False, "delivery": 1}
        StoredStepFactory(job_id=id, name="first", started_at=rows.now(), **step)
    assert found(admin_client, "message", state="all", batch=7) == members[::-1]
    assert found(admin_client, "message", batch=7) == members[:1]  # the URL of the former list of this table
    assert found(admin_client, "message", state="all", event=event) == copies[::-1]
    assert found(admin_client, "message", state="all", kind="events") == [other_copy, *copies[::-1]]
    assert found(admin_client, "message", kind="workflows") == workflows[::-1]
    assert terminal.listed("--workflows") == workflows[::-1]
    for invalid in ({"batch": "x"}, {"event": "x"}, {"kind": "x"}):
        context = listed(admin_client, "message", **invalid)
        assert context["problem"]
        assert not context["rows"]


def test_names_in_another_case_lead_to_the_jobs(admin_client: Client) -> None:
    job = DeadLetterFactory(queue="mail")
    assert found(admin_client, "message", state="Dead", queue=" MAIL", exception="brokenrow") == [job.pk]


def test_only_a_user_who_may_cancel_gets_the_link_on_running_jobs(places: Places, login: Login) -> None:
    def links(client: Client) -> set[str]:
        return {row["cancel_url"] for row in listed(client, "message")["rows"]} - {""}

    assert links(login("view_message")) == set()
    url = reverse("admin:pgbus_message_discard", args=[places.running.pk])
    assert links(login("view_message", "discard_job", username="ben")) == {url}


def test_the_search_matches_an_id_or_part_of_a_task_path(places: Places, admin_client: Client) -> None:
    charge = MessageFactory(id=987_654_321, task="tests.admin.tasks.charge")  # A short id could match an argument.
    assert found(admin_client, "message", q=str(charge.pk)) == [charge.pk]
    assert found(admin_client, "message", q=" CHARGE ") == [charge.pk]
    assert found(admin_client, "message", q="99999999999999999999") == []
    assert found(admin_client, "message", q="  ") == [charge.pk, places.running.pk, places.ready.pk]


def test_a_search_for_the_id_of_a_job_in_another_state_links_to_it(
    places: Places, admin_client: Client, login: Login
) -> None:
    path = reverse("admin:pgbus_message_changelist", query={"q": places.dead.pk, "state": "ready"})
    text = admin_client.get(path).content.decode()
    job_url = reverse("admin:pgbus_deadletter_change", args=[places.dead.pk])
    assert job_url in text
    assert job_url not in login("view_message").get(path).content.decode()


@pytest.mark.parametrize(
    "query",
    ["payload__contains=tok", "payload=1", "errors__0__traceback__contains=x", "id__gt=1", "x=y"],
)
def test_only_the_declared_filters_are_accepted(query: str, places: Places, admin_client: Client) -> None:
    for model in ("message", "delayed", "archived", "deadletter"):
        response = admin_client.get(reverse(f"admin:pgbus_{model}_changelist") + f"?{query}")
        assert response.status_code == 400


@pytest.mark.parametrize(
    "query", ["queue=%00", "q=%00", "state=%00", "p=x", "p=-1", "p=99", "o=99.x.-3", "e=1", "all="]
)
def test_invalid_query_parameters_cause_no_server_error(query: str, places: Places, admin_client: Client) -> None:
    response = admin_client.get(reverse("admin:pgbus_message_changelist") + f"?{query}", follow=True)
    assert response.status_code == 200


def test_a_queued_job_shows_its_status(admin_client: Client) -> None:
    QueueStateFactory(queue="paused", paused_at=rows.now(), paused_by="anna")
    worker = WorkerFactory(queues="default,paused: 10")
    jobs = {
        "ready": MessageFactory(),
        "queue paused": MessageFactory(queue="paused"),
        "no worker": MessageFactory(queue="unserved"),
        "running": RunningMessageFactory(worker=worker.id),
        "discarding": RunningMessageFactory(worker=worker.id, discard_requested=True),
        "worker unresponsive": RunningMessageFactory(
            worker=uuid.uuid4(), leased_until=rows.now() - timedelta(seconds=1)
        ),
    }
    assert states(admin_client, "message") == {job.pk: state for state, job in jobs.items()}


def test_the_job_page_shows_how_to_start_a_worker_for_its_queue(admin_client: Client) -> None:
    page = reverse("admin:pgbus_message_change", args=[MessageFactory(queue="it's urgent").pk])
    assert "Start one: <code>manage.py runworker</code>" in admin_client.get(page).content.decode()
    WorkerFactory(queues="mail: 4")
    text = html.unescape(admin_client.get(page).content.decode())
    assert f"""Start one: <code>manage.py runworker --queues {shlex.quote("it's urgent")}</code>""" in text
    WorkerFactory()
    assert "Start one:" not in admin_client.get(page).content.decode()


def test_a_job_of_an_unresponsive_worker_reruns_only_if_its_queue_is_served(admin_client: Client) -> None:
    job = RunningMessageFactory(worker=uuid.uuid4(), leased_until=rows.now() - timedelta(seconds=1))
    page = reverse("admin:pgbus_message_change", args=[job.pk])
    text = admin_client.get(page).content.decode()
    assert "Lease expired" in text
    assert "unless renewed" not in text
    assert job_status.LEASE_EXPIRED_UNSERVED % {"worker": job.worker, "queue": "default"} in text
    assert "Start one: <code>manage.py runworker</code>" in text
    WorkerFactory()
    text = admin_client.get(page).content.decode()
    assert job_status.LEASE_EXPIRED % {"worker": job.worker} in text
    type(job).objects.update(discard_requested=True)
    assert job_status.LEASE_EXPIRED_DISCARDED % {"worker": job.worker} in admin_client.get(page).content.decode()


def test_the_job_page_shows_why_it_waits_and_what_runs_first(admin_client: Client) -> None:
    for _ in range(3):
        MessageFactory()
    urgent = MessageFactory(priority=5)
    last = MessageFactory()
    text = admin_client.get(reverse("admin:pgbus_message_change", args=[last.pk])).content.decode()
    assert "No worker is running." in text
    assert "4 jobs" in text
    WorkerFactory()
    text = admin_client.get(reverse("admin:pgbus_message_change", args=[urgent.pk])).content.decode()
    assert "next in its queue" in text
    assert str(job_status.WAITING_FOR_WORKER) in text


def test_a_delayed_job_shows_what_it_waits_for(admin_client: Client) -> None:
    jobs = {
        "scheduled": DelayedFactory(),
        "retrying": DelayedFactory(reason="retry"),
        "snoozed": DelayedFactory(reason="snoozed"),
        "debounced": DelayedFactory(reason="debounced"),
        "overdue": DelayedFactory(due_at=rows.now() - timedelta(minutes=1)),
    }
    assert states(admin_client, "delayed") == {job.pk: state for state, job in jobs.items()}
    WorkerFactory()
    assert states(admin_client, "delayed")[jobs["overdue"].pk] == "due"


def test_a_dead_letter_shows_its_last_error(admin_client: Client) -> None:
    DeadLetterFactory()
    text = admin_client.get(reverse("admin:pgbus_deadletter_changelist"), follow=True).content.decode()
    assert "BrokenRow: line 1043: placed_on &#x27;1997-02-30&#x27; is not a date" in strip_tags(text)
    assert "5 attempts" in text


def test_beyond_the_limit_counts_are_estimated_and_paging_stops(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "MAX_COUNT", 120)
    for number in range(130):
        BatchFactory(total=number)
    listing = admin_client.get(reverse("admin:pgbus_batch_changelist")).context["cl"]
    assert listing.result_count == 120
    # What the planner believes, if autovacuum has just counted what another test left for a moment.
    assert listing.shown == "120+" or listing.shown.startswith("about ")
    assert listing.paginator.num_pages == 3
    monkeypatch.setattr(ESTIMATE.__class__, "row", lambda self, **_: type("Row", (), {"number": 1_234_567.0}))
    paginator = limits.BoundedPaginator(listing.root_queryset, 50)
    assert paginator.shown == "about 1,230,000"


def test_empty_lists_show_a_notice(admin_client: Client) -> None:
    for model in ("message", "delayed", "archived", "deadletter"):
        path = reverse(f"admin:pgbus_{model}_changelist")
        assert "pgbus-empty" in admin_client.get(path, follow=True).content.decode()
        assert "Nothing matches." in admin_client.get(path + "?q=x", follow=True).content.decode()
