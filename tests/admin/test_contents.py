"""Payloads, results and errors of a job are masked where sensitive, and can be shown in any shape."""

from __future__ import annotations

from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.urls import reverse

from django_pgbus.admin.common import formatting
from django_pgbus.models import Message
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
)

pytestmark = [pytest.mark.django_db]

CHARGE = "tests.admin.tasks.charge"
SECRET = "tok_live_31337"


def page(client: Client, job: Any) -> str:
    response = client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
    assert response.status_code == 200
    return response.content.decode()


def raw(payload: str, **fields: Any) -> Message:
    """Return a job whose payload was written past us."""
    job = MessageFactory(**fields)
    with connection.cursor() as cursor:
        cursor.execute("UPDATE pgbus_messages SET payload = %s::json WHERE id = %s", [payload, job.pk])
    return job


def test_lists_show_no_arguments(admin_client: Client) -> None:
    for make in (MessageFactory, DelayedFactory, ArchivedFactory, DeadLetterFactory):
        job = make(task=CHARGE, payload=rows.payload(1, token=SECRET))
        text = admin_client.get(reverse(f"admin:pgbus_{job._meta.model_name}_changelist"), follow=True).content.decode()
        assert SECRET not in text


@pytest.mark.parametrize(
    "make", [MessageFactory, RunningMessageFactory, DelayedFactory, ArchivedFactory, DeadLetterFactory]
)
def test_a_removed_task_shows_its_path_and_hides_its_arguments(make: Any, admin_client: Client) -> None:
    job = make(task=rows.GONE, payload=rows.payload(SECRET))
    listed = admin_client.get(reverse(f"admin:pgbus_{job._meta.model_name}_changelist"), follow=True)
    for text in (page(admin_client, job), listed.content.decode()):
        assert rows.GONE in text
        assert "cannot be imported here" in text
        assert SECRET not in text


@pytest.mark.parametrize(
    "path",
    ["", "x", "no.such.module", "tests.admin.tasks", "tests.admin.tasks.json", "a b.c", "tests.admin.exits.on_import"],
)
def test_no_task_path_can_break_a_page(path: str, admin_client: Client) -> None:
    assert "cannot be imported here" in page(admin_client, MessageFactory(task=path))


@pytest.mark.parametrize(
    "payload",
    [
        "[1, 2]",
        "null",
        '{"args": 1, "kwargs": []}',
        '{"args": ["\\ud800"], "kwargs": {}}',
        '{"args": ["\\u0000"], "kwargs": {}}',
        '{"args": [1e400], "kwargs": {}}',
        '{"args": [' + "9" * 5000 + '], "kwargs": {}}',
        '{"args": [' + "[" * 3000 + "]" * 3000 + '], "kwargs": {}}',
        '{"args": ["' + "x" * 300_000 + '"], "kwargs": {}}',
    ],
    ids=["a list", "null", "other shapes", "surrogate", "NUL", "infinite", "long number", "deep", "large"],
)
def test_any_payload_can_be_displayed(payload: str, admin_client: Client) -> None:
    text = page(admin_client, raw(payload))
    assert "Arguments" in text
    assert len(text) < 100_000
    with_secret = payload.replace('"args": [', f'"args": [1, "{SECRET}", ').replace("[1, 2]", f'["{SECRET}"]')
    assert SECRET not in page(admin_client, raw(with_secret, task=CHARGE))


@pytest.mark.parametrize(
    "errors",
    [
        None,
        [],
        {},
        "text",
        7,
        [7, None, "x"],
        [{}],
        [{"exception": 7, "traceback": ["x"], "attempt": "x", "failed_at": 9}],
    ],
)
def test_any_error_history_can_be_displayed(errors: Any, admin_client: Client) -> None:
    job = DeadLetterFactory(errors=errors)
    page(admin_client, job)
    assert admin_client.get(reverse("admin:pgbus_deadletter_changelist"), follow=True).status_code == 200


@pytest.mark.parametrize(
    ("exception", "traceback", "line"),
    [
        ("shop.rows.BrokenRow", rows.TRACEBACK, "BrokenRow: line 1043: placed_on '1997-02-30' is not a date"),
        ("builtins.ValueError", "Traceback\nValueError: first\nsecond\nthird", "ValueError: first"),
        ("builtins.KeyError", "Traceback\nKeyError", "KeyError"),
        ("django_pgbus.exceptions.WorkerLost", "The process ended.", "WorkerLost: The process ended."),
        ("builtins.ImportError", "", "ImportError"),
        ("", "", ""),
        (None, None, ""),
    ],
)
def test_the_error_summary_line_is_taken_from_the_traceback(exception: Any, traceback: Any, line: str) -> None:
    assert formatting.error_summary(exception, traceback) == line
