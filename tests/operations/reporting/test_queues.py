"""The admin, the command line and MCP show the same state for a queue."""

import json
from io import StringIO

import pytest
from django.core.management import call_command
from django.urls import reverse

from django_pgbus.observability.mcp.tools.queues import QUEUE_STATES, pgbus_queue
from django_pgbus.storage.queues import stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import lifecycle
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    WorkerFactory,
)

pytestmark = pytest.mark.django_db


def paused_job():
    MessageFactory()
    lifecycle.pause_queue("default")


@pytest.mark.parametrize(
    ("make", "served", "status"),
    [
        (MessageFactory, True, "working"),
        (DelayedFactory, True, "idle"),
        (RunningMessageFactory, False, "no_worker"),
        (DeadLetterFactory, False, "empty_no_worker"),
        (BlockedExecutionFactory, True, "parked"),
        (BlockedExecutionFactory, False, "no_worker"),
        (paused_job, False, "paused"),
    ],
)
def test_every_interface_shows_the_same_state(admin_client, make, served, status):
    WorkerFactory(queues="default: 1" if served else "mail: 1")
    make()
    output = StringIO()
    call_command("pgbus", "status", "--json", stdout=output)
    page = admin_client.get(reverse("admin:pgbus_queuestate_changelist")).context

    assert {row["name"]: row["status"] for row in page["rows"]}["default"] == status
    assert {row["name"]: row["state"] for row in json.loads(output.getvalue())["queues"]}["default"] == status
    assert pgbus_queue("default").state == QUEUE_STATES[status]


def test_every_interface_counts_the_parked_jobs_of_a_queue(admin_client):
    for kind in ("semaphore", "key", "rate", "breaker"):
        BlockedExecutionFactory(waits_for=kind)
    BlockedExecutionFactory(due_at=rows.now())
    BlockedExecutionFactory(queue="mail")
    document, text = StringIO(), StringIO()
    call_command("pgbus", "status", "--json", stdout=document)
    call_command("pgbus", "status", stdout=text)
    table = admin_client.get(reverse("admin:app_list", args=["pgbus"])).context["table"]["rows"]

    assert [row["parked"]["number"] for row in json.loads(document.getvalue())["queues"]] == [5, 1]
    assert "default 0 0 0 5 0" in " ".join(text.getvalue().split())
    assert [row["parked"] for row in table] == ["5", "1"]
    assert len(admin_client.get(table[0]["parked_url"], follow=True).context["rows"]) == 5
    assert pgbus_queue("default").parked == Count(5)


def test_a_long_backlog_does_not_hide_the_parked_jobs_of_another_queue(monkeypatch):
    monkeypatch.setattr(stats, "MAX_COUNT", 2)
    BlockedExecutionFactory.create_batch(5)
    BlockedExecutionFactory(queue="mail")
    assert [queue.parked for queue in stats.queues()] == [Count(2, more=True), Count(1)]
    assert stats.names() == ["default", "mail"]
