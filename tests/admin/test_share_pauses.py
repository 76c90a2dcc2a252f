"""Operators pause, cap and resume one share of a key, and see a pause that they have forgotten."""

from __future__ import annotations

import pytest
from django.contrib.admin.models import LogEntry

from django_pgbus import limits_concurrency, set_concurrency_limit, task
from django_pgbus.models import LimitOverride
from django_pgbus.operations.reporting.keys import paused_shares, stopped_keys
from django_pgbus.tasks.masking import MASK
from tests.support.constrained import enqueue, parked
from tests.support.locks_page import address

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
    assert "2 (declared: 1)" in admin_client.get(address("set_limit", key="model", share="acme")).text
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
