"""Subscriptions on the Events page and in their command: who serves them, and unbinding."""

from __future__ import annotations

from datetime import timedelta
from html import unescape
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.test import Client
from django.urls import reverse

from django_pgbus.admin.events import UNBIND
from django_pgbus.models import Subscription
from django_pgbus.storage.releases.needs import Need
from tests.admin import handlers  # noqa: F401  (the handlers are declared)
from tests.admin.conftest import Login
from tests.admin.event_pages import (
    long_up,  # noqa: F401  (an autouse fixture)
    nothing_declared,  # noqa: F401  (an autouse fixture)
    shown,
)
from tests.admin.job_lists import told
from tests.events.sample_handlers import ONCE
from tests.support import rows, stored
from tests.support.factories import (
    BlockedExecutionFactory,
    QueueStateFactory,
    SubscriptionFactory,
    WorkerFactory,
)
from tests.support.locks_page import logged, open_confirmation, post_confirmation
from tests.support.markup import listed_ids, outcomes

pytestmark = pytest.mark.django_db


# --- subscriptions ------------------------------------------------------------------------------------


def test_subscriptions_say_whether_a_living_worker_drains_their_queue(admin_client: Client) -> None:
    WorkerFactory(queues="*: 10; @events: 2")
    WorkerFactory(queues="@silent", beat_at=rows.now() - timedelta(minutes=5))
    QueueStateFactory(queue="@paused", paused_at=rows.now(), paused_by="anna")
    for name in ("@events", "@paused", "@silent"):
        SubscriptionFactory(pattern=f"orders.{name[1:]}", queue=name)
    found = {row["queue"]: row["serving"]["state"] for row in shown(admin_client)["subscriptions"]["rows"]}
    assert found == {"@events": "served", "@paused": "paused", "@silent": "no worker"}


def a_worker_of(release: str, **options: Any) -> Any:
    stored.store(release, migrates=False, **options)
    return WorkerFactory(queues="@events: 2", release=release)


def subscription_states(client: Client) -> dict[str, str]:
    return {row["pattern"]: row["serving"]["state"] for row in shown(client)["subscriptions"]["rows"]}


def park_for_code(need: Need, number: int) -> list[int]:
    key = need.key("@events")
    parked_jobs = [
        BlockedExecutionFactory(key=key, waits_for="feature", **rows.event(task=need.name)) for _ in range(number)
    ]
    return [job.pk for job in parked_jobs]


def test_a_handler_is_served_only_while_a_running_worker_has_it(admin_client: Client) -> None:
    SubscriptionFactory(pattern="old", handler="keeper")
    SubscriptionFactory(pattern="new", handler="newcomer")
    a_worker_of("old", handler=stored.declared("keeper"))
    new_worker = a_worker_of("new", handler=stored.declared("keeper") | stored.declared("newcomer"))
    assert subscription_states(admin_client) == {"old": "served", "new": "served"}

    new_worker.delete()
    assert subscription_states(admin_client) == {"old": "served", "new": "no worker has the handler"}


def test_a_worker_has_the_aliases_of_its_handlers_and_those_that_only_its_migrate_imports(admin_client: Client) -> None:
    SubscriptionFactory(pattern="renamed", handler="old_name")
    SubscriptionFactory(pattern="lazy", handler=rows.HANDLER)
    stored.migrate("migrate", core="same", handler=stored.declared(rows.HANDLER))
    a_worker_of("worker", core="same", handler=stored.declared("new_name", aliases=["old_name"]))
    assert subscription_states(admin_client) == {"renamed": "served", "lazy": "served"}


def test_a_subscription_counts_and_links_to_the_jobs_that_wait_for_its_handler(
    admin_client: Client, login: Login
) -> None:
    WorkerFactory(queues="@events: 2")
    SubscriptionFactory(handler="newcomer")
    waiting_ids = park_for_code(Need("handler", "newcomer"), 3)
    other_ids = park_for_code(Need("handler", "newcomer-too"), 1)
    BlockedExecutionFactory(key=Need("task", rows.TASK).key("default"), waits_for="feature")

    context = shown(admin_client)
    (row,) = context["subscriptions"]["rows"]
    assert row["serving"]["state"] == "waiting for new code"
    assert row["waiting"].startswith("3 ")
    assert sorted(listed_ids(admin_client, row["waiting_url"])) == waiting_ids
    assert "Cancel all" in admin_client.get(row["waiting_url"]).text
    (card,) = [card for card in context["cards"] if card["label"] == "waiting for new code"]
    assert card["number"] == "4"
    assert sorted(listed_ids(admin_client, card["url"])) == waiting_ids + other_ids

    (row,) = shown(login("view_subscription"))["subscriptions"]["rows"]
    assert row["waiting_url"] == ""


def test_jobs_that_wait_for_a_new_pattern_leave_the_handlers_other_patterns_served(admin_client: Client) -> None:
    WorkerFactory(queues="@events: 2")
    SubscriptionFactory(pattern="orders.*")
    SubscriptionFactory(pattern="refunds.*")
    park_for_code(Need("handler", rows.HANDLER, "refunds.paid"), 1)
    assert subscription_states(admin_client) == {"orders.*": "served", "refunds.*": "waiting for new code"}


