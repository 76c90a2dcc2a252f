"""The Locks page and its actions on one key."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.contrib.admin.models import LogEntry
from django.core.management import call_command
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from django_pgbus import set_concurrency_limit
from django_pgbus.models import BlockedExecution, Message, Semaphore, Slot
from django_pgbus.operations.actions.keys import DISCARD_LOCK
from django_pgbus.operations.reporting.keys import concurrency_keys
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.postgres.keys import shown as shown_name
from django_pgbus.storage.postgres.keys import stored
from tests.admin.conftest import Login
from tests.admin.conftest import long_up as stats_long_up  # noqa: F401
from tests.support.constrained import alone, claim_and_pick_up, enqueue, keys, one, parked, run, slots, two, unique
from tests.support.factories import BlockedExecutionFactory, UniquenessKeyFactory, WorkerFactory
from tests.support.locks_page import (
    PAGE,
    address,
    confirm,
    limited,
    logged,
    message_levels,
    message_texts,
    open_confirmation,
    page_context,
    post_confirmation,
    unique_rows,
)
from tests.support.markup import listed_ids
from tests.support.queueing import complete, expire_leases, snooze, state
from tests.support.sessions import sessions

pytestmark = [
    pytest.mark.usefixtures("long_server_uptime"),
    pytest.mark.django_db(transaction=True),
    pytest.mark.usefixtures("stats_long_up"),
]
ODD = ["a/b?c#d&e=f", "x\ny\r\nz", "'\"<b>", " %2F ", "Ümläut 💿", "k" * 300]


def leases(client: Client, key: str = "a") -> list[str]:
    return [lease["text"].split(" since ")[0] for lease in limited(client)[key]["leases"]]


def cut(key: str) -> str:
    """Return a key as the tables show it."""
    return key if len(key) <= 120 else f"{key[:120]}…"


# --- the page -----------------------------------------------------------------------------------------


def test_a_key_whose_only_job_is_due_tomorrow_shows_its_limit(admin_client: Client) -> None:
    enqueue(two.using(run_after=timezone.now() + timedelta(days=1)), "a")
    row = limited(admin_client)["a"]
    assert (row["slots"], row["capacity"], row["not_due"]) == ("0", "2", "1")


def test_the_concurrency_section_shows_holders_and_parked_jobs(admin_client: Client) -> None:
    ids = [enqueue(two, "a") for _ in range(5)]
    enqueue(one, "b")
    (running,) = [d.id for d in claim_and_pick_up(limit=1).taken]
    found = limited(admin_client)
    assert list(found) == ["a", "b"]
    row = found["a"]
    assert (row["slots"], row["capacity"], row["at_limit"], row["parked"]) == ("2", "2", True, "3")
    assert ([holder["job"] for holder in row["holders"]], row["more"]) == (ids[:1], "1")
    (opened,) = admin_client.get(row["more_url"]).context["limited"]["rows"]
    assert ([holder["job"] for holder in opened["holders"]], opened["more"]) == (ids[:2], "")
    assert leases(admin_client) == ["running", "waiting"]
    assert leases(admin_client, "b") == ["waiting"]
    cards = {str(card["label"]): card["number"] for card in page_context(admin_client)["limited"]["cards"]}
    assert (cards["parked jobs"], cards["slots held"], cards["keys at their limit"]) == ("3", "3", "2")
    assert cards["oldest wait"]
    assert listed_ids(admin_client, row["parked_url"]) == ids[2:]
    for holder in opened["holders"]:
        assert admin_client.get(holder["url"]).status_code == 200
    assert running == ids[0]


def test_leases_show_their_status(admin_client: Client) -> None:
    enqueue(one, "a")
    delivery = run()
    assert leases(admin_client) == ["running"]
    assert not limited(admin_client)["a"]["stale"]
    expire_leases(delivery.id)
    assert limited(admin_client)["a"]["stale"]
    assert leases(admin_client) == ["unresponsive"]
    Slot.objects.all().delete()
    BlockedExecutionFactory(key="a")
    assert leases(admin_client) == ["no holder"]


def test_the_uniqueness_section_shows_the_held_keys(admin_client: Client) -> None:
    WorkerFactory()
    first, second = enqueue(unique, "a"), enqueue(unique, "b", after=60)
    found = unique_rows(admin_client)
    assert [(row["key"], row["job"], str(row["holders"][0]["state"])) for row in found.values()] == [
        ("a", first, "ready"),
        ("b", second, "scheduled"),
    ]
    for row in found.values():
        assert (row["strategy"], row["queue"], row["waiting"]) == ("until executed", "default", "")
        assert admin_client.get(row["holders"][0]["url"]).status_code == 200


def test_jobs_waiting_for_a_uniqueness_key_are_counted_separately(admin_client: Client) -> None:
    first, second = enqueue(alone, "a"), enqueue(alone, "a")
    claim_and_pick_up()
    row = unique_rows(admin_client)["a"]
    assert (row["job"], row["strategy"], row["waiting"]) == (first, "while executing", "1")
    assert listed_ids(admin_client, row["waiting_url"]) == [second]
    (card, *_) = page_context(admin_client)["limited"]["cards"]
    assert card["number"] == "0"
    assert card["note"].startswith("and 1 waiting")
    assert limited(admin_client) == {}


@pytest.mark.parametrize("key", ODD)
def test_the_search_finds_a_key(key: str, admin_client: Client) -> None:
    enqueue(unique, key)
    enqueue(one, key)
    enqueue(unique, "other")
    enqueue(one, "other")
    assert list(unique_rows(admin_client, q=key)) == list(limited(admin_client, q=key)) == [cut(key)]
    assert unique_rows(admin_client, q="no such") == limited(admin_client, q="no such") == {}
    assert unique_rows(admin_client, q="a\x00b") == {}


def test_a_transaction_that_blocks_promotion_is_named(admin_client: Client) -> None:
    enqueue(one, "a")
    with sessions() as other:
        other.sql("SET application_name = 'shop web'")
        other.open()
        other.sql("SELECT key FROM pgbus_semaphores FOR UPDATE")
        text = limited(admin_client)["a"]["locked"]
        assert f"Locked by database session {other.pid} (shop web) since " in text
        other.commit()
    assert limited(admin_client)["a"]["locked"] == ""


def test_without_any_key_the_page_says_so(admin_client: Client) -> None:
    text = admin_client.get(reverse(PAGE)).content.decode()
    assert "No uniqueness key is held." in text
    assert limited(admin_client) == {}
    assert "No concurrency slot is held" in text


@pytest.mark.ci
def test_the_query_count_does_not_grow_with_the_keys(admin_client: Client) -> None:
    asked = []
    for number in (1, 1000):
        for key in range(number):
            prefix = f"{number} {key}"
            UniquenessKeyFactory(key=prefix, message_id=key + 1)
        with connection.cursor() as cursor:
            cursor.execute(
                "INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration)"
                " SELECT %s * 10000 + n, %s || 'k' || n, 1, 900 FROM generate_series(1, %s) AS n",
                [number, str(number), number],
            )
        admin_client.get(reverse(PAGE))
        with CaptureQueriesContext(connection) as queries:
            found = page_context(admin_client)
        asked.append(len(queries))
    assert (len(found["unique"]["rows"]), len(found["limited"]["rows"])) == (100, 100)
    assert (found["unique"]["most"], found["limited"]["most"]) == ("100", "100")
    assert asked[0] == asked[1] <= 23


# --- release ------------------------------------------------------------------------------------------


def test_release_frees_the_slots_of_waiting_jobs_and_promotes_the_next(admin_client: Client) -> None:
    first, second = enqueue(one, "a"), enqueue(one, "a")
    url = limited(admin_client)["a"]["release_url"]
    asked = open_confirmation(admin_client, url)
    assert dict(asked.context["hidden"])["running"] == ""
    assert not asked.context["stern"]
    assert slots() == {first: 1}, "GET changes nothing"
    assert message_texts(post_confirmation(admin_client, url, asked)) == ["1 slot was released."]
    assert slots() == {second: 1}
    assert logged() == [("semaphore", "a", "1 slot was released.")]


def test_the_admin_log_names_the_user_who_released(admin_user: Any, login: Login) -> None:
    enqueue(one, "a")
    anna, url = login(is_superuser=True), address("release", key="a")
    post_confirmation(anna, url, open_confirmation(anna, url))
    assert [entry.user.get_username() for entry in LogEntry.objects.all()] == ["anna"]


def test_releasing_a_running_holder_needs_the_force_confirmation(admin_client: Client) -> None:
    first, second = enqueue(one, "a"), enqueue(one, "a")
    old = run()
    url = address("release", key="a")
    asked = open_confirmation(admin_client, url)
    text = asked.content.decode()
    assert asked.context["stern"]
    assert "probably still running" in text
    assert asked.context["destroys"]
    assert dict(asked.context["hidden"])["running"] == f"{first}:{old.delivery}"
    assert message_texts(post_confirmation(admin_client, url, asked)) == ["1 slot was released."]
    assert (state(first), state(second), slots()) == ("parked", "ready", {second: 1})
    assert complete(old) == set()


@pytest.mark.parametrize("by_command", [False, True])
@pytest.mark.parametrize("is_expired", [False, True])
def test_release_uses_no_attempt(admin_client: Client, by_command: bool, is_expired: bool) -> None:
    id = enqueue(one, "a")
    attempts = run().attempts
    Message.objects.update(started=True)
    if is_expired:
        expire_leases(id)
    if by_command:
        call_command("pgbus", "release", "a", "--yes")
    else:
        confirm(admin_client, address("release", key="a"))
    job = Message.objects.get()
    assert (job.attempts, job.leased_until, job.suspect) == (attempts - 1, None, is_expired)
    assert not job.errors


def test_a_post_without_the_force_confirmation_keeps_running_holders(admin_client: Client) -> None:
    first = enqueue(one, "a")
    run()
    response = admin_client.post(address("release", key="a"), {"post": "yes"}, follow=True)
    assert message_levels(response) == ["warning"]
    assert message_texts(response)[0].startswith("1 running job")
    assert slots() == {first: 1}
    assert logged() == []


def test_a_job_that_started_after_the_plain_confirmation_keeps_its_slot(admin_client: Client) -> None:
    first, second = enqueue(two, "a"), enqueue(two, "a")
    url = address("release", key="a")
    asked = open_confirmation(admin_client, url)
    assert claim_and_pick_up(limit=1).taken[0].id == first
    assert message_levels(post_confirmation(admin_client, url, asked)) == ["success", "warning"]
    assert first in slots()
    assert state(second) == "ready"


def test_a_run_other_than_the_confirmed_one_keeps_its_slot(admin_client: Client) -> None:
    enqueue(one, "a")
    second = enqueue(one, "a")
    old = run()
    url = address("release", key="a")
    asked = open_confirmation(admin_client, url)
    complete(old)
    assert run().id == second
    assert message_levels(post_confirmation(admin_client, url, asked)) == ["warning"]
    assert slots() == {second: 1}


def test_a_later_delivery_of_the_same_job_is_another_run(admin_client: Client) -> None:
    first = enqueue(one, "a")
    old = run()
    url = address("release", key="a")
    asked = open_confirmation(admin_client, url)
    recover.requeue([(old.id, old.delivery)])
    assert run().delivery > old.delivery
    post_confirmation(admin_client, url, asked)
    assert slots() == {first: 1}


@pytest.mark.parametrize("action", ["discard", "force_cancel"])
def test_cancelling_an_unresponsive_holder_frees_its_key_without_a_worker(admin_client: Client, action: str) -> None:
    alive = enqueue(one, "b")
    run()
    first, second = enqueue(one, "a"), enqueue(one, "a")
    old = run()
    expire_leases(first)
    for id in (first, alive):
        admin_client.post(reverse(f"admin:pgbus_message_{action}", args=[id]), {"post": "yes"})
    assert slots() == {second: 1, alive: 1}
    assert not Message.objects.filter(pk=first).exists()
    assert complete(old) == set()


def test_an_unresponsive_holder_is_released_by_the_plain_confirmation(admin_client: Client) -> None:
    first, second = enqueue(one, "a"), enqueue(one, "a")
    old = run()
    expire_leases(first)
    url = address("release", key="a")
    assert not open_confirmation(admin_client, url).context["stern"]
    confirm(admin_client, url)
    assert slots() == {second: 1}
    assert complete(old) == set()


# --- discard parked -----------------------------------------------------------------------------------


def test_discard_parked_shows_the_count_and_keeps_jobs_parked_later(admin_client: Client) -> None:
    first = enqueue(one, "a")
    shown_then = [enqueue(one, "a") for _ in range(3)]
    other = (enqueue(one, "b"), enqueue(one, "b"))[1]
    url = limited(admin_client)["a"]["discard_url"]
    asked = open_confirmation(admin_client, url)
    text = asked.content.decode()
    assert "Discard 3 parked jobs?" in text
    assert asked.context["destroys"]
    since = enqueue(one, "a")
    assert parked() == sorted([*shown_then, other, since]), "GET changes nothing"
    assert message_texts(post_confirmation(admin_client, url, asked)) == ["3 parked jobs were discarded."]
    assert [state(id) for id in shown_then] == ["discarded"] * 3
    assert (state(first), state(since), state(other)) == ("ready", "parked", "parked")
    (started, *jobs, finished) = logged()
    assert [model for model, _, _ in jobs] == ["archived"] * 3
    assert started[:2] == ("semaphore", "a")
    assert f"job {shown_then[-1]}." in started[2]
    assert finished == ("semaphore", "a", "3 parked jobs were discarded.")


@pytest.mark.parametrize("up_to", ["", "x", "-1", "1e3", "9" * 30])
def test_discard_parked_asks_again_without_an_upper_id(up_to: str, admin_client: Client) -> None:
    enqueue(one, "a")
    second = enqueue(one, "a")
    response = admin_client.post(address("discard_parked", key="a"), {"post": "yes", "up_to": up_to})
    assert "Discard 1 parked job?" in response.content.decode()
    assert parked() == [second]
    assert logged() == []


# --- discard lock -------------------------------------------------------------------------------------


def test_discard_lock_frees_the_key_and_leaves_the_job(admin_client: Client) -> None:
    first = enqueue(unique, "a")
    url = unique_rows(admin_client)["a"]["discard_url"]
    assert "it may exist twice" in open_confirmation(admin_client, url).content.decode()
    assert keys() == {"a": first}, "GET changes nothing"
    assert message_texts(confirm(admin_client, url)) == [f"The lock of job {first} was released."]
    assert keys() == {}
    assert state(first) == "ready"
    assert logged() == [("uniquenesskey", "a", f"The lock of job {first} was released.")]
    enqueue(unique, "a")


def test_discard_lock_promotes_a_job_that_waits_for_the_key(admin_client: Client) -> None:
    first, second = enqueue(alone, "a"), enqueue(alone, "a")
    claim_and_pick_up()
    assert state(second) == "parked"
    url = address("discard_lock", key="a", job=first)
    assert "may be done twice" in open_confirmation(admin_client, url).content.decode()
    confirm(admin_client, url)
    assert state(second) == "ready"


def test_discard_lock_keeps_a_lock_that_another_job_has_taken_since(admin_client: Client) -> None:
    first = enqueue(unique, "a")
    url = address("discard_lock", key="a", job=first)
    complete(run())
    second = enqueue(unique, "a")
    response = admin_client.post(url, {"post": "yes"}, follow=True)
    assert message_texts(response) == [DISCARD_LOCK.not_found_message]
    assert keys() == {"a": second}


# --- any key ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("key", ODD)
def test_actions_work_for_keys_with_any_characters(key: str, admin_client: Client) -> None:
    enqueue(one, key)
    second, third = enqueue(one, key), enqueue(one, key)
    lock = enqueue(unique, key)
    row = limited(admin_client)[cut(key)]
    assert f"/semaphore/release/?key={row['release_url'].split('=', 1)[1]}" in row["release_url"]
    confirm(admin_client, row["release_url"])
    assert slots(stored(key)) == {second: 1}
    confirm(admin_client, row["discard_url"])
    assert (state(third), parked()) == ("discarded", [])
    confirm(admin_client, unique_rows(admin_client)[cut(key)]["discard_url"])
    assert (keys(), state(lock)) == ({}, "ready")
    assert {object_id for model, object_id, _ in logged() if model != "archived"} == {stored(key)}


@pytest.mark.parametrize("decision", ["release", "discard_parked", "discard_lock"])
@pytest.mark.parametrize("key", ["", "no such", "a\x00b"])
def test_a_missing_key_causes_no_server_error(decision: str, key: str, admin_client: Client) -> None:
    enqueue(one, "a")
    enqueue(unique, "a")
    for method in (admin_client.get, admin_client.post):
        response = method(
            address(decision, key=key, job=1),
            {"post": "yes", "up_to": 1} if method != admin_client.get else None,
            follow=True,
        )
        assert response.status_code == 200
    assert (len(slots()), len(keys())) == (1, 1)


def test_actions_work_for_a_hashed_key(admin_client: Client) -> None:
    key = "k" * 1001
    assert shown_name(key) != key
    enqueue(one, key)
    response = confirm_without_asking(admin_client, address("release", key=stored(key)))
    assert message_texts(response) == ["1 slot was released."]
    assert slots() == {}


def test_a_run_that_began_after_the_page_was_shown_keeps_its_slot(admin_client: Client) -> None:
    first, second = enqueue(one, "a"), enqueue(one, "a")
    shown = run()
    url = address("release", key="a")
    hidden = dict(admin_client.get(url).context["hidden"])
    complete(shown)
    assert run().id == second
    response = admin_client.post(url, {"post": "yes", **hidden}, follow=True)
    assert message_levels(response) == ["warning"]
    assert message_texts(response)[0].startswith("1 running job")
    assert list(slots()) == [second]
    assert state(first) == "succeeded"


def test_a_job_that_was_parked_after_the_page_was_shown_is_not_discarded(admin_client: Client) -> None:
    first, second, third = enqueue(one, "a"), enqueue(one, "a"), enqueue(one, "a")
    holder = run()
    url = address("discard_parked", key="a")
    hidden = dict(admin_client.get(url).context["hidden"])
    snooze(holder)  # it is parked now, under the lowest id
    admin_client.post(url, {"post": "yes", **hidden})
    assert [state(id) for id in (first, second, third)] == ["parked", "ready", "discarded"]


def confirm_without_asking(client: Client, url: str) -> Any:
    return client.post(url, {"post": "yes"}, follow=True)


def test_nothing_is_released_or_discarded_if_the_log_entry_fails(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    enqueue(one, "a")
    second, lock = enqueue(one, "a"), enqueue(unique, "a")

    def refuse(*args: Any, **kwargs: Any) -> None:
        raise RuntimeError("no log")

    before = slots()
    monkeypatch.setattr(type(LogEntry.objects), "log_actions", refuse)
    for url in (
        address("release", key="a"),
        address("discard_parked", key="a"),
        address("discard_lock", key="a", job=lock),
    ):
        with pytest.raises(RuntimeError):
            admin_client.post(url, {"post": "yes", "up_to": second})
    assert (slots(), parked(), keys()) == (before, [second], {"a": lock})
    assert (Semaphore.objects.count(), BlockedExecution.objects.count(), Message.objects.count()) == (1, 1, 2)


def test_listing_an_idle_key_with_an_override_takes_no_further_query() -> None:
    enqueue(one, "busy")
    with CaptureQueriesContext(connection) as without_override:
        concurrency_keys()
    set_concurrency_limit("idle", 3)
    with CaptureQueriesContext(connection) as with_override:
        listed = concurrency_keys()
    assert [(key.key, key.override) for key in listed] == [("busy", None), ("idle", 3)]
    assert len(with_override) == len(without_override)
    assert [key.key for key in concurrency_keys(limit=1)] == ["busy"]
