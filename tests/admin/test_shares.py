"""Operators see the shares of a limit and their cap, and a share that its own holders keep waiting is stuck."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus import limits_concurrency, set_concurrency_limit, task
from django_pgbus.limits.sweeps import PromotionSweep
from django_pgbus.models import BlockedExecution, Message, Slot
from django_pgbus.observability import demand
from django_pgbus.observability.mcp.tools.locks import pgbus_concurrency
from django_pgbus.observability.mcp.tools.why import pgbus_why
from django_pgbus.operations.reporting import health, job_status, shares
from django_pgbus.operations.reporting.job_list import BY_TURN
from django_pgbus.operations.reporting.keys import concurrency_keys
from django_pgbus.storage.jobs import constraints
from django_pgbus.tasks.masking import MASK
from tests.admin.job_lists import found, listed
from tests.support.constrained import enqueue, one, parked
from tests.support.locks_page import PAGE, limited
from tests.support.rows import now
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db(transaction=True)
TOKEN = "s3cr3t-t0ken"


@limits_concurrency(to=3, key="vendor", share_by=lambda customer: f"c-{customer}", each=2)
@task
def call(customer): ...


@limits_concurrency(to=3, key="vendor", share_by=lambda token: f"c-{token}", each=2)
@task(sensitive=("token",))
def log_in(token): ...


def enqueue_for(*customers, task=call):
    return [enqueue(task, customer) for customer in customers]


def wait_for_hours():
    since = now() - timedelta(hours=2)
    Slot.objects.update(taken_at=since)
    BlockedExecution.objects.update(parked_at=since)


def page_of(client, model, id):
    return client.get(reverse(f"admin:pgbus_{model}_change", args=[id]))


def test_every_view_names_the_cap_and_the_shares_of_the_holders(admin_client):
    holder, *_, waiter = enqueue_for("acme", "acme", "globex", "initech")
    expected = ["c-acme", "c-acme", "c-globex"]

    row = limited(admin_client, q="vendor")["vendor"]
    assert (row["each"], sorted(job["share"] for job in row["holders"])) == (shares.describe_cap(2), expected)
    (key,) = document("locks")["concurrency"]
    assert (key["each"], sorted(job["share"] for job in key["holders"])) == (2, expected)
    for key in (*pgbus_concurrency().keys, pgbus_why(waiter).waits_for_limit):
        assert (key.each, sorted(job.share for job in key.holders)) == (2, expected)

    locks_page = admin_client.get(reverse(PAGE)).text
    waiters_page = page_of(admin_client, "blockedexecution", waiter).text
    for text in (locks_page, waiters_page, pgbus("locks").out, *document("status")["notes"][:1]):
        assert all(part in text for part in ("at most 2 each", "c-acme", "c-globex"))
    assert "c-acme" in page_of(admin_client, "message", holder).text


def test_a_job_says_whether_its_share_is_at_its_cap(admin_client):
    *_, capped, next_in_turn = enqueue_for("acme", "acme", "globex", "acme", "initech")
    at_cap = job_status.PARKED_AT_CAP % {"cap": shares.describe_cap(2)}
    for id, reason in {capped: at_cap, next_in_turn: job_status.PARKED_FOR_TURN}.items():
        assert page_of(admin_client, "blockedexecution", id).context["original"].standing.reason == reason
        assert pgbus_why(id).ahead is None


@pytest.mark.parametrize("others", [1, 30])
def test_a_job_at_its_cap_is_blocked_by_its_own_share_only(admin_client, others):
    set_concurrency_limit("vendor", others + 2)
    foreign = enqueue_for(*range(others))
    *own, capped, next_in_turn = enqueue_for("acme", "acme", "acme", "initech")

    assert document("show", capped)["blocked_by"] == own
    assert foreign[0] in document("show", next_in_turn)["blocked_by"]

    banner = "".join(page_of(admin_client, "blockedexecution", capped).context["pgbus_banner"])
    assert [id for id in foreign + own if f"Job {id}<" in banner] == own
    cells = {row["share"]: row["holder"] for row in listed(admin_client, "blockedexecution")["rows"]}
    assert (cells["c-acme"]["name"], cells["c-acme"]["others"]) == (f"Job {own[0]}", "1")
    assert cells["c-initech"]["name"] == f"Job {foreign[0]}"

    answer = " ".join(pgbus_why(capped).answer)
    assert [id for id in foreign + own if re.search(rf"job {id}\b", answer)] == own


def test_a_job_says_when_higher_priorities_are_ahead():
    *_, capped, waiter = enqueue_for("acme", "acme", "globex", "acme", "initech")

    def told():
        return [id for id in parked() if "higher priority" in document("show", id)["reason"]]

    enqueue(call.using(priority=9, run_after=timedelta(hours=1)), "later")
    assert told() == []
    urgent = enqueue(call.using(priority=5), "urgent")
    assert told() == [capped, waiter]
    BlockedExecution.objects.filter(pk=urgent).update(queue="other")
    pgbus("pause", "other")
    assert told() == []


def test_a_free_slot_that_only_the_cap_withholds_is_not_stuck(admin_client):
    enqueue_for("acme", "acme", "acme")
    wait_for_hours()
    Slot.objects.filter(ordinal=2).update(taken_at=now())  # The share's backlog is old, but it moves.
    assert (Slot.objects.count(), len(parked())) == (2, 1)

    assert health.locks.stuck_keys() == []
    assert limited(admin_client)["vendor"]["stuck"] == ""
    assert document("locks")["concurrency"][0]["stuck_seconds"] is None
    assert not demand._count_startable_parked_jobs()
    assert PromotionSweep().sweep() == 0


@pytest.mark.parametrize("others", [(), ("globex",), ("globex", "globex")])
def test_a_key_is_stuck_if_a_share_at_its_cap_does_not_move(others):
    enqueue_for("acme", "acme", "acme")
    wait_for_hours()
    enqueue_for(*others)
    assert [(key.label, key.total) for key in health.locks.stuck_keys()] == [("vendor", 1)]


def test_a_long_job_is_not_blamed_for_the_backlog_of_another_share():
    *_, moving, _waiter = enqueue_for("acme", "acme", "globex", "globex")
    wait_for_hours()
    Slot.objects.filter(message_id=moving).update(taken_at=now())
    assert health.locks.stuck_keys() == []


def test_a_long_job_of_a_share_below_its_cap_does_not_make_a_moving_key_stuck():
    long_job, *_ = enqueue_for("acme", "globex", "initech", "acme")
    wait_for_hours()
    Slot.objects.exclude(message_id=long_job).update(taken_at=now())
    assert health.locks.stuck_keys() == []


@pytest.mark.parametrize("has_free_slot", [False, True])
def test_a_key_is_stuck_if_a_share_below_its_cap_does_not_move(has_free_slot):
    *_, third, _waiter = enqueue_for("acme", "acme", "globex", "initech")
    if has_free_slot:
        Slot.objects.filter(message_id=third).delete()
    wait_for_hours()
    assert [key.label for key in health.locks.stuck_keys()] == ["vendor"]
    assert demand._count_startable_parked_jobs().number == has_free_slot


def test_parked_jobs_are_listed_and_found_by_share(admin_client):
    *_, short, long = enqueue_for(1, 2, 3, 42, 420)
    assert {row["share"] for row in listed(admin_client, "blockedexecution")["rows"]} == {"c-42", "c-420"}
    assert sorted(found(admin_client, "blockedexecution", q="c-42")) == [short, long]
    assert found(admin_client, "blockedexecution", q="share=c-42") == [short]

    assert listed(admin_client, "blockedexecution", key="vendor")["order"] != BY_TURN.description

    pgbus("cancel", "--state", "parked", "--search", "share=c-42", "--yes")
    assert parked() == [long]


def test_a_share_that_became_secret_later_is_neither_shown_nor_found(admin_client):
    holder, _, waiter = enqueue_for(TOKEN, TOKEN, TOKEN, task=log_in)
    for model in (Message, BlockedExecution):
        for id, text in model.objects.values_list("id", "constraints"):
            unmasked = constraints.read(text).changed(lambda limit: replace(limit, share_name=f"c-{TOKEN}"))
            model.objects.filter(pk=id).update(constraints=unmasked.text())

    for text in (
        admin_client.get(reverse(PAGE)).text,
        admin_client.get(reverse("admin:pgbus_blockedexecution_changelist"), follow=True).text,
        page_of(admin_client, "blockedexecution", waiter).text,
        page_of(admin_client, "message", holder).text,
        pgbus("locks").out,
        str(document("status")),
        str(pgbus_concurrency()),
        str(pgbus_why(waiter)),
    ):
        assert (MASK in text, TOKEN in text) == (True, False)
    for guess in (TOKEN, f"c-{TOKEN}", f"share=c-{TOKEN}"):
        assert found(admin_client, "blockedexecution", q=guess) == []


def test_shares_with_the_same_masked_name_are_counted_apart():
    enqueue_for(TOKEN, TOKEN, "an0ther-t0ken", task=log_in)
    (key,) = concurrency_keys()
    assert shares.list_shares(key) == f"c-{MASK} (2), c-{MASK} (1)"


def test_the_name_of_a_share_is_escaped(admin_client):
    holder, _, waiter = enqueue_for(*["<b>\x1b"] * 3)
    for text in (
        admin_client.get(reverse(PAGE)).text,
        admin_client.get(reverse("admin:pgbus_blockedexecution_changelist"), follow=True).text,
        page_of(admin_client, "blockedexecution", waiter).text,
        page_of(admin_client, "message", holder).text,
    ):
        assert ("c-&lt;b&gt;" in text, "c-<b>" in text, "\x1b" in text) == (True, False, False)
    assert "\x1b" not in pgbus("locks").out


def test_keys_and_jobs_without_shares_cost_no_query():
    enqueue_for("plain", "plain", task=one)
    keys, jobs = concurrency_keys(), list(BlockedExecution.objects.all())
    with CaptureQueriesContext(connection) as queries:
        assert (shares.with_shares(keys), shares.caps_reached(jobs)) == (keys, {})
        assert not shares.outranked_ids(jobs)
    assert len(queries) == 0