def test_the_index_names_queues_with_handlers_that_nobody_serves(admin_client: Client) -> None:
    SubscriptionFactory(pattern="orders.paid", queue="@mail")
    SubscriptionFactory(pattern="orders.#", queue="@events")
    index = reverse("admin:app_list", args=["pgbus"])

    def unserved() -> list[str]:
        warnings = admin_client.get(index).context["warnings"]
        return [one["subject"] for one in warnings if one["code"] == "unserved_subscriptions"]

    assert unserved() == [], "that no worker runs is said already"
    WorkerFactory(queues="@events: 5")
    assert unserved() == ["@mail"]
    WorkerFactory(queues="*, @*: 5")
    assert unserved() == []


def test_unbinding_is_confirmed_carried_out_and_logged(admin_client: Client) -> None:
    SubscriptionFactory(pattern="orders.*")
    SubscriptionFactory(pattern="orders.#")
    url = shown(admin_client)["subscriptions"]["rows"][0]["unbind_url"]
    asked = open_confirmation(admin_client, url)
    told_before = unescape(asked.content.decode())
    assert "Unbind tests.admin.handlers.audit from orders.#?" in told_before
    assert asked.context["warning"] in told_before
    assert Subscription.objects.count() == 2, "GET changes nothing"
    assert outcomes(post_confirmation(admin_client, url, asked)) == [("success", None)]
    assert [row.pattern for row in Subscription.objects.all()] == ["orders.*"]
    assert [(model, text) for model, _, text in logged()] == [("subscription", "Unbound from orders.#.")]
    again = admin_client.post(url, {"post": "yes"}, follow=True)
    assert told(again) == [UNBIND.not_found_message]
    assert len(logged()) == 1


def test_unbinding_a_handler_that_no_code_has_says_what_becomes_of_its_jobs(admin_client: Client, capsys: Any) -> None:
    def warning(handler: str) -> str:
        url = reverse("admin:pgbus_subscription_unbind", query={"handler": handler, "pattern": "#"})
        return str(open_confirmation(admin_client, url).context["warning"])

    for handler in (rows.HANDLER, rows.GONE_HANDLER):
        SubscriptionFactory(pattern="#", handler=handler)
    assert "dead letters" not in warning(rows.HANDLER)
    assert "dead letters" in warning(rows.GONE_HANDLER)

    worker = WorkerFactory()  # It has recorded no release, so it may have any handler.
    assert "dead letters" not in warning(rows.GONE_HANDLER)
    worker.delete()
    call_command("pgbus_subscriptions", "--unbind", rows.GONE_HANDLER)
    assert f"pgbus cancel --task {rows.GONE_HANDLER}" in capsys.readouterr().err


def test_unbinding_one_pattern_of_a_removed_handler_names_those_that_stay(admin_client: Client, capsys: Any) -> None:
    for pattern in ("a.*", "b.*", "c.*"):
        SubscriptionFactory(pattern=pattern, handler=rows.GONE_HANDLER)
    SubscriptionFactory(pattern="other.*")
    call_command("pgbus_subscriptions", "--unbind", rows.GONE_HANDLER, "--pattern", "a.*")
    assert "stays subscribed to “b.*”, “c.*”, so" in capsys.readouterr().err

    url = shown(admin_client, q="b.*")["subscriptions"]["rows"][0]["unbind_url"]
    assert "stays subscribed to “c.*”, so" in open_confirmation(admin_client, url).context["warning"]
    done = admin_client.post(url, {"post": "yes"}, follow=True)
    assert "stays subscribed to “c.*”." in told(done)[0]
    assert done.context["search"] == "b.*"

    url = shown(admin_client, q="c.*")["subscriptions"]["rows"][0]["unbind_url"]
    assert "create no jobs" in open_confirmation(admin_client, url).context["warning"]


def test_an_invalid_handler_is_reported_as_not_subscribed(admin_client: Client) -> None:
    for handler in ("", "no.such", "a\x00b"):
        path = reverse("admin:pgbus_subscription_unbind", query={"handler": handler, "pattern": "#"})
        response = admin_client.get(path, follow=True)
        assert told(response) == [UNBIND.not_found_message]


# --- the command --------------------------------------------------------------------------------------


def test_the_command_lists_removes_and_declares(capsys: pytest.CaptureFixture[str]) -> None:
    def called(*arguments: str) -> str:
        call_command("pgbus_subscriptions", *arguments)
        return capsys.readouterr().out

    assert called() == "No handler is subscribed.\n"
    SubscriptionFactory(pattern="orders.#")
    SubscriptionFactory(pattern="orders.*", queue="@other")
    SubscriptionFactory(pattern="orders.#", handler=rows.GONE_HANDLER)
    _, gone, first, second = called().splitlines()
    assert gone.split()[:3] == ["orders.#", rows.GONE_HANDLER, "@events"]
    assert gone.endswith("not in this code")
    assert first.split()[:3] == ["orders.#", rows.HANDLER, "@events"]
    assert "not in this code" not in first
    assert second.split()[:3] == ["orders.*", rows.HANDLER, "@other"]
    assert called("--unbind", rows.GONE_HANDLER) == f"{rows.GONE_HANDLER} unbound from orders.#\n"
    again = "The handler is still in the code, so the next worker start or migrate will subscribe it again.\n"
    assert called("--unbind", rows.HANDLER, "--pattern", "orders.*") == f"{rows.HANDLER} unbound from orders.*\n{again}"
    assert called("--unbind", rows.HANDLER) == f"{rows.HANDLER} unbound from orders.#\n{again}"
    with pytest.raises(CommandError, match="is not subscribed"):
        called("--unbind", rows.HANDLER)
    with pytest.raises(CommandError, match="--pattern needs --unbind"):
        called("--pattern", "orders.*")
    assert "subscriptions declared." in called("--declare")
    assert Subscription.objects.filter(handler=ONCE).count() == 1
