"""The Parked jobs page names each job's holder and offers the actions on a key. Every job list puts its rows first."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import resolve, reverse

from django_pgbus.operations.actions.jobs import CANCEL, RETRY
from tests.admin.conftest import Login
from tests.admin.job_lists import listed
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    BlockedExecutionFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    SemaphoreFactory,
    SlotFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)

pytestmark = pytest.mark.django_db
MODEL = "blockedexecution"


def blocked_key(key: str, **slot: Any) -> int:
    holder = DelayedFactory(reason="retry").pk
    SemaphoreFactory(key=key)
    SlotFactory(key=key, message_id=holder, ordinal=1, **slot)
    BlockedExecutionFactory(key=key)
    return holder


def holders(client: Client) -> list[Any]:
    return [row["holder"] for row in listed(client, MODEL)["rows"]]


def actions(client: Client, **query: str) -> list[str]:
    urls = [button["url"] for button in listed(client, MODEL, **query)["key_buttons"]]
    assert all(client.get(url).status_code == 200 for url in urls)
    names = [resolve(url.partition("?")[0]).url_name.removeprefix("pgbus_semaphore_") for url in urls]
    return [name for name in names if name != "changelist"]


def test_each_kind_of_key_has_its_own_holder(admin_client: Client) -> None:
    oldest = blocked_key("a", taken_at=rows.now() - timedelta(hours=1))
    SlotFactory(key="a", message_id=MessageFactory().pk, ordinal=2)
    batch = BatchFactory().pk
    UniquenessKeyFactory(key="a", message_id=batch, strategy="until_finished")
    BlockedExecutionFactory(key="a", waits_for="key")
    BlockedExecutionFactory(key="a", waits_for="rate")
    BlockedExecutionFactory(key="free")

    slot, lock, rate, free = holders(admin_client)

    assert slot["url"] == reverse("admin:pgbus_delayed_change", args=[oldest])
    assert (slot["standing"].state, slot["others"]) == ("retrying", "1")
    assert lock["url"] == reverse("admin:pgbus_batch_change", args=[batch])
    assert rate is None
    assert "url" not in free


def test_a_key_with_trailing_whitespace_does_not_lead_to_another_key(admin_client: Client) -> None:
    padded = BlockedExecutionFactory(key="a ")
    BlockedExecutionFactory(key="a")
    [link] = [row["key_url"] for row in listed(admin_client, MODEL)["rows"] if row["key"] == padded.key]
    assert [row["key"] for row in admin_client.get(link, follow=True).context["rows"]] == [padded.key]


def test_the_menu_has_no_actions_for_other_states(admin_client: Client) -> None:
    blocked_key("a")
    offered = dict(listed(admin_client, MODEL)["actions"])
    assert CANCEL.name in offered
    assert RETRY.name not in offered


def test_a_holder_is_hidden_without_the_permission_for_its_lock(login: Login) -> None:
    blocked_key("a")
    assert holders(login("view_blockedexecution", "view_delayed", "view_uniquenesskey")) == [None]


def test_a_viewer_of_locks_gets_only_the_id_of_the_holder_and_no_action(login: Login) -> None:
    holder = blocked_key("a")
    client = login("view_blockedexecution", "view_semaphore")
    assert holders(client) == [{"name": f"Job {holder}"}]
    assert actions(client, key="a") == []


def test_only_the_whole_list_of_one_key_offers_its_actions(admin_client: Client) -> None:
    blocked_key("a")
    blocked_key("ordered", ordered=True)
    UniquenessKeyFactory(key="a", message_id=MessageFactory().pk)
    BlockedExecutionFactory(key="a", waits_for="key")

    assert actions(admin_client, key="a", waits_for="semaphore") == ["release", "discard_parked"]
    assert actions(admin_client, key="a", waits_for="key") == ["discard_lock"]
    assert actions(admin_client, key="ordered") == ["discard_parked"]
    for query in ({}, {"key": "a"}, {"key": "unknown"}, {"key": "ordered", "since": "1h"}):
        assert actions(admin_client, **query) == []


def test_the_job_list_still_lists_parked_jobs(admin_client: Client) -> None:
    blocked_key("a")
    (row,) = listed(admin_client, "message", state="parked")["rows"]
    assert row["holder"]["url"] == holders(admin_client)[0]["url"]


def test_the_number_of_queries_does_not_grow_with_the_keys(admin_client: Client, django_assert_num_queries) -> None:
    blocked_key("first")
    holders(admin_client)
    with CaptureQueriesContext(connection) as queries:
        holders(admin_client)
    expected = len(queries)
    for number in range(12):
        blocked_key(f"key-{number}")
    with django_assert_num_queries(expected):
        assert len(holders(admin_client)) == 13


def test_the_filters_are_folded_unless_one_is_set(admin_client: Client) -> None:
    for query in ({"state": "finished"}, {"q": "a"}, {"state": "parked", "key": "a"}):
        assert not listed(admin_client, "message", **query)["form"]["is_open"]
    for query in ({"state": "skipped"}, {"since": "1h"}, {"kind": "workflows"}):
        assert listed(admin_client, "message", **query)["form"]["is_open"]


def test_a_list_omits_empty_columns(admin_client: Client) -> None:
    MessageFactory()
    RunningMessageFactory(worker=WorkerFactory().id)
    ready, running = (
        admin_client.get(reverse("admin:pgbus_message_changelist", query={"state": state})).text
        for state in ("ready", "running")
    )
    assert "field-worker_link" in running
    assert "field-worker_link" not in ready


def test_finished_jobs_have_checkboxes_only_for_a_user_who_may_run_them_again(login: Login) -> None:
    ArchivedFactory()
    address = reverse("admin:pgbus_message_changelist", query={"state": "finished"})
    assert "action-checkbox" in login("view_message", "view_archived", "rerun_job").get(address).text

    page = login("view_message", "view_archived", username="reader").get(address)
    assert page.status_code == 200
    assert "action-checkbox" not in page.text
