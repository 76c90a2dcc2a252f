"""The admin, the command line and MCP describe a holder alike, and tell a key that hangs from one that is busy."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest
from django.contrib.admin import site
from django.urls import reverse
from django.utils.html import strip_tags

from django_pgbus.admin.common.objects import action_view
from django_pgbus.models import BlockedExecution, Message, Semaphore, Slot, Subscription, UniquenessKey
from django_pgbus.observability.mcp.tools.locks import pgbus_concurrency, pgbus_locks
from django_pgbus.observability.mcp.tools.why import pgbus_why
from django_pgbus.operations.actions.keys import RELEASE
from django_pgbus.operations.reporting import formatting, health, notes
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.uniqueness import stats as uniqueness_stats
from tests.admin.job_lists import listed
from tests.support.constrained import alone, claim_and_pick_up, enqueue, one, unique
from tests.support.factories import (
    BlockedExecutionFactory,
    DelayedFactory,
    LeasedSlotFactory,
    MessageFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
)
from tests.support.locks_page import PAGE, limited, page_context, unique_rows
from tests.support.rows import now
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db(transaction=True)
HUNG = timedelta(hours=2, seconds=5)


def hang(task, key):
    """Let a job of `key` run for `HUNG`, while another has been parked behind it."""
    holder = enqueue(task, key)
    enqueue(task, key)
    claim_and_pick_up()
    since = now() - HUNG
    Message.objects.filter(pk=holder).update(claimed_at=since)
    Slot.objects.filter(key=key).update(taken_at=since)
    UniquenessKey.objects.filter(key=key).update(created_at=since)
    BlockedExecution.objects.update(parked_at=since)
    return holder


def test_a_hung_key_is_marked_and_the_busiest_stays_first(admin_client):
    for _ in range(4):
        enqueue(one, "busy")
    holder = hang(one, "hung")
    busy, hung = limited(admin_client).values()
    assert (busy["key"], busy["stuck"], bool(hung["stuck"])) == ("busy", "", True)
    assert formatting.age(HUNG.total_seconds()) in hung["holders"][0]["state"]
    assert hung["holders"][0]["task"] == one.module_path
    assert [key.label for key in health.locks.stuck_keys()] == ["hung"]

    seconds = pytest.approx(HUNG.total_seconds(), abs=600)
    busy, hung = document("locks")["concurrency"]
    assert hung["holders"] == [{"job": holder, "task": one.module_path, "running_seconds": seconds, "share": None}]
    assert (busy["stuck_seconds"], hung["stuck_seconds"]) == (None, seconds)
    (line,) = [line for line in pgbus("locks").out.splitlines() if "stuck" in line]
    assert line.startswith("hung")
    assert one.module_path in line
    busy, hung = pgbus_concurrency().keys
    assert (busy.stuck_seconds, hung.stuck_seconds, hung.holders[0].running_seconds) == (None, seconds, seconds)


def test_a_uniqueness_key_has_the_same_facts(admin_client):
    hang(alone, "hung")
    enqueue(unique, "later", after=60)
    hung, later = unique_rows(admin_client).values()
    assert formatting.age(HUNG.total_seconds()) in hung["holders"][0]["state"]
    assert (hung["holders"][0]["task"], bool(hung["stuck"])) == (alone.module_path, True)
    assert (later["holders"][0]["task"], later["stuck"]) == (unique.module_path, "")

    seconds = pytest.approx(HUNG.total_seconds(), abs=600)
    expected = [(alone.module_path, seconds, seconds), (unique.module_path, None, None)]
    locks = document("locks")["unique"]
    assert [(lock["task"], lock["running_seconds"], lock["stuck_seconds"]) for lock in locks] == expected
    assert [(lock.task, lock.running_seconds, lock.stuck_seconds) for lock in pgbus_locks().locks] == expected


HOLDERS = {
    "retrying": lambda: (DelayedFactory(reason="retry"), SlotFactory),
    "running for 2 h": lambda: (RunningMessageFactory(claimed_at=now() - HUNG), LeasedSlotFactory),
    "unresponsive since": lambda: (MessageFactory(), LeasedSlotFactory),  # It was requeued after its worker died.
}


@pytest.mark.parametrize("waits_for", ["semaphore", "key"])
@pytest.mark.parametrize("status", HOLDERS)
def test_every_view_describes_a_holder_alike(admin_client, status, waits_for):
    holder, take_slot = HOLDERS[status]()
    take_slot(message_id=holder.pk, key="a")
    UniquenessKeyFactory(message_id=holder.pk, key="a")
    parked = BlockedExecutionFactory(key="a", waits_for=waits_for)

    def context_of(job):
        return admin_client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk])).context

    rows = limited if waits_for == "semaphore" else unique_rows
    views = {
        "Locks": rows(admin_client)["a"]["holders"][0]["state"],
        "Parked jobs": listed(admin_client, "blockedexecution")["rows"][0]["holder"]["standing"].state,
        "the parked job": strip_tags(context_of(parked)["pgbus_banner"][1]),
        "the holder": context_of(holder)["pgbus_held"][0]["until"],
        "pgbus locks": pgbus("locks").out,
        "pgbus show": pgbus("show", parked.pk).out,
        "pgbus_why": " ".join(pgbus_why(parked.pk).answer),
    }
    assert [name for name, text in views.items() if status not in " ".join(str(text).split())] == []


@pytest.mark.parametrize("task", [one, alone], ids=["slot", "uniqueness key"])
def test_parked_jobs_marks_only_the_key_that_is_stuck(admin_client, task):
    hang(task, "hung")
    enqueue(task, "busy")
    enqueue(task, "busy")
    claim_and_pick_up()
    rows = listed(admin_client, "blockedexecution")["rows"]
    assert {row["key"]: bool(row["stuck"]) for row in rows} == {"hung": True, "busy": False}


@pytest.mark.parametrize("is_usual", [False, True])
def test_locks_marks_the_holders_that_status_notes_as_long(admin_client, monkeypatch, is_usual):
    usual = {"shop.backup": HUNG.total_seconds()} | ({"shop.export": HUNG.total_seconds()} if is_usual else {})
    monkeypatch.setattr(notes, "usual_seconds", lambda tasks: usual)
    backup = RunningMessageFactory(task="shop.backup", started=True, claimed_at=now() - 2 * HUNG)
    export = RunningMessageFactory(task="shop.export", started=True, claimed_at=now() - HUNG)
    for ordinal, job in enumerate((backup, export), 1):
        LeasedSlotFactory(message_id=job.pk, key="a", ordinal=ordinal)
    UniquenessKeyFactory(message_id=export.pk, key="a")

    noted = [job.id for job in notes.long_jobs()]
    assert noted == ([] if is_usual else [export.pk])
    for row in (limited(admin_client)["a"], unique_rows(admin_client)["a"]):
        assert [holder["job"] for holder in row["holders"] if holder["is_long"]] == noted
    assert admin_client.get(reverse(PAGE)).text.count("pgbus-long") == 2 * len(noted)


@pytest.mark.parametrize("waits_for", ["key", "rate"])
def test_the_sections_keep_their_order(admin_client, waits_for):
    BlockedExecutionFactory(key="a", waits_for=waits_for)
    sections = re.findall(r'<section aria-labelledby="(\w+)"', admin_client.get(reverse(PAGE)).text)
    assert sections == ["concurrency", "uniqueness", "rates"]


def test_more_keys_are_marked_than_status_names(admin_client):
    for number in range(health.locks.MAX_STUCK_KEYS + 1):
        hang(one, f"hung-{number}")
    assert all(row["stuck"] for row in limited(admin_client).values())
    *named, rest = [problem for problem in health.health_report().problems if problem.code == "stuck_lock"]
    assert f"{len(named) + 1} locks" in rest.cause


def test_many_quick_holders_do_not_hide_the_one_that_hangs(admin_client):
    SemaphoreFactory(key="a", capacity=30)
    for ordinal in range(1, 31):
        since = now() - HUNG if ordinal == 27 else now()
        job = RunningMessageFactory(claimed_at=since)
        LeasedSlotFactory(message_id=job.pk, key="a", ordinal=ordinal, taken_at=since)
    assert limited(admin_client)["a"]["holders"][0]["job"] == Slot.objects.get(ordinal=27).message_id


@pytest.mark.parametrize("task", [one, alone], ids=["slot", "uniqueness key"])
def test_the_task_is_shown_only_to_a_user_who_may_view_the_job(login, task):
    hang(task, "a")
    for more in ([], ["view_message"]):
        client = login("view_semaphore", "view_uniquenesskey", *more, username=f"user{len(more)}")
        assert (task.module_path in client.get(reverse(PAGE)).text) is bool(more)


def test_a_key_that_is_freed_between_two_queries_does_not_make_the_list_look_cut(admin_client, monkeypatch):
    enqueue(unique, "a")
    monkeypatch.setattr(uniqueness_stats, "total", lambda limit: Count(2))
    assert page_context(admin_client)["unique"]["most"] == ""


def test_a_backlog_is_cut_off_like_other_counts_except_in_json(admin_client):
    jobs = BlockedExecutionFactory.build_batch(MAX_COUNT + 1, key="a")
    BlockedExecution.objects.bulk_create(jobs)
    assert limited(admin_client)["a"]["parked"] == str(Count(MAX_COUNT, more=True))
    assert str(Count(MAX_COUNT, more=True)) in pgbus("locks").out
    assert pgbus_concurrency().keys[0].parked == Count(MAX_COUNT + 1)
    assert str(MAX_COUNT + 1) in pgbus("locks", "--json").out


@pytest.mark.parametrize("command", ["pause", "resume"])
@pytest.mark.parametrize("key", ["gateway", "shop: gateway"])
def test_a_key_in_place_of_a_queue_suggests_the_option(command, key):
    enqueue(one, key)
    assert "--key" in pgbus(command, key).err
    assert "--key" not in pgbus(command, "other").err


def test_only_the_locks_page_offers_to_cancel_a_holder_instead_of_releasing_its_key(rf, admin_user):
    hang(one, "a")
    request = rf.get("/")
    request.user = admin_user

    def offers(model):
        response = action_view(site.get_model_admin(model), request, RELEASE, {"key": "a"}, back="/")
        return response.context_data["instead"]

    assert len(offers(Semaphore)) == 1
    assert offers(Subscription) == []
