"""The retry, cancel, run now and requeue actions: their effect, confirmation and log entries."""

from __future__ import annotations

import re
from datetime import timedelta
from functools import partial
from html import unescape
from typing import Any

import pytest
from django.contrib.admin.models import CHANGE, LogEntry
from django.contrib.auth.models import Permission, User
from django.db import connection
from django.test import Client
from django.urls import reverse

from django_pgbus import workflows
from django_pgbus.admin.common import formatting
from django_pgbus.admin.jobs import selection
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.operations.actions.jobs import REQUEUE, losses
from django_pgbus.operations.reporting.errors import error_groups
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.stats import interrupted_ids
from django_pgbus.tasks import lifecycle
from tests.admin.conftest import Login, Places
from tests.admin.job_lists import decide, select, told
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
)
from tests.support.markup import outcomes
from tests.support.mutations import fails_if, without_code
from tests.support.queueing import claim_one, dead_letter
from tests.workflows import families

pytestmark = [pytest.mark.django_db]


def logged() -> list[tuple[str, str, str]]:
    return [
        (entry.content_type.model, entry.object_id, entry.get_change_message())
        for entry in LogEntry.objects.order_by("pk").select_related("content_type")
        if entry.action_flag == CHANGE
    ]


def test_redrive_requeues_a_dead_letter_and_redirects_to_the_job(places: Places, admin_client: Client) -> None:
    response = decide(admin_client, places.dead, "redrive")
    job = Message.objects.get(pk=places.dead.pk)
    assert (job.attempts, job.delivery, job.leased_until) == (0, 6, None)
    assert not DeadLetter.objects.exists()
    assert told(response) == ["1 job was queued for a retry."]
    assert response.redirect_chain[-1][0] == reverse("admin:pgbus_message_change", args=[job.pk])
    assert logged() == [("deadletter", str(job.pk), "Retried.")]


@pytest.mark.parametrize("decision", ["redrive", "discard"])
def test_the_admin_log_names_the_user_who_acted(decision: str, places: Places, admin_user: Any, login: Login) -> None:
    decide(login(is_superuser=True), places.dead, decision)
    assert [entry.user.get_username() for entry in LogEntry.objects.all()] == ["anna"]


@fails_if(without_code("LogEntry.objects.log_actions(user, rows, CHANGE, text)", fault="the action is not logged"))
def test_discard_settles_a_dead_letter(places: Places, admin_client: Client) -> None:
    response = decide(admin_client, places.dead, "discard")
    assert Archived.objects.get(pk=places.dead.pk).outcome == "discarded"
    assert not DeadLetter.objects.exists()
    assert told(response) == ["1 job was cancelled."]
    assert logged() == [("deadletter", str(places.dead.pk), "Cancelled.")]


@pytest.mark.parametrize("which", ["ready", "delayed"])
def test_discard_settles_a_waiting_job(which: str, places: Places, admin_client: Client) -> None:
    job = getattr(places, which)
    response = decide(admin_client, job, "discard")
    assert Archived.objects.get(pk=job.pk).outcome == "discarded"
    assert told(response) == ["1 job was cancelled."]
    assert logged() == [(job._meta.model_name, str(job.pk), "Cancelled.")]


def test_discard_marks_a_running_job(places: Places, admin_client: Client) -> None:
    response = decide(admin_client, places.running, "discard")
    assert Message.objects.get(pk=places.running.pk).discard_requested
    assert outcomes(response) == [("info", 1)]
    assert [entry[:2] for entry in logged()] == [("message", str(places.running.pk))]
    assert "discarding" in response.content.decode()


def test_a_confirmation_names_the_number_and_the_jobs(places: Places, admin_client: Client) -> None:
    letters = [places.dead, *(DeadLetterFactory() for _ in range(24))]
    response = select(admin_client, "deadletter", "redrive", letters, index=0)
    text = response.content.decode()
    assert "Retry 25 jobs?" in text
    assert f"#{letters[-1].pk}" in text
    assert "… and 5 more" in text
    response = select(admin_client, "deadletter", "redrive", letters, post="yes")
    assert told(response) == ["25 jobs were queued for a retry."]
    assert Message.objects.filter(pk__in=[letter.pk for letter in letters]).count() == 25
    assert len(logged()) == 25


