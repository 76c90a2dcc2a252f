"""Operators see halted and paused keys and overridden limits, and change them in the admin and on the command line."""

from __future__ import annotations

import html
import json
import re
from datetime import timedelta

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import Permission
from django.urls import reverse
from django.utils import timezone

from django_pgbus import Limit, circuit_breaker, set_concurrency_limit, set_rate_limit, task
from django_pgbus.exceptions import TryLater
from django_pgbus.limits import stats
from django_pgbus.models import BlockedExecution, DeadLetter, LimitOverride, Message, Semaphore, Slot
from django_pgbus.operations.reporting.health import Status, health_report
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.masking import MASK
from tests.admin.key_tasks import TOKEN, secretive
from tests.observability.mcp.asking import ask
from tests.support.factories import DeadLetterFactory
from tests.support.locks_page import address, limited, page_context
from tests.support.markup import listed_ids
from tests.support.queueing import claim_one, dead_letter
from tests.support.running import run_burst
from tests.support.terminal import document, pgbus

pytestmark = [pytest.mark.django_db(transaction=True)]


@task(limit=Limit(to=2, key=lambda key: key))
def render(key): ...


@task(limit=Limit(to=1, key=lambda key: key, ordered=True))
def push(key): ...


@task(limit=Limit(to=1, key=lambda token: f"push-{token}", ordered=True), sensitive=("token",))
def push_secretly(token): ...


@circuit_breaker(on=ConnectionError)
@task
def unreachable():
    raise TryLater(delay=60)


def stored_overrides():
    return list(LimitOverride.objects.order_by("key").values_list("kind", "key", "value", "period"))


def halt():
    """Return the ids of a dead letter that halts the key "a", and of a job behind it."""
    first, second = push.enqueue("a"), push.enqueue("a")
    dead_letter(claim_one(worker=UNREGISTERED_WORKER))
    return int(first.id), int(second.id)


def test_a_halted_key_is_reported_with_its_dead_letter(admin_client):
    dead, behind = halt()

    (row,) = page_context(admin_client)["stopped"]["rows"]
    assert (row["key"], row["job"], row["parked"], row["resume_url"]) == ("a", dead, "1", "")
    assert (document("show", behind)["status"], document("show", behind)["blocked_by"]) == ("key halted", [dead])
    assert "halts" in document("show", dead)["reason"]
    assert "halts its key" in admin_client.get(reverse("admin:pgbus_deadletter_change", args=[dead])).text
    assert "halts its key" in admin_client.get(reverse("admin:pgbus_deadletter_changelist"), follow=True).text
    why = ask("pgbus_why", id=behind)
    assert str(dead) in why["answer"][0]
    assert {one["action"] for one in why["may_press"]} == {"Retry", "Cancel"}
    assert [one["job"] for one in ask("pgbus_concurrency")["stopped"]] == [dead]
    assert "halted_keys" in [problem.code for problem in health_report().problems]
    assert "semaphore/#stopped" in admin_client.get(reverse("admin:app_list", args=["pgbus"])).text
    assert [count.number for count in stats.stopped_counts()] == [1, 0, 0]
    assert pgbus("resume", "--key", "a").code == 1


def halted_problems():
    return [problem for problem in health_report().problems if problem.code == "halted_keys"]


def test_status_names_a_repair_for_each_of_a_few_halted_keys():
    ids = {}
    for key in "abc":
        ids[key] = push.enqueue(key).id
        dead_letter(claim_one(worker=UNREGISTERED_WORKER))

    assert [problem.subject for problem in halted_problems()] == ["a", "b", "c"]
    for problem in halted_problems():
        assert f"pgbus retry {ids[problem.subject]}" in problem.action
        assert f"pgbus cancel {ids[problem.subject]}" in problem.action


def test_status_names_one_repair_for_many_halted_keys():
    for failing in (push, push_secretly, render):
        for key in "abc":
            failing.enqueue(key if failing is not render else f"unordered-{key}")
            dead_letter(claim_one(worker=UNREGISTERED_WORKER))

    (problem,) = halted_problems()
    assert (problem.subject, problem.cause[:6]) == ("a, b, c and 3 more", "6 keys")
    for command in re.findall(r"pgbus (retry [^;)]+)", problem.action):
        assert pgbus(*command.split(), "--yes").code == 0
    assert (halted_problems(), Message.objects.count()) == ([], 6)


