"""A group with `route_to` is a group on every page and in every action, although its entries fail as jobs."""

from __future__ import annotations

import shlex

import pytest
from django.urls import reverse
from django.utils import timezone

from django_pgbus.models import Archived, BlockedExecution, ConsumerGroup, DeadLetter, Delayed, Message, StreamLog
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import groups, stats
from django_pgbus.streams.stats import stream_states
from django_pgbus.testing import consume_stream, deliver_published
from tests.support.factories import BlockedExecutionFactory, DeadLetterFactory, DelayedFactory, EntryExceptionFactory
from tests.support.locks_page import confirm
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.sessions import execute
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db


def refuse(entry):
    raise ValueError("No mailbox")


@pytest.fixture(autouse=True)
def stream():
    """Two groups with one handler have each made a job of three entries."""
    runnable.forget()
    with empty_registries():
        a_stream(entries=3)
        for group in ("totals", "audit"):
            a_group(refuse, group=group, max_attempts=1, route_to="mail")
        consume_stream("ledger")
        yield StreamLog.objects.get(name="ledger")
    runnable.forget()


def move_jobs_to(model):
    if model is DeadLetter:
        deliver_published(raise_failures=False)
    elif model is not Message:
        factory, extra = (DelayedFactory, {"reason": "retry"}) if model is Delayed else (BlockedExecutionFactory, {})
        for job in Message.objects.order_by("id"):
            factory(task=job.task, topic=job.topic, payload=job.payload, **extra)
            job.delete()


def positions(model, group="totals"):
    rows = execute(f"SELECT payload ->> 'position' FROM {model._meta.db_table} WHERE topic = %s", [f"ledger/{group}"])
    return sorted(int(position) for (position,) in rows)


def action(name, stream, **query):
    return reverse(f"admin:pgbus_streamlog_{name}", query={"stream": stream.pk, "group": "totals", **query})


def page(client, stream):
    return client.get(reverse("admin:pgbus_streamlog_change", args=[stream.pk]))


@pytest.mark.parametrize("model", [Message, Delayed, BlockedExecution, DeadLetter])
@pytest.mark.parametrize("by", ["admin", "command", "function"])
def test_a_rewind_replaces_the_jobs_of_the_later_entries(model, by, stream, admin_client, monkeypatch):
    monkeypatch.setattr(groups, "JOBS_PER_STATEMENT", 1)
    move_jobs_to(model)
    if by == "admin":
        url = action("rewind", stream, to="position", position=1)
        assert "jobs of those entries are cancelled" in admin_client.get(url).text
        confirm(admin_client, url)
    elif by == "command":
        pgbus("rewind", "--stream", "ledger/totals", "--position", "1", "--yes")
    else:
        groups.rewind("ledger", "totals", 1)
    assert (positions(model), positions(Archived), positions(model, "audit")) == ([1], [2, 3], [1, 2, 3])

    consume_stream("ledger")
    assert sorted(position for table in {model, Message} for position in positions(table)) == [1, 2, 3]


def test_a_rewind_asks_a_running_job_to_stop():
    execute("UPDATE pgbus_messages SET leased_until = now() + interval '1 hour'")
    groups.rewind("ledger", "totals", 2)
    assert Message.objects.filter(discard_requested=True).get().topic == "ledger/totals"


def test_a_rewind_keeps_a_job_that_has_the_only_copy_of_its_entry(stream):
    move_jobs_to(DeadLetter)
    execute(f"DELETE FROM pgbus_stream_{stream.pk} WHERE position = 1")
    execute(f"UPDATE pgbus_stream_{stream.pk} SET appended_at = appended_at + interval '1 day' WHERE position = 2")
    groups.rewind("ledger", "totals", 0)
    assert positions(DeadLetter) == [1, 2]


def test_a_rewind_that_moves_nothing_cancels_nothing():
    execute("UPDATE pgbus_stream_cursors SET claimed = 1, committed = 1")  # as if the others were routed above a gap
    assert groups.rewind("ledger", "totals", 1) == 0
    with pytest.raises(ValueError, match="already claimed"):
        groups.rewind("ledger", "totals", 2**70)
    with pytest.raises(ValueError, match="already claimed"):
        groups.rewind("ledger", "totals", 2)
    assert positions(Message) == [1, 2, 3]


