"""Operators pause, cap and resume one share of a key, and see a pause that they have forgotten."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.contrib.admin.models import LogEntry

from django_pgbus import limits_concurrency, set_concurrency_limit, set_share_weight, task
from django_pgbus.models import BlockedExecution, LimitOverride, Semaphore
from django_pgbus.observability.mcp.tools import admin_actions
from django_pgbus.observability.mcp.tools.locks import pgbus_concurrency
from django_pgbus.observability.mcp.tools.why import pgbus_why
from django_pgbus.operations.reporting.keys import paused_shares, stopped_keys
from django_pgbus.tasks.masking import MASK
from tests.observability.reading import Scraped
from tests.support.constrained import enqueue, parked
from tests.support.locks_page import address
from tests.support.rows import now
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db(transaction=True)
TOKEN = "s3cr3t-t0ken"


@limits_concurrency(to=3, key="model", share_by=lambda customer: customer, each=1)
@task
def ask(customer): ...


@limits_concurrency(to=3, key="model", share_by=lambda token: f"c-{token}", each=1)
@task(sensitive=("token",))
def log_in(token): ...


def enqueue_for(*customers, task=ask):
    return [enqueue(task, customer) for customer in customers]


def paused():
    return {share.share_label: share.parked.number for share in paused_shares()}


def confirm(client, action, data=(), **query):
    """Post an action's confirmation, and return the messages that follow."""
    response = client.post(address(action, **{"key": "model", **query}), {"post": "yes", **dict(data)}, follow=True)
    return " ".join(map(str, response.context["messages"]))


def test_the_admin_pauses_and_resumes_exactly_one_share(admin_client):
    enqueue_for(*["Nordic AS"] * 3, *["Nordic", "nordic as"] * 2)
    page = admin_client.get(address("set_limit", key="model", share="Nordic AS")).text
    assert "Nordic AS" in page
    assert "2 jobs of this share wait" in page
    assert paused() == {}

    confirm(admin_client, "set_limit", {"choice": "pause"}, share="Nordic AS")
    assert (paused(), stopped_keys()) == ({"Nordic AS": 2}, [])
    assert "not paused" in confirm(admin_client, "resume", share="nordic as")
    assert "Resume this share?" in admin_client.get(address("resume", key="model", share="Nordic AS")).text

    confirm(admin_client, "resume", share="Nordic AS")
    assert not LimitOverride.objects.exists()
    assert [entry.change_message for entry in LogEntry.objects.order_by("id")] == [
        "Share “Nordic AS” was paused.",
        "Share “Nordic AS” was resumed.",
    ]


def test_the_admin_sets_and_restores_the_limit_of_a_share(admin_client):
    *_, last = enqueue_for("acme", "acme", "acme")
    confirm(admin_client, "set_limit", {"to": 2}, share="acme")
    assert list(parked()) == [last]
    assert LimitOverride.objects.get().value == 2
    assert "already" in confirm(admin_client, "set_limit", {"to": 2}, share="acme")

    confirm(admin_client, "set_limit", {"choice": "restore"}, share="acme")
    assert not LimitOverride.objects.exists()
    assert LogEntry.objects.count() == 2


@pytest.mark.parametrize(
    "query",
    [
        {"share": ""},
        {"share": "Acme"},
        {"share": "a\x00"},
        {"share": "acme", "kind": "rate"},
        {"share": "x", "force": "True"},
    ],
)
def test_a_wrong_share_changes_nothing(admin_client, query):
    enqueue_for("acme", "acme")
    assert "Nothing was changed" in confirm(admin_client, "set_limit", {"choice": "pause"}, **query)
    assert not LimitOverride.objects.exists()


def test_the_pauses_of_a_key_and_of_its_shares_end_separately(admin_client):
    enqueue_for("acme", "acme")
    set_concurrency_limit("model", 0, share="acme")
    set_concurrency_limit("model", 0)
    assert "The key is paused" in confirm(admin_client, "resume", share="acme")
    assert (paused(), len(stopped_keys())) == ({}, 1)

    set_concurrency_limit("model", 0, share="acme")
    assert "not paused" in confirm(admin_client, "resume", share="")
    assert "1 share of this key stays paused" in admin_client.get(address("resume", key="model")).text
    assert "1 share of this key stays paused" in confirm(admin_client, "resume")
    assert (paused(), stopped_keys()) == ({"acme": 1}, [])
    assert "not stopped. 1 share of this key stays paused" in confirm(admin_client, "resume")


def test_a_masked_share_is_changed_only_through_its_reference(admin_client):
    enqueue_for(TOKEN, TOKEN, task=log_in)
    set_concurrency_limit("model", 0, share=f"c-{TOKEN}")
    (share,) = paused_shares()
    assert share.share_label == f"c-{MASK}"

    for action in ("resume", "set_limit"):
        right, wrong = (confirm(admin_client, action, {"to": 2}, share=f"c-{guess}") for guess in (TOKEN, "other"))
        assert right == wrong
    assert TOKEN not in admin_client.get(address("resume", key="model", share=share.share_reference)).text
    confirm(admin_client, "resume", share=share.share_reference)
    assert paused() == {}
    assert LogEntry.objects.get().change_message == f"Share “c-{MASK}” was resumed."