def test_the_repair_for_many_halted_keys_spares_older_dead_letters():
    # The later jobs of its key have run, so a retry would run it out of order.
    overtaken = DeadLetterFactory(task=push.module_path, died_at=timezone.now() - timedelta(hours=1))
    for key in "abcd":
        push.enqueue(key)
        dead_letter(claim_one(worker=UNREGISTERED_WORKER))

    (command,) = re.findall(r"pgbus (retry [^;)]+)", halted_problems()[0].action)
    pgbus(*command.split(), "--yes")
    assert list(DeadLetter.objects.values_list("pk", flat=True)) == [overtaken.pk]


def test_status_masks_a_halted_key():
    push_secretly.enqueue(TOKEN)
    dead_letter(claim_one(worker=UNREGISTERED_WORKER))

    assert [one.subject for one in health_report().problems if one.code == "halted_keys"] == [f"push-{MASK}"]


@pytest.mark.parametrize(("button", "queued"), [("Retry", 0), ("Cancel", 1)])
def test_locks_offers_both_repairs(admin_client, button, queued):
    ids = halt()

    (row,) = page_context(admin_client)["stopped"]["rows"]
    confirm(
        admin_client, {repair["label"]: repair["url"] for repair in row["halt"]["repairs"]}[f"{button} job {ids[0]}"]
    )
    assert (Message.objects.get().id, document("locks")["stopped"]) == (ids[queued], [])


def test_locks_offers_only_the_repairs_that_the_user_may_make(client, django_user_model):
    dead, _ = halt()
    user = django_user_model.objects.create_user("operator", is_staff=True)
    codenames = ["view_semaphore", "view_deadletter", "redrive_dead_letter"]
    user.user_permissions.set(Permission.objects.filter(codename__in=codenames))
    client.force_login(user)

    (row,) = page_context(client)["stopped"]["rows"]
    assert [repair["label"] for repair in row["halt"]["repairs"]] == [f"Retry job {dead}"]


def confirm(client, url):
    hidden = re.findall(r'type="hidden" name="([^"]*)" value="([^"]*)"', client.get(url).text)
    client.post(url, {name: html.unescape(value) for name, value in hidden} | {"post": "yes"})


def test_release_is_refused_for_an_ordered_key(admin_client):
    dead, _ = halt()

    assert limited(admin_client)["a"]["release_url"] == ""
    assert not admin_client.get(address("release", key="a")).context["button"]
    admin_client.post(address("release", key="a"), {"post": "yes"})
    assert (Slot.objects.get().message_id, LogEntry.objects.count()) == (dead, 0)


def test_a_paused_key_is_explained_and_resumed(admin_client):
    set_concurrency_limit("a", 0)
    job = render.enqueue("a")

    assert document("show", job.id)["status"] == "key paused"
    assert "Resume" in [one["action"] for one in ask("pgbus_why", id=job.id)["may_press"]]
    assert [(one["limit"], one["declared_limit"]) for one in document("locks")["concurrency"]] == [(0, 2)]
    assert health_report().status is not Status.STALLED
    assert [count.number for count in stats.stopped_counts()] == [0, 1, 0]
    (row,) = page_context(admin_client)["stopped"]["rows"]
    admin_client.post(row["resume_url"], {"post": "yes"})
    assert (stored_overrides(), BlockedExecution.objects.count(), Message.objects.count()) == ([], 0, 1)
    assert LogEntry.objects.count() == 1


def test_an_open_breaker_is_explained_and_resumed(admin_client):
    job = unreachable.enqueue()
    run_burst()

    assert document("show", job.id)["status"] == "breaker open"
    (key,) = document("locks")["stopped"]
    assert (key["cause"], key["parked"]["number"], bool(key["until"])) == ("breaker_open", 1, True)
    assert document("show", job.id)["breaker_key"] == key["key"]
    assert "Resume" in [one["action"] for one in ask("pgbus_why", id=job.id)["may_press"]]
    assert (health_report().status, health_report().parked.number) == (Status.DEGRADED, 1)
    (row,) = page_context(admin_client)["stopped"]["rows"]
    assert listed_ids(admin_client, row["parked_url"]) == [int(job.id)]
    admin_client.post(row["resume_url"], {"post": "yes"})
    assert (document("locks")["stopped"], LogEntry.objects.count()) == ([], 1)
    assert document("show", job.id)["status"] != "breaker open"


