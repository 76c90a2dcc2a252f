"""The admin, the command line and MCP show the same state for a queue."""

import json
from io import StringIO

import pytest
from django.core.management import call_command
from django.urls import reverse

from django_pgbus.observability.mcp.tools.health import QUEUE_STATES, pgbus_queue
from django_pgbus.tasks import lifecycle
from tests.factories import DeadLetterFactory, DelayedFactory, MessageFactory, RunningMessageFactory, WorkerFactory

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