def test_a_rewind_cancels_jobs_that_are_routed_before_it_locks_the_cursor(
    monkeypatch, django_capture_on_commit_callbacks
):
    jobs_above = groups._jobs_above
    unseen = iter([[]])
    monkeypatch.setattr(groups, "_jobs_above", lambda *args: next(unseen, jobs_above(*args)))
    with django_capture_on_commit_callbacks(execute=True):
        groups.rewind("ledger", "totals", 1)
        consume_stream("ledger")
    assert (positions(Message), positions(Archived)) == ([1, 2, 3], [2, 3])


def test_the_pages_count_dead_jobs(stream, admin_client):
    move_jobs_to(DeadLetter)
    response = page(admin_client, stream)
    assert [row["dead"] for row in response.context["groups"]["rows"]] == ["3", "3"]
    assert response.context["cards"][-1]["number"] == "6"
    assert "No entry has failed" not in response.text
    assert "Group totals: 3 dead letters." in admin_client.get(reverse("admin:pgbus_streamlog_changelist")).text


@pytest.mark.parametrize(("model", "nth"), [(DeadLetter, 0), (Delayed, 1)])
def test_the_page_links_to_the_failed_jobs_of_one_group(model, nth, stream, admin_client):
    move_jobs_to(model)
    _audit, totals = page(admin_client, stream).context["failed"]["routed"]
    rows = admin_client.get(totals["links"][nth]["url"], follow=True).context["rows"]
    assert {int(row["id"]) for row in rows} == {job.pk for job in model.objects.filter(topic="ledger/totals")}


def test_a_group_is_not_selected_by_the_start_of_its_name():
    move_jobs_to(DeadLetter)
    DeadLetter.objects.filter(topic="ledger/audit").update(topic="ledger/totals-eu")
    assert document("errors", "--task", "ledger/totals")["groups"][0]["count"] == 3
    pgbus("cancel", "--yes", "--task", "ledger/totals", "--state", "dead")
    assert (positions(DeadLetter), positions(DeadLetter, "totals-eu")) == ([], [1, 2, 3])


def test_the_page_counts_retrying_jobs(stream, admin_client):
    move_jobs_to(Delayed)
    Delayed.objects.filter(topic="ledger/audit").update(reason="snoozed")
    context = page(admin_client, stream).context
    assert [row["failed"] for row in context["groups"]["rows"]] == ["", "3"]
    assert context["cards"][-2]["number"] == "3"


def test_retrying_jobs_do_not_hide_waiting_entries(stream, admin_client):
    move_jobs_to(Delayed)
    EntryExceptionFactory(group=ConsumerGroup.objects.get(name="totals"))
    _audit, totals = page(admin_client, stream).context["groups"]["rows"]
    assert (totals["failed"], totals["waiting"].split()[0]) == ("3", "1")


def test_a_user_who_may_not_view_jobs_gets_the_count_without_a_link(stream, login):
    move_jobs_to(DeadLetter)
    _audit, totals = page(login("view_streamlog"), stream).context["failed"]["routed"]
    assert totals["links"] == [{"label": "3 dead letters", "url": ""}]


def test_only_the_newest_dead_letters_are_counted(stream, monkeypatch):
    move_jobs_to(DeadLetter)
    DeadLetterFactory(died_at=timezone.now())
    monkeypatch.setattr(stream_states, "MAX_SCANNED_JOBS", 3)
    assert stats.stream(stream.pk).dead == Count(2, more=True)


def test_a_pause_says_that_the_jobs_go_on(stream, admin_client):
    assert "pause their queue" in admin_client.get(action("pause", stream)).text
    result = pgbus("pause", "--stream", "ledger/totals")
    assert "pause their queue" in result.out + result.err


@pytest.mark.parametrize("command", [["errors"], ["retry", "--yes"], ["cancel", "--yes"]])
def test_a_command_names_the_options_that_select_the_jobs(command):
    move_jobs_to(DeadLetter)
    options = shlex.split(
        pgbus(*command, "--stream", "ledger/totals").err.partition(" pass ")[2].partition(" instead")[0]
    )
    if command == ["errors"]:
        assert "No mailbox" in pgbus(*command, *options).out
    else:
        pgbus(*command, *options, "--state", "dead")
        assert (positions(DeadLetter), positions(DeadLetter, "audit")) == ([], [1, 2, 3])