def test_the_admin_sets_pauses_and_restores_a_limit(admin_client):
    render.enqueue("a")
    url = limited(admin_client)["a"]["limit_url"]
    assert admin_client.get(url).context["form"].initial == {"to": 2}

    for values, expected in [
        ({"to": "5"}, [5]),
        ({"to": "-1"}, [5]),
        ({"to": "20000"}, [5]),
        ({"choice": "pause"}, [0]),
        ({"choice": "restore"}, []),
    ]:
        admin_client.post(url, {"post": "yes", **values})
        assert [value for _, _, value, _ in stored_overrides()] == expected
    assert LogEntry.objects.count() == 3


def test_both_limits_are_shown_also_for_idle_keys(admin_client):
    render.enqueue("busy")
    set_concurrency_limit("busy", 7)
    set_concurrency_limit("idle", 3)
    set_rate_limit("idle", 20, per=30)

    locks = document("locks")
    assert [(one["limit"], one["declared_limit"]) for one in locks["concurrency"]] == [(7, 2), (3, None)]
    assert [(one["limit"], one["per_seconds"]) for one in locks["rates"]] == [(20, 30)]
    assert "7 (declared: 2)" in pgbus("locks").out
    (row,) = page_context(admin_client)["rates"]["rows"]
    admin_client.post(row["limit_url"], {"post": "yes", "to": "4", "per": "0.5"})
    assert ("rate", "idle", 4, 0.5) in stored_overrides()


def test_the_command_line_changes_a_limit():
    assert pgbus("limit", "rate", "a", "pause").code == 1
    assert document("limit", "rate", "a", "pause", "--force") == {"kind": "rate", "limit": 0, "per_seconds": None}
    for wrong in (["rate", "a", 5], ["rate", "a", 5, "--per", "nan"], ["concurrency", "a", "x"], ["rate", "", 0]):
        assert pgbus("limit", *wrong).code == 2
    assert stored_overrides() == [("rate", "a", 0, None)]
    assert pgbus("limit", "rate", "a", 5, "--per", 60).code == 0
    assert stored_overrides() == [("rate", "a", 5, 60)]
    assert pgbus("limit", "rate", "a", "restore").code == 0
    set_concurrency_limit("a", 0)
    (key,) = document("locks")["stopped"]
    assert document("resume", "--key", key["reference"])["ended"] == ["paused"]
    assert stored_overrides() == []


def test_a_secret_rate_key_without_a_job_is_masked(admin_client):
    set_rate_limit(f"api-{TOKEN}", 5, per=1)
    assert TOKEN not in json.dumps([admin_client.get(address("changelist")).text, document("locks")])
    set_rate_limit(f"api-{TOKEN}", 0)
    assert [row["key"] for row in page_context(admin_client)["stopped"]["rows"]] == [MASK]
    assert TOKEN not in json.dumps([admin_client.get(address("changelist")).text, document("locks")])


@pytest.mark.parametrize("used", [True, False])
def test_a_secret_key_stays_masked_when_it_is_idle(admin_client, used):
    if used:
        secretive.enqueue(TOKEN)
        admin_client.post(limited(admin_client)[f"api-{MASK}"]["limit_url"], {"post": "yes", "choice": "pause"})
        for model in (Message, Slot, Semaphore):
            model.objects.all().delete()
    else:
        set_concurrency_limit(f"api-{TOKEN}", 0)

    (row,) = page_context(admin_client)["stopped"]["rows"]
    assert row["key"] == (f"api-{MASK}" if used else MASK)
    pages = [admin_client.get(url).text for url in (address("changelist"), row["resume_url"])]
    assert TOKEN not in json.dumps([pages, document("locks"), ask("pgbus_concurrency")])
    assert page_context(admin_client, q=f"api-{TOKEN}")["stopped"]["rows"] == []
    admin_client.post(row["resume_url"], {"post": "yes"})
    assert stored_overrides() == []
    assert TOKEN not in str(list(LogEntry.objects.values()))