def test_mixed_outcomes_are_reported_separately(places: Places, admin_client: Client) -> None:
    left = MessageFactory()
    chosen = [places.ready, places.running, left]
    select(admin_client, "message", "discard", chosen, index=0)
    Message.objects.filter(pk=left.pk).delete()
    response = select(admin_client, "message", "discard", chosen, post="yes")
    assert outcomes(response) == [("success", 1), ("info", 1), ("warning", 1)]


def test_a_job_that_moved_before_the_action_is_named(
    places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    discard = lifecycle.discard

    def meanwhile(ids: Any, **options: bool) -> Any:
        Message.objects.filter(pk=places.ready.pk).delete()
        return discard(ids)

    monkeypatch.setattr(operations, "cancel", meanwhile)
    response = select(admin_client, "message", "discard", [places.ready], post="yes")
    assert outcomes(response) == [("warning", 1)]
    assert logged() == []


def test_an_action_with_no_jobs_left_shows_a_message(places: Places, admin_client: Client) -> None:
    DeadLetter.objects.all().delete()
    response = select(admin_client, "deadletter", "redrive", [places.dead], post="yes")
    assert outcomes(response) == [("warning", 1)]


def test_an_action_on_a_job_that_moved_redirects_to_it(places: Places, admin_client: Client) -> None:
    lifecycle.redrive([places.dead.pk])
    response = decide(admin_client, places.dead, "discard")
    assert response.redirect_chain[-1][0] == reverse("admin:pgbus_message_change", args=[places.dead.pk])
    assert told(response) == [f"Job {places.dead.pk} is ready or running."]
    assert not Archived.objects.filter(pk=places.dead.pk).exists()


def test_select_all_respects_the_filter(places: Places, admin_client: Client) -> None:
    mails = [DeadLetterFactory(queue="mail") for _ in range(60)]
    response = select(admin_client, "deadletter", "discard", query="?queue=mail", select_across=1, index=0)
    text = response.content.decode()
    assert "Cancel 60 jobs?" in text
    seen = text.split('name="seen" value="')[1].split('"')[0]
    select(admin_client, "deadletter", "discard", query="?queue=mail", select_across=1, post="yes", seen=seen)
    assert Archived.objects.filter(outcome="discarded").count() == len(mails)
    assert DeadLetter.objects.get() == places.dead


def test_jobs_that_arrive_after_the_confirmation_are_not_changed(places: Places, admin_client: Client) -> None:
    text = select(admin_client, "deadletter", "redrive", select_across=1, index=0).content.decode()
    seen = text.split('name="seen" value="')[1].split('"')[0]
    later = DeadLetterFactory(died_at=rows.now())
    select(admin_client, "deadletter", "redrive", select_across=1, post="yes", seen=seen)
    assert DeadLetter.objects.get() == later


@pytest.fixture
def small(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a request carry out thirty, seven per transaction."""
    monkeypatch.setattr(selection, "MAX_COUNT", 30)
    monkeypatch.setattr(selection, "JOBS_PER_TRANSACTION", 7)


def fields(response: Any) -> dict[str, str]:
    """Return the hidden fields of the form on a page."""
    found = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', response.content.decode())
    return {name: unescape(value) for name, value in found if name != "csrfmiddlewaretoken"}


def test_a_large_action_continues_over_several_requests(places: Places, admin_client: Client, small: None) -> None:
    for number in range(70):
        DeadLetterFactory(died_at=rows.now(), payload=rows.payload(number))
    path = reverse("admin:pgbus_deadletter_changelist")
    response = select(admin_client, "deadletter", "redrive", select_across=1, index=0)
    text = response.content.decode()
    assert "Retry 71 jobs?" in text
    assert response.context["part"] == "30"
    later = DeadLetterFactory(died_at=rows.now() + timedelta(seconds=1))
    said = []
    while not said or "Continue" in text:
        response = admin_client.post(path, fields(response))
        text = response.content.decode()
        said.append(response.context["progress"].text)
        assert DeadLetter.objects.filter(pk=later.pk).exists(), "it came after the person looked"
    assert said == ["30 of 71 done.", "60 of 71 done.", "Finished: 71 done."]
    assert DeadLetter.objects.get() == later
    assert told(response) == []


def test_a_large_action_logs_all_ids_once_per_transaction(places: Places, admin_client: Client, small: None) -> None:
    ids = sorted([places.dead.pk, *(DeadLetterFactory(died_at=rows.now()).pk for _ in range(39))])
    left = ids.pop(20)
    response = select(admin_client, "deadletter", "discard", select_across=1, index=0)
    DeadLetter.objects.filter(pk=left).delete()
    response = admin_client.post(reverse("admin:pgbus_deadletter_changelist"), fields(response))
    response = admin_client.post(reverse("admin:pgbus_deadletter_changelist"), fields(response))
    assert response.context["progress"].text == "Finished: 39 done."
    entries = LogEntry.objects.order_by("pk")
    assert len(entries) == 7  # of 7, 7, 7, 7, 2 and of 7, 2
    named = [id for entry in entries for id in spread(entry.get_change_message().rpartition(": ")[2])]
    assert sorted(named) == ids
    assert entries[0].get_change_message().startswith("Cancelled. 7 jobs: ")
    assert {(entry.object_id, entry.user.username, entry.content_type.model) for entry in entries} == {
        (None, "admin", "deadletter")
    }
    assert "Cancelled" not in admin_client.get(reverse("admin:index")).content.decode()
    assert "7 jobs, from" in admin_client.get(reverse("admin:index")).content.decode()


def spread(text: str) -> list[int]:
    ends = [[int(end) for end in part.split("-")] for part in text.split(", ")]
    return [id for end in ends for id in range(end[0], end[-1] + 1)]


def test_unchanged_jobs_are_counted_and_not_tried_again(places: Places, admin_client: Client, small: None) -> None:
    UniquenessKeyFactory(message_id=places.ready.pk, key="held")
    bound = rows.constraints(unique="held")
    for number in range(40):
        DeadLetterFactory(died_at=rows.now(), constraints=bound if number % 10 == 0 else None)
    path = reverse("admin:pgbus_deadletter_changelist")
    response = select(admin_client, "deadletter", "redrive", select_across=1, index=0)
    for _ in range(2):
        response = admin_client.post(path, fields(response))
    so_far = response.context["progress"]
    assert (so_far.text, so_far.left_text) == ("Finished: 37 done.", "4 were left unchanged.")
    assert DeadLetter.objects.count() == 4


@pytest.mark.parametrize("field", ["total", "done", "left", "cursor", "search"])
@pytest.mark.parametrize("value", ["", "x", "-1", "99999999999999999999", "\x00"])
def test_a_tampered_form_causes_no_server_error(
    field: str, value: str, places: Places, admin_client: Client, small: None
) -> None:
    data = {"action": "discard", "_selected_action": 0, "select_across": 1, "post": "yes", "seen": "nonsense"}
    data |= {"total": "1", "done": "0", "left": "0", "after": "0", field: value}
    response = admin_client.post(reverse("admin:pgbus_deadletter_changelist"), data, follow=True)
    assert response.status_code == 200


def test_a_count_that_takes_too_long_is_a_lower_bound(admin_client, small, monkeypatch):
    ids = [DeadLetterFactory().pk for _ in range(40)]
    monkeypatch.setattr(selection, "first_matches", lambda filter, seconds: (ids[:5], True))
    response = select(admin_client, "deadletter", "discard", select_across=1, index=0)
    assert response.context["at_least"] == "5"
    later = DeadLetterFactory(died_at=rows.now())
    for expected in ((30, False), (40, True)):
        response = admin_client.post(reverse("admin:pgbus_deadletter_changelist"), fields(response))
        assert (response.context["progress"].done, response.context["progress"].over) == expected
    assert DeadLetter.objects.get() == later


def test_a_ticked_job_that_died_again_after_the_confirmation_is_kept(places, admin_client):
    data = fields(select(admin_client, "deadletter", "discard", [places.dead]))
    DeadLetter.objects.update(died_at=rows.now())
    admin_client.post(reverse("admin:pgbus_deadletter_changelist"), data)
    assert DeadLetter.objects.get() == places.dead


@pytest.mark.parametrize("across", [0, 1])
def test_cancelling_parked_jobs_of_several_keys_needs_their_number(admin_client, across):
    parked = [BlockedExecutionFactory(key="a"), BlockedExecutionFactory(key="a")]
    ask = partial(select, admin_client, "blockedexecution", "discard", parked, select_across=across)
    assert not ask().context["type_number"]
    parked.append(BlockedExecutionFactory(key="b"))
    for page in (ask(), ask(post="yes"), ask(post="yes", number_shown=3, number_typed=2)):
        assert (page.context["type_number"], BlockedExecution.objects.count()) == (3, 3)
    data = {**fields(page), "_selected_action": [job.pk for job in parked], "number_typed": 3}
    admin_client.post(reverse("admin:pgbus_blockedexecution_changelist"), data)
    assert (BlockedExecution.objects.count(), Archived.objects.count()) == (0, 3)


@pytest.mark.usefixtures("script")
def test_a_sleeping_workflow_is_named_by_cancel_and_not_made_due_by_run_now(admin_client):
    families.start(lambda: workflows.sleep("nap", 900))
    job = Delayed.objects.get()
    assert select(admin_client, "delayed", "discard", [job]).context["notes"] == losses([job.pk]) != []
    assert select(admin_client, "delayed", "run_now", [job]).context["notes"]
    assert outcomes(decide(admin_client, job, "run_now")) == [("warning", 1)]


def test_force_cancel_has_its_own_permission_and_a_repeat_changes_nothing(places, login):
    job, client = places.running, login("view_message", "discard_job")
    assert [outcomes(decide(client, job, "discard")) for _ in range(2)] == [[("info", 1)], [("warning", 1)]]
    assert (decide(client, job, "force_cancel").status_code, interrupted_ids([job.pk])) == (403, set())
    User.objects.get(username="anna").user_permissions.add(Permission.objects.get(codename="force_cancel_job"))
    assert [outcomes(decide(client, job, "force_cancel")) for _ in range(2)] == [[("info", 1)], [("warning", 1)]]
    assert (interrupted_ids([job.pk]), len(logged())) == ({job.pk}, 2)


@pytest.mark.parametrize(
    ("ids", "told"), [([], []), ([1], ["1"]), ([1, 2, 3], ["1-3"]), ([1, 3, 4, 9], ["1", "3-4", "9"])]
)
def test_consecutive_ids_are_logged_as_ranges(ids: list[int], told: list[str]) -> None:
    assert list(formatting.ranges(ids)) == told


# --- run now and requeue ------------------------------------------------------------------------------


def test_run_now_makes_a_delayed_job_ready(places: Places, admin_client: Client) -> None:
    response = decide(admin_client, places.delayed, "run_now")
    assert Message.objects.filter(pk=places.delayed.pk).exists()
    assert outcomes(response) == [("success", 1)]
    assert response.redirect_chain[-1][0] == reverse("admin:pgbus_message_change", args=[places.delayed.pk])
    assert logged() == [("delayed", str(places.delayed.pk), "Run now.")]


def test_run_now_lets_a_parked_job_compete_for_its_slot(admin_client: Client) -> None:
    SemaphoreFactory()
    SlotFactory(message_id=10**9)
    later, now = BlockedExecutionFactory(due_at=rows.now() + timedelta(hours=1)), BlockedExecutionFactory()
    response = select(admin_client, "blockedexecution", "run_now", [later, now], post="yes")
    assert outcomes(response) == [("info", 1), ("warning", 1)]
    assert BlockedExecution.objects.get(pk=later.pk).due_at is None
    assert logged() == [("blockedexecution", str(later.pk), "Run now.")]


def test_hand_back_takes_a_running_job_from_its_worker(places: Places, admin_client: Client) -> None:
    path = reverse("admin:pgbus_message_hand_back", args=[places.running.pk])
    text = admin_client.get(path).content.decode()
    assert "Requeue 1 running job?" in text
    assert str(REQUEUE.warning) in unescape(text)
    response = decide(admin_client, places.running, "hand_back")
    job = Message.objects.get(pk=places.running.pk)
    assert (job.leased_until, job.delivery, job.attempts) == (None, 2, 0)
    assert outcomes(response) == [("success", 1)]
    assert [entry[:2] for entry in logged()] == [("message", str(job.pk))]


def test_a_run_that_began_after_the_confirmation_is_not_handed_back(places: Places, admin_client: Client) -> None:
    path = reverse("admin:pgbus_message_hand_back", args=[places.running.pk])
    data = fields(admin_client.get(path))
    Message.objects.filter(pk=places.running.pk).update(claimed_at=rows.now() + timedelta(seconds=1), delivery=2)
    response = admin_client.post(path, data, follow=True)
    assert Message.objects.get(pk=places.running.pk).leased_until is not None
    assert outcomes(response) == [("warning", 1)]
    assert logged() == []


def test_a_button_is_shown_only_where_its_action_applies(places: Places, admin_client: Client) -> None:
    later = BlockedExecutionFactory(due_at=rows.now() + timedelta(hours=1))
    for job, offered in (
        (places.ready, {"discard"}),
        (places.running, {"discard", "force_cancel", "hand_back"}),
        (places.delayed, {"discard", "run_now"}),
        (places.parked, {"discard"}),
        (later, {"discard", "run_now"}),
        (places.dead, {"discard", "redrive"}),
        (places.archived, set()),
    ):
        path = reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk])
        text = admin_client.get(path).content.decode()
        assert {
            name for name in ("discard", "force_cancel", "hand_back", "run_now", "redrive") if f"/{name}/" in text
        } == offered


@pytest.fixture
def no_log(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*args: Any, **kwargs: Any) -> None:
        raise RuntimeError("no log")

    monkeypatch.setattr(type(LogEntry.objects), "log_actions", refuse)


@pytest.mark.usefixtures("no_log")
def test_nothing_is_redriven_if_the_log_entry_fails(places: Places, admin_client: Client) -> None:
    with pytest.raises(RuntimeError, match="no log"):
        decide(admin_client, places.dead, "redrive")
    assert DeadLetter.objects.filter(pk=places.dead.pk).exists()


@pytest.mark.usefixtures("no_log")
@pytest.mark.parametrize("which", ["ready", "delayed", "dead"])
def test_nothing_is_discarded_if_the_log_entry_fails(which: str, places: Places, admin_client: Client) -> None:
    job = getattr(places, which)
    with pytest.raises(RuntimeError, match="no log"):
        decide(admin_client, job, "discard")
    assert type(job).objects.filter(pk=job.pk).exists()


@pytest.mark.django_db(transaction=True)
def test_a_batch_is_one_transaction(places: Places, admin_client: Client) -> None:
    depth: list[int] = []

    def look(execute: Any, sql: str, params: Any, many: Any, context: Any) -> Any:
        if "INSERT INTO pgbus_messages" in sql or "django_admin_log" in sql:
            depth.append(len(connection.savepoint_ids) + connection.in_atomic_block)
        return execute(sql, params, many, context)

    with connection.execute_wrapper(look):
        decide(admin_client, places.dead, "redrive")
    assert len(depth) >= 2
    assert all(depth)


def test_the_log_entry_of_a_moved_job_links_to_the_job(places: Places, admin_client: Client) -> None:
    decide(admin_client, places.dead, "redrive")
    (entry,) = LogEntry.objects.all()
    response = admin_client.get(entry.get_admin_url(), follow=True)
    assert response.redirect_chain[-1][0] == reverse("admin:pgbus_message_change", args=[places.dead.pk])


def test_a_missing_job_shows_a_message(admin_client: Client) -> None:
    for pk in ("4711", "x", "99999999999999999999999", "-1"):
        response = admin_client.get(reverse("admin:pgbus_message_change", args=[pk]), follow=True)
        assert "exist. Perhaps it was deleted?" in told(response)[0]


def test_delayed_jobs_are_discarded_from_their_list(places: Places, admin_client: Client) -> None:
    select(admin_client, "delayed", "discard", [places.delayed], post="yes")
    assert not Delayed.objects.exists()


def test_only_its_own_page_redrives_the_child_of_a_cancelled_workflow(admin_client):
    parent = families.start([families.echo])
    dead_letter(claim_one(levels=[Level("children", 0, False)]))
    lifecycle.discard([int(parent.id)])
    child = DeadLetter.objects.get()
    response = select(admin_client, "deadletter", "redrive", [child], post="yes")
    assert [message.level_tag for message in response.context["messages"]] == ["warning"]
    assert families.state_of(child) == {"dead"}
    decide(admin_client, child, "redrive")
    assert families.state_of(child) == {"ready"}


@pytest.mark.parametrize("model", ["deadletter", "message"])
def test_a_text_search_confirmed_on_a_former_list_is_confirmed_again(admin_client, model):
    make = DeadLetterFactory if model == "deadletter" else MessageFactory
    job = make(queue="mail")
    make(queue="mail", payload=rows.payload(job.pk))
    query = f"?q={job.pk}&queue=mail"
    page = select(admin_client, model, "discard", query=query, select_across=1, post="yes")
    assert not Archived.objects.exists()
    select(admin_client, model, "discard", query=query, **fields(page))
    assert Archived.objects.count() == int(fields(page)["total"]) == 2


@pytest.mark.parametrize(("state", "cancelled"), [("all", 3), ("delayed", 1)])
def test_cancel_all_covers_jobs_that_moved_after_the_confirmation(admin_client, state, cancelled):
    earlier = rows.now() - timedelta(minutes=1)
    errors = [rows.error(failed_at=earlier.isoformat())]
    looping = DelayedFactory(enqueued_at=earlier, errors=errors, attempts=1)
    ready, failing = MessageFactory(enqueued_at=earlier), MessageFactory(enqueued_at=earlier)
    dead = DeadLetterFactory(queue="mail", enqueued_at=earlier, errors=errors)
    query = f"?queue={ready.queue}&state={state}"
    data = fields(select(admin_client, "message", "discard", query=query, select_across=1))
    again = rows.error(failed_at=rows.now().isoformat())
    Delayed.objects.update(errors=[*errors, again], attempts=2)
    Message.objects.filter(pk=failing.pk).delete()
    DelayedFactory(id=failing.pk, enqueued_at=earlier, errors=[again], attempts=1)
    Message.objects.update(ready_at=rows.now())
    DeadLetter.objects.update(queue=ready.queue, died_at=rows.now())
    DelayedFactory(enqueued_at=rows.now(), errors=[again], attempts=1)
    response = select(admin_client, "message", "discard", query=query, **data)
    assert outcomes(response) == [("success", cancelled)]
    assert set(Archived.objects.values_list("pk", flat=True)) == set([looping.pk, ready.pk, failing.pk][:cancelled])
    assert DeadLetter.objects.get() == dead


def test_cancelling_an_error_group_covers_a_job_that_failed_again(admin_client):
    job = DelayedFactory(reason="retry", errors=[rows.error()], attempts=1)
    (group,) = error_groups(JobFilter(states=["delayed"])).groups
    path = reverse("admin:pgbus_error_discard", query={"group": group.id})
    data = fields(admin_client.get(path))
    Delayed.objects.update(errors=[rows.error(), rows.error(failed_at=rows.now().isoformat())], attempts=2)
    admin_client.post(path, data)
    assert Archived.objects.get().pk == job.pk


def test_cancel_all_keeps_a_job_that_was_retried_after_the_confirmation(admin_client):
    dead = DeadLetterFactory(enqueued_at=rows.now() - timedelta(minutes=1))
    query = f"?queue={dead.queue}&state=all"
    data = fields(select(admin_client, "message", "discard", query=query, select_across=1))
    decide(admin_client, dead, "redrive")
    assert outcomes(select(admin_client, "message", "discard", query=query, **data)) == [("warning", 1)]
    assert Message.objects.get().pk == dead.pk


@pytest.mark.parametrize("number", [3, 33])
def test_an_action_reports_confirmed_jobs_that_no_longer_match(admin_client, small, number):
    jobs = [DeadLetterFactory() for _ in range(number)]
    page = select(admin_client, "deadletter", "discard", select_across=1)
    jobs[0].delete()
    page = select(admin_client, "deadletter", "discard", **fields(page))
    if number == 3:
        assert outcomes(page) == [("success", 2), ("warning", 1)]
    else:
        progress = select(admin_client, "deadletter", "discard", **fields(page)).context["progress"]
        assert (progress.over, progress.done, progress.left) == (True, 32, 1)


@pytest.mark.parametrize("name", ["batch", "kind", "reason", "event", "key", "waits_for"])
def test_the_errors_page_refuses_each_filter_that_only_the_job_list_has(admin_client, name):
    query = {"task": DeadLetterFactory().task, name: "99"}
    assert admin_client.get(reverse("admin:pgbus_error_changelist", query=query)).context["problem"]
    path = reverse("admin:pgbus_error_retry", query={**query, "all": "dead"})
    assert admin_client.post(path, {"post": "yes"}).status_code == 400
    assert DeadLetter.objects.exists()
