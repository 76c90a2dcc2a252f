"""Locks lists the shares of a key, finds one by its exact name, and pauses, resumes and discards it."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus import concurrency, limits_concurrency, set_concurrency_limit, set_share_weight, task
from django_pgbus.admin import locks
from django_pgbus.concurrency import share_ids
from django_pgbus.limits import concurrency_stats
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import run_enqueued
from tests.support.constrained import enqueue, one, parked
from tests.support.locks_page import (
    PAGE,
    address,
    confirm,
    limited,
    logged,
    message_texts,
    open_confirmation,
    page_context,
    post_confirmation,
)
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db(transaction=True)
TOKEN = "s3cr3t-t0ken"


@limits_concurrency(to=3, key="llm", share_by=lambda customer: customer, each=2)
@task
def ask(customer): ...


@limits_concurrency(to=3, key="llm", share_by=lambda token: f"c-{token}", each=2)
@task(sensitive=("token",))
def ask_secretly(token): ...


def enqueue_for(*customers, task=ask):
    return [enqueue(task, customer) for customer in customers]


def fill_slots():
    return enqueue_for("holder", "holder", "other holder")


def share_rows(client, **query):
    return {row.get("share"): row for row in page_context(client, **query)["shares"]["rows"]}


def stopped_shares(client, **query):
    return {row["share"]: row for row in page_context(client, **query)["stopped"]["rows"]}


def test_the_rows_say_who_holds_slots_who_waits_and_why(admin_client):
    set_share_weight("llm", "gold", 3)
    set_concurrency_limit("llm", 0, share="debtor")
    set_concurrency_limit("llm", 1, share="trial")
    enqueue_for(*["acme"] * 6, "trial", "gold", "gold", "debtor")
    enqueue(ask.using(run_after=timedelta(hours=1)), "gold")
    enqueue(one, "llm")

    columns = ("slots", "cap", "at_cap", "is_paused", "weight", "parked", "not_due")
    rows = share_rows(admin_client, shares_of="llm")
    assert rows.pop(None).keys().isdisjoint({"pause_url", "discard_url"})
    assert {name: tuple(row[column] for column in columns) for name, row in rows.items()} == {
        "acme": ("2", "2", True, False, "", "4", ""),
        "gold": ("0", "2", False, False, "3", "3", "1"),
        "debtor": ("0", "", False, True, "", "1", ""),
        "trial": ("1", "1", True, False, "", "0", ""),
    }


def test_the_list_of_all_keys_says_that_a_share_is_at_its_cap(admin_client):
    enqueue_for(*["acme"] * 6)
    assert "share at its cap" in admin_client.get(reverse(PAGE)).text
    assert share_rows(admin_client)["acme"]["parked"] == "4"


@pytest.mark.parametrize("name", ["holder", "Nordic", "Nordic AS", "nordic as", " Nordic"])
def test_a_search_finds_the_key_of_exactly_the_named_share(admin_client, name):
    fill_slots()
    enqueue_for("Nordic", "Nordic AS", "nordic as", " Nordic")
    assert list(limited(admin_client, q=name)) == ["llm"]
    assert list(share_rows(admin_client, q=name)) == list(share_rows(admin_client, shares_of="llm", q=name)) == [name]


@pytest.mark.parametrize("name", ["Nordic AS", '<b>"it\'s"</b> 100% & ø\n', "x" * 150, 7])
def test_a_row_links_to_its_jobs_and_discards_only_those(admin_client, name):
    fill_slots()
    others = enqueue_for("Nordic", "nordic as", "x" * 149)
    own = [*enqueue_for(name, str(name)), enqueue(ask.using(run_after=timedelta(hours=1)), name)]
    (row,) = share_rows(admin_client, shares_of="llm", q=name).values()
    for url in (row["parked_url"], row["jobs_url"]):
        text = admin_client.get(url).text
        assert [id for id in others + own if f"/{id}/change/" in text] == own

    confirmation = open_confirmation(admin_client, row["discard_url"])
    assert confirmation.context["title"] == "Discard 3 parked jobs?"
    assert "<b>" not in confirmation.text + admin_client.get(reverse(PAGE, query={"shares_of": "llm"})).text
    newer = enqueue_for(name)
    post_confirmation(admin_client, row["discard_url"], confirmation)
    assert parked() == others + newer
    assert [str(name)[:9] in text for model, _, text in logged() if model == "semaphore"] == [True, True]


@pytest.mark.parametrize("share", ["", "nobody", "holder", "\x00", "masked:nonsense", share_ids.hash_of("acme")])
def test_a_share_without_parked_jobs_never_stands_for_the_whole_key(admin_client, share):
    fill_slots()
    waiting = enqueue_for("acme")
    url = address("discard_parked", key="llm", share=share)
    response = admin_client.post(url, {"post": "yes", "up_to": waiting[0]}, follow=True)
    assert (parked(), logged()) == (waiting, [])
    assert "no job of this share" in message_texts(response)[0]
    assert page_context(admin_client, shares_of=share, q=share)["shares"] is not None


def test_only_the_started_workflows_of_the_share_are_counted_and_kept(admin_client):
    fill_slots()
    *workflows, _plain = enqueue_for("globex", "globex", "acme", "acme")
    for id in workflows:
        execute(
            "INSERT INTO pgbus_steps (job_id, name, kind, number, state, atomic, delivery, started_at) "
            "VALUES (%s, 'first', 'step', 1, 'done', false, 1, now())",
            [id],
        )
    url = address("discard_parked", key="llm", share="acme")
    assert open_confirmation(admin_client, url).context["title"] == "Discard 1 parked job?"
    assert message_texts(confirm(admin_client, url))[1].startswith("1 workflow is kept")
    assert parked() == workflows


def test_discarding_a_whole_key_counts_its_shares(admin_client):
    fill_slots()
    enqueue_for(*range(26), 0)
    assert "belong to 26 shares" in open_confirmation(admin_client, limited(admin_client)["llm"]["discard_url"]).text


def test_a_share_is_paused_and_resumed_from_its_row(admin_client):
    fill_slots()
    enqueue_for("acme")
    admin_client.post(share_rows(admin_client)["acme"]["pause_url"], {"post": "yes", "choice": "pause"})
    row = share_rows(admin_client, shares_of="llm")["acme"]
    assert (row["is_paused"], row["pause_url"]) == (True, "")

    response = confirm(admin_client, row["resume_url"])
    assert response.redirect_chain[-1][0] == reverse(PAGE, query={"shares_of": "llm"})
    assert not share_rows(admin_client)["acme"]["is_paused"]


@pytest.mark.parametrize("query", [{}, {"q": "acme"}, {"shares_of": "llm"}, {"shares_of": "llm", "q": "acme"}])
def test_a_paused_share_can_be_resumed_although_its_key_has_no_job(admin_client, query):
    enqueue_for(*["acme"] * 3)  # A parked job tells that the name has no secret.
    set_concurrency_limit("llm", 0, share="acme")
    run_enqueued()
    concurrency.discard_parked("llm")
    assert limited(admin_client) == {}
    confirm(admin_client, stopped_shares(admin_client, **query)["acme"]["resume_url"])
    assert stopped_shares(admin_client) == {}


def test_a_masked_share_is_reached_by_its_link_and_not_by_a_guess(admin_client):
    fill_slots()
    other, *_ = enqueue_for("an0ther-t0ken", TOKEN, TOKEN, task=ask_secretly)
    guess = f"c-{TOKEN}"
    assert share_rows(admin_client, q=guess) == share_rows(admin_client, shares_of="llm", q=guess) == {}
    assert limited(admin_client, q=guess) == {}
    assert admin_client.get(address("discard_parked", key="llm", share=guess)).status_code == 302

    page = admin_client.get(reverse(PAGE, query={"shares_of": "llm"}))
    busiest = page.context["shares"]["rows"][0]
    assert busiest["share"] == f"c-{MASK}"
    done = confirm(admin_client, busiest["discard_url"])
    assert parked() == [other]
    for secret in (TOKEN, share_ids.hash_of(guess)):
        assert secret not in page.text + done.text + str(logged())


def test_a_user_who_may_only_view_gets_no_button(client, django_user_model):
    enqueue_for(*["acme"] * 3)
    user = django_user_model.objects.create_user("viewer", is_staff=True)
    user.user_permissions.set(user.user_permissions.model.objects.filter(codename="view_semaphore"))
    client.force_login(user)
    row = share_rows(client, shares_of="llm")["acme"]
    assert [name for name, url in row.items() if name.endswith("_url") and url] == []
    assert client.get(address("discard_parked", key="llm", share="acme")).status_code == 403


def copy_for_shares(id, number):
    """Park a copy of a job of the share "template" for each of the shares "s1", "s2" and so on."""
    execute(
        "INSERT INTO pgbus_blocked_executions (queue, task, payload, waits_for, key, semaphore, constraints) "
        "SELECT queue, task, payload, waits_for, key, semaphore, replace(replace(constraints::text, 'template', 's' || n), "
        "%s, left(encode(sha256(('s' || n)::bytea), 'hex'), 16))::json "
        "FROM pgbus_blocked_executions, generate_series(1, %s) AS n WHERE id = %s",
        [share_ids.hash_of("template"), number, id],
    )


def test_among_many_shares_the_notable_ones_are_listed_and_any_other_is_found(admin_client, monkeypatch):
    def queries():
        with CaptureQueriesContext(connection) as captured:
            share_rows(admin_client, shares_of="llm")
        return len(captured)

    fill_slots()
    set_concurrency_limit("llm", 1, share="trial")
    template, _ = enqueue_for("template", "trial")
    queries()
    with_few = queries()
    copy_for_shares(template, 20_000)
    enqueue_for(*["late and busy"] * 3)
    monkeypatch.setattr(concurrency_stats, "MAX_SCAN_ROWS", 1000)

    rows = share_rows(admin_client, shares_of="llm")
    assert (len(rows), queries()) == (locks.MAX_SHARES, with_few)
    assert (next(iter(rows)), rows["late and busy"]["parked"]) == ("late and busy", "3+")
    assert rows.keys() >= {"holder", "other holder", "trial"}
    for query in ({}, {"shares_of": "llm"}):
        assert share_rows(admin_client, q="s19999", **query)["s19999"]["parked"] == "1"


def test_a_key_without_shares_has_no_table_and_no_word_of_shares(admin_client):
    enqueue_for("plain", "plain", task=one)
    with CaptureQueriesContext(connection) as queries:
        assert share_rows(admin_client) == {}
        confirmation = open_confirmation(admin_client, address("discard_parked", key="plain"))
    assert confirmation.context["stands"] == ""
    assert not any("waiting_shares" in query["sql"] for query in queries)
