"""What the tests of the Events page share: their starting state, and ways to read a page."""

from __future__ import annotations

import uuid
from html import unescape
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse

from django_pgbus.events import stats_sql
from django_pgbus.models import Subscription
from django_pgbus.storage.postgres import Statement
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
)

PAGE = "admin:pgbus_subscription_changelist"
RECEIPT = "tests.admin.handlers.receipt"
SECRET = "tok_live_31337"
UP_SINCE = "pg_postmaster_start_time()"
LISTS = ("message", "delayed", "archived", "deadletter")
COPIES = ("view_message", "view_delayed", "view_deadletter", "view_archived")


@pytest.fixture(autouse=True)
def nothing_declared() -> None:
    """Begin without the subscriptions that `post_migrate` may have written of what is loaded."""
    Subscription.objects.all().delete()


@pytest.fixture(autouse=True)
def long_up(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the server seem to have been up for long: right after its start no claim counts as silent."""
    assert UP_SINCE in stats_sql.CLAIMS.sql
    for name, statement in list(vars(stats_sql).items()):
        if isinstance(statement, Statement) and UP_SINCE in statement.sql:
            longer = statement.sql.replace(UP_SINCE, "(statement_timestamp() - interval '1 day')")
            monkeypatch.setattr(stats_sql, name, Statement(sql=longer))


def shown(client: Client, **query: Any) -> Any:
    response = client.get(reverse(PAGE, query=query))
    assert response.status_code == 200
    return response.context


def text(client: Client, **query: Any) -> str:
    return unescape(" ".join(client.get(reverse(PAGE, query=query)).content.decode().split()))


def jobs(section: Any) -> list[int]:
    return [int(row["job"]) for row in section["rows"]]


def page(client: Client, job: Any) -> str:
    response = client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
    assert response.status_code == 200
    return unescape(response.content.decode())


def a_copy_everywhere(**fields: Any) -> dict[str, Any]:
    """Return one event's copy in each place."""
    event = rows.event(event_id=uuid.uuid4(), **fields)
    return {
        "ready": MessageFactory(**event),
        "running": RunningMessageFactory(**event),
        "delayed": DelayedFactory(**event),
        "dead": DeadLetterFactory(**event),
        "done": ArchivedFactory(**event, result=None),
    }
