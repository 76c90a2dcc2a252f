"""Find keys and act on them, on the command line and on the Locks page."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.contrib.admin.models import LogEntry
from django.urls import reverse

from django_pgbus.admin.jobs import paging, selection
from django_pgbus.limits import concurrency_stats
from django_pgbus.models import DeadLetter, LimitOverride
from django_pgbus.operations.actions import jobs as job_actions
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.operations.reporting import scan
from django_pgbus.storage.jobs import operations
from django_pgbus.tasks.masking import MASK
from tests.admin.key_tasks import TOKEN, call, secretive
from tests.support import rows
from tests.support.constrained import enqueue, keys, one, parked, run, slots, unique
from tests.support.factories import (
    BlockedExecutionFactory,
    MessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
)
from tests.support.locks_page import address, message_levels, open_confirmation, page_context, post_confirmation
from tests.support.markup import listed_ids
from tests.support.queueing import complete, dead_letter, expire_leases, state
from tests.support.terminal import Keyboard, document, pgbus

pytestmark = [pytest.mark.django_db(transaction=True)]


def found(text, option="--search"):
    locks = document("locks", option, text)
    return [key["key"] for kind in ("unique", "concurrency") for key in locks[kind]]


@pytest.mark.usefixtures("long_up")
def test_an_unresponsive_holder_is_marked():
    holder = enqueue(one, "a")
    run()
    assert document("locks")["concurrency"][0]["unresponsive_jobs"] == []
    expire_leases(holder)
    assert document("locks")["concurrency"][0]["unresponsive_jobs"] == [holder]
    assert f"{holder} (unresponsive since " in pgbus("locks").out


def test_on_call_free_a_stuck_lock():
    stuck, waiting = enqueue(one, "a"), enqueue(one, "a")
    run()

    assert pgbus("release", "a").code == 2
    assert pgbus("release", "a", "--dry-run").code == 0
    assert slots() == {stuck: 1}
    assert document("release", "a ", "--yes") == {"key": "a", "kind": "concurrency", "released": 1}
    assert slots() == {waiting: 1}


@pytest.mark.parametrize("starts", [True, False])
def test_a_slot_that_changes_hands_during_the_question_is_kept(monkeypatch, starts):
    _, second, _ = (enqueue(one, "a") for _ in range(3))
    first = run()
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", lambda: (complete(first), starts and run())))

    assert pgbus("release", "a").code == 1
    assert slots() == {second: 1}


def test_submitting_a_release_twice_frees_one_slot(admin_client):
    _, second, _ = (enqueue(one, "a") for _ in range(3))
    url = address("release", key="a")
    asked = open_confirmation(admin_client, url)

    assert [message_levels(post_confirmation(admin_client, url, asked)) for _ in range(2)] == [["success"], ["warning"]]
    assert (slots(), LogEntry.objects.count()) == ({second: 1}, 1)


def test_release_needs_the_kind_if_two_keys_have_the_name():
    holder = enqueue(one, "a")
    enqueue(unique, "a")

    assert pgbus("release", "a", "--yes").code == 2
    assert document("release", "a", "--kind", "uniqueness", "--yes")["kind"] == "uniqueness"
    assert pgbus("release", "a", "--kind", "uniqueness", "--yes").code == 1
    assert (keys(), slots()) == ({}, {holder: 1})


def test_an_action_on_a_key_in_another_case_only_suggests_it():
    holder = enqueue(one, "printer")

    ran = pgbus("release", "Printer", "--yes")

    assert (ran.code, "'printer'" in ran.err, slots()) == (1, True, {holder: 1})


def test_a_masked_key_is_released_by_its_reference():
    secretive.enqueue(TOKEN)
    (key,) = document("locks")["concurrency"]

    ran = pgbus("release", key["reference"], "--yes", "--json")

    assert (ran.code, TOKEN in ran.out + ran.err) == (0, False)


def test_the_command_discards_parked_jobs():
    holder, second = enqueue(one, "a"), enqueue(one, "a")

    assert document("release", "a", "--discard-parked", "--yes")["discarded"] == 1
    assert pgbus("release", "a", "--discard-parked", "--yes").code == 1
    assert (state(holder), state(second)) == ("ready", "discarded")


def test_discarding_for_several_keys_needs_the_typed_number(admin_client):
    ids = [enqueue(one, key) for key in "abcabc"]
    url = address("discard_parked", key=["a", "b"])
    asked = open_confirmation(admin_client, url).context
    posted = {"post": "yes", **dict(asked["hidden"]), "number_shown": asked["type_number"]}

    admin_client.post(url, {**posted, "number_typed": "3"})
    assert parked() == ids[3:]
    admin_client.post(url, {**posted, "number_typed": "2"})
    assert parked() == ids[5:]
    assert open_confirmation(admin_client, address("discard_parked", key="c")).context["type_number"] is None


@pytest.mark.parametrize(("task", "kind"), [(one, "semaphore"), (call, "rate")])
def test_a_key_is_paused_and_resumed(task, kind):
    task.enqueue("a")
    if kind == "rate":
        document("limit", "rate", "a", 5, "--per", 1, "--force")

    assert document("pause", "--key", "a")["limit"] == 0
    assert list(LimitOverride.objects.values_list("kind", "value")) == [(kind, 0)]
    assert document("resume", "--key", "a")["ended"] == ["paused"]
    assert pgbus("resume", "--key", "a").code == 1


def test_a_limit_that_is_set_already_is_no_success(admin_client):
    enqueue(one, "a")
    url = address("set_limit", key="a", kind="semaphore")

    told = [message_levels(admin_client.post(url, {"post": "yes", "to": 3}, follow=True)) for _ in range(2)]

    assert (told, LogEntry.objects.count()) == ([["success"], ["warning"]], 1)


def test_the_search_accepts_a_key_as_it_is_typed_or_shown():
    long = "k" * 300
    for key in ("Invoice-7", "x\ny\x1b", "100%_", long):
        enqueue(unique, key)
    enqueue(one, "printer")

    for text, key in [
        (" invoice-7 ", "Invoice-7"),
        ("PRINTER", "printer"),
        ("x y\\x1b", "x\ny\x1b"),
        ("x\\ny\\x1b", "x\ny\x1b"),
        ("100%_ ", "100%_"),
        (f"{long[:120]}…", long),
        ("inv...", "Invoice-7"),
    ]:
        assert found(text) == found(text, "--key") == [key], text
    assert found("%") == found("_") == ["100%_"]
    assert found("inv%7") == found("invoice_7") == []


def test_any_part_of_a_key_finds_it_but_does_not_change_it(admin_client):
    key = "ProcessÖrder-4711"
    holder = enqueue(one, key)
    waiting = BlockedExecutionFactory(key=key)
    enqueue(one, "other"), enqueue(one, "other")

    for text in ("4711", "processörder", "ÖRDER-47"):
        assert found(text) == [row["key"] for row in page_context(admin_client, q=text)["limited"]["rows"]] == [key]
        assert listed_ids(admin_client, reverse("admin:pgbus_blockedexecution_changelist"), q=text) == [waiting.pk]
    for command in (["release", "--yes"], ["release", "--yes", "--discard-parked"], ["pause", "--key"]):
        assert pgbus(*command, "4711").code == 1
    assert (slots(key), state(waiting.pk)) == ({holder: 1}, "parked")


def test_a_script_that_asks_for_one_key_gets_no_other():
    for key in ("order-47", "order-4711", "reorder-47"):
        enqueue(one, key)

    assert found("order-47", "--key") == ["order-47"]
    assert found("order-471", "--key") == []
    assert found("order-47...", "--key") == ["order-47", "order-4711"]
    assert pgbus("locks", "--key", "order-47", "--search", "47").code == 2


@pytest.mark.parametrize("query", [{"q": "a&b"}, {"order": "wait"}])
def test_an_action_on_a_key_returns_to_the_same_list(admin_client, query):
    enqueue(one, "a&b-1"), enqueue(one, "a&b-1")
    (row,) = page_context(admin_client, **query)["limited"]["rows"]
    page = address("changelist", **query)

    for url in (row["discard_url"], row["release_url"]):
        asked = open_confirmation(admin_client, url)
        assert asked.context["back"] == page
        assert post_confirmation(admin_client, url, asked).redirect_chain == [(page, 302)]


def test_the_whole_key_comes_first_and_then_the_most_parked_jobs():
    for key in ("a-k1", "k1", "k12", "k12"):
        enqueue(one, key)

    assert found("K1") == ["k1", "k12", "a-k1"]


def test_a_search_says_when_it_was_cut_short_and_still_finds_exact_and_busy_keys(admin_client, monkeypatch):
    for key in ("a-1", "b-1", "c-1"):
        enqueue(unique, key)
    BlockedExecutionFactory(key="c-1", waits_for="key", semaphore=None)
    SemaphoreFactory(key="idle-1")
    enqueue(one, "used-1")

    for reach, cut_short in ((3, False), (1, True)):
        monkeypatch.setattr(key_names, "MAX_SEARCHED_KEYS_PER_KIND", reach)
        assert page_context(admin_client, q="1")["cut_short"] is document("locks", "--search", "1")["more"] is cut_short
        assert not document("locks", "--key", "b-1")["more"]
    assert (found("1"), found("b-1")) == (["c-1", "a-1", "used-1"], ["b-1"])


def test_parked_jobs_offer_cancel_all_only_for_one_key(admin_client):
    for key in ("key-a", "key-b") * 2:
        enqueue(one, key)

    def offered(**query):
        page = admin_client.get(reverse("admin:pgbus_blockedexecution_changelist"), query, follow=True)
        return "discard" in dict(page.context["matching_actions"])

    assert [offered(), offered(q="key-"), offered(q="key-a"), offered(key="key-a")] == [False, False, True, True]


@pytest.mark.parametrize("state_filter", ["parked", "all"])
def test_a_long_list_of_parked_jobs_leads_to_cancel_all_for_its_key(admin_client, monkeypatch, state_filter):
    monkeypatch.setattr(paging, "PER_PAGE", 2)
    ids = [enqueue(one, f"key-{letter}") for letter in "aabbbb"]
    url = reverse("admin:pgbus_message_changelist")
    page = admin_client.get(url, {"q": "key-", "state": state_filter, "waits_for": "semaphore"}).context
    assert "discard" not in dict(page["matching_actions"])

    url += page["notes"][0]["url"]
    assert "discard" in dict(admin_client.get(url).context["matching_actions"])
    post_confirmation(admin_client, url, admin_client.post(url, {"action": "discard", "select_across": 1}))
    assert [state(id) for id in ids] == ["ready", "parked", "ready", *["discarded"] * 3]


def test_a_wider_cancellation_gives_the_number_of_parked_jobs(admin_client, monkeypatch):
    ids = [enqueue(one, key) for key in "aaabbcdef"]
    url = reverse("admin:pgbus_message_changelist", query={"task": one.module_path})

    def note(**chosen):
        return admin_client.post(url, {"action": "discard", **chosen}).context["notes"][0]

    assert "3 parked" in note(select_across=1)
    assert "2 parked" in note(_selected_action=ids[:3])
    monkeypatch.setattr(job_actions.base, "MAX_COUNTED", 4)  # The count ends before the first parked job.
    assert "3 parked" in note(select_across=1)
    monkeypatch.setattr(concurrency_stats, "MAX_SCAN_ROWS", 2)
    for flags in (["--dry-run"], ["--force"], []):
        assert "3 parked" in pgbus("cancel", "--all", *flags).err


def test_the_search_finds_a_masked_name_and_confirms_no_guess():
    secretive.enqueue(TOKEN)

    assert found(f"API-{MASK} ") == found("api-...") == found("PI-") == [f"api-{MASK}"]
    for guess in (TOKEN, TOKEN[2:6], f"api-{TOKEN}", f" api-{TOKEN} ", f"API-{TOKEN}", "api-s3...", f"api-s{MASK}"):
        for option in ("--key", "--search"):
            assert pgbus("locks", option, guess) == pgbus("locks", option, "no such")


def test_blocked_keys_come_first_by_their_parked_jobs_or_longest_wait(admin_client, monkeypatch):
    monkeypatch.setattr(concurrency_stats, "MAX_SCAN_ROWS", 3)  # The key "hot" owns all of the oldest jobs.
    for key, minutes in [("hot", 60)] * 3 + [("z", 30)] + [("b", 1)] * 5:
        BlockedExecutionFactory(key=key, parked_at=rows.now() - timedelta(minutes=minutes))
    SlotFactory(message_id=MessageFactory().pk, key="a")
    for key in ("old", "awaited"):
        UniquenessKeyFactory(message_id=MessageFactory().pk, key=key)
    BlockedExecutionFactory(key="awaited", waits_for="key", semaphore=None, parked_at=rows.now() - timedelta(hours=2))

    by_wait = key_names.Search(longest_wait_first=True)
    assert [key.key for key in key_names.concurrency_keys(by_wait)] == ["hot", "z", "b", "a"]
    assert [key.key for key in key_names.concurrency_keys(by_wait, limit=2)] == ["hot", "z"]
    assert [key["key"] for key in document("locks")["concurrency"]] == ["b", "hot", "z", "a"]
    assert [key["key"] for key in document("locks", "--order", "wait")["concurrency"]] == ["hot", "z", "b", "a"]
    assert [lock.key for lock, _ in key_names.unique_keys(limit=1)] == ["awaited"]
    assert [row["key"] for row in page_context(admin_client, order="wait")["limited"]["rows"]] == ["hot", "z", "b", "a"]

    monkeypatch.setattr(concurrency_stats, "MAX_COUNT", 6)  # The count ends before it reaches the busiest key.
    for _ in range(7):
        BlockedExecutionFactory(key="zz")
    assert [key.key for key in key_names.concurrency_keys(limit=1)] == ["zz"]


def test_the_release_confirmation_offers_to_cancel_the_holder(admin_client):
    hung = enqueue(one, "a")
    run()
    [row] = admin_client.get(reverse("admin:pgbus_semaphore_release"), {"key": "a"}).context["instead"]
    assert len(row["buttons"]) == 2
    admin_client.post(row["buttons"][0]["url"], {"post": "yes"})
    assert operations.find(hung).discard_requested
    assert f"cancel {hung}" in pgbus("release", "a", "--dry-run").out


def test_retry_all_starts_with_the_oldest_dead_letters(admin_client, monkeypatch):
    monkeypatch.setattr(selection, "MAX_COUNT", 2)
    monkeypatch.setattr(scan, "FIRST_STEP_ROWS", 2)
    ids = []
    for number in range(6):
        ids.append(enqueue(unique if number in (1, 2) else one, f"key-{number}"))
        dead_letter(run())
    url = reverse("admin:pgbus_deadletter_changelist") + f"?task={one.module_path}"
    page = admin_client.post(url, {"action": "redrive", "select_across": 1})
    for left in ([1, 2, 4, 5], [1, 2]):
        page = admin_client.post(url, {**dict(page.context["hidden"]), "post": "yes"})
        assert sorted(DeadLetter.objects.values_list("id", flat=True)) == [ids[at] for at in left]