def test_raising_the_limit_of_a_key_says_that_each_still_applies(admin_client):
    enqueue_for("acme", "acme")
    assert "at most 1 slot" in admin_client.get(address("set_limit", key="model")).text
    assert "at most 1 slot" in confirm(admin_client, "set_limit", {"to": 9})
    assert "at most" not in confirm(admin_client, "set_limit", {"to": 1})


def test_the_commands_count_the_waiting_jobs_of_a_share():
    enqueue_for("7", "7", "8", "8")
    enqueue(ask.using(priority=5), 7)
    pgbus("pause", "default")

    assert "2 jobs of this share wait" in pgbus("pause", "--key", "model", "--share", "7").out
    assert paused() == {"7": 2}
    assert document("resume", "--key", "model", "--share", "7")["parked"] == {"number": 2, "more": False}
    changed = document("limit", "concurrency", "model", 2, "--share", "8")
    assert (changed["share"], changed["limit"], changed["parked"]["number"]) == ("8", 2, 1)
    assert pgbus("limit", "concurrency", "model", "restore", "--share", "8").code == 0
    assert not LimitOverride.objects.exists()


def test_a_share_that_only_holds_a_slot_keeps_its_name_when_it_is_paused():
    enqueue_for("Ærø 'A'")
    assert "No job of this share waits" in pgbus("pause", "--key", "model", "--share", "Ærø 'A'").out
    assert LimitOverride.objects.get().name == "Ærø 'A'"


@pytest.mark.parametrize(
    ("command", "code", "advice"),
    [
        (["pause", "--key", "model", "--share", "Acme"], 1, "--force"),
        (["pause", "--key", "modelx", "--share", "acme"], 1, "key is not in use"),
        (["limit", "concurrency", "model", "2", "--share", "acme "], 1, "--force"),
        (["resume", "--key", "model", "--share", "Acme"], 1, "matches 0 jobs"),
        (["resume", "--key", "model", "--share", "acme"], 1, "not paused"),
        (["pause", "--key", "model", "--share", ""], 2, "empty"),
        (["pause", "default", "--share", "acme"], 2, "needs --key"),
        (["limit", "rate", "model", "pause", "--share", "acme"], 2, "concurrency key"),
    ],
)
def test_a_mistaken_command_fails(command, code, advice):
    enqueue_for("acme", "acme")
    ran = pgbus(*command)
    assert (ran.code, advice in ran.err) == (code, True), ran
    assert not LimitOverride.objects.exists()


@pytest.mark.parametrize("key", ["model", "k" * 3000], ids=["short key", "hashed key"])
@pytest.mark.parametrize("share", ["acme", "s" * 150, "a\nb"], ids=["short", "long", "two lines"])
def test_a_pause_without_any_job_is_visible_and_can_be_ended(key, share):
    assert pgbus("pause", "--key", key, "--share", share, "--force").code == 0
    set_share_weight(key, "other", 2)
    set_concurrency_limit(key, 2, share="other")
    assert not Semaphore.objects.exists()

    locks = document("locks")
    (listed,) = locks["paused_shares"]
    assert locks["stopped"] == locks["concurrency"] == []
    assert "PAUSED SHARE" in pgbus("locks").out
    (reported,) = pgbus_concurrency().paused_shares
    assert (reported.stored_key, reported.share_reference) == (listed["reference"], listed["share_reference"])
    metrics = Scraped()
    assert (metrics.value("pgbus_shares_paused"), metrics.value("pgbus_keys_paused")) == (1, 0)

    assert pgbus("resume", "--key", listed["reference"], "--share", listed["share_reference"]).code == 0
    assert document("locks")["paused_shares"] == []


def test_a_share_that_was_paused_in_advance_starts_no_job():
    pgbus("pause", "--key", "model", "--share", "acme", "--force")
    first, _other = enqueue_for("acme", "globex")
    assert list(parked()) == [first]
    assert [share["share"] for share in document("locks", "--search", "ode")["paused_shares"]] == ["acme"]
    assert document("locks", "--search", "other")["paused_shares"] == []


def test_a_command_takes_the_text_of_a_masked_share_and_does_not_show_it():
    enqueue_for(TOKEN, TOKEN, task=log_in)
    ran = pgbus("pause", "--key", "model", "--share", f"c-{TOKEN}")
    assert paused() == {f"c-{MASK}": 1}
    assert TOKEN not in f"{ran} {document('locks')} {pgbus_concurrency()} {LimitOverride.objects.values()}"


def test_why_names_the_paused_share_and_blames_no_holder():
    set_concurrency_limit("model", 0, share="acme")
    waiter, _holder, other = enqueue_for("acme", "globex", "globex")
    why = pgbus_why(waiter)
    assert (why.paused_share.stored_key, why.paused_share.share_reference) == ("model", "acme")
    assert why.may_press[0] == admin_actions.RESUME_SHARE
    assert admin_actions.RELEASE not in why.may_press
    assert not any(word in " ".join(why.answer) for word in ("holder", "within a minute"))
    assert pgbus_why(other).paused_share is None


def test_an_old_pause_is_no_problem():
    set_concurrency_limit("model", 0, share="acme")
    before = document("status")
    enqueue_for("acme", "acme")
    BlockedExecution.objects.update(parked_at=now() - timedelta(days=2))
    after = document("status")
    assert (after["health"], after["reasons"]) == (before["health"], before["reasons"])
