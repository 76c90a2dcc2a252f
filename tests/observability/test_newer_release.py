"""During a rolling upgrade, readers and workers meet values that only a newer release knows."""

from __future__ import annotations

import json

import pytest
from django.apps import apps
from django.contrib import admin
from django.test import Client
from django.urls import reverse

from django_pgbus import Stream, signals
from django_pgbus.compat import TaskResultStatus
from django_pgbus.models import Batch, EntryException, Message
from django_pgbus.observability.mcp.tools import TOOLS
from django_pgbus.observability.metrics import scrape
from django_pgbus.testing import consume_stream, run_enqueued
from tests.observability import secretive
from tests.observability.mcp.asking import ask
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    EventCountFactory,
    FinishedBatchFactory,
    MessageFactory,
    ProcessedEventFactory,
    SubscriptionFactory,
    SuperuserFactory,
    UniquenessKeyFactory,
    WorkerFactory,
)
from tests.tasks.troubled import returns

pytestmark = pytest.mark.django_db

NEW = "novel"
ERRORS = [rows.error(cause={"new": 1}), {"kind": NEW, "started_at": 5, "failed_at": NEW, "worker": NEW}, NEW]
JOB = {
    "task": returns.module_path,
    "payload": json.dumps({"args": ["fine"], "kwargs": {}, NEW: [1]}),
    "constraints": json.dumps({NEW: {"key": "a"}}),
    "errors": ERRORS,
}


@pytest.fixture
def jobs():
    """Return one job in each table. Every column with choices, in any table, holds an unknown value."""
    made = [
        make(**JOB)
        for make in (MessageFactory, DelayedFactory, BlockedExecutionFactory, ArchivedFactory, DeadLetterFactory)
    ]
    WorkerFactory()
    UniquenessKeyFactory(message_id=made[0].pk, key="order-17")
    FinishedBatchFactory(total=1)
    SubscriptionFactory()
    ProcessedEventFactory(holder=MessageFactory(**rows.event()))
    EventCountFactory(name="orders.created")
    stream = Stream("secretive")
    stream.ensure()
    stream.append({"token": secretive.SECRET, "in": {"cards": []}})
    consume_stream("secretive", raise_failures=False)
    assert EntryException.objects.exists()
    for model in apps.get_app_config("pgbus").get_models():
        changes = {field.name: NEW for field in model._meta.fields if field.choices and field.max_length}
        if changes and model._meta.managed:
            model.objects.update(**changes)
    return made


def test_results_can_be_read(jobs):
    results = [returns.get_result(str(job.pk)) for job in jobs]
    assert [result.status for result in results] == [TaskResultStatus.READY] * 3 + [TaskResultStatus.FAILED] * 2
    assert all(result.args == ["fine"] and len(result.errors) == 2 for result in results)


def test_a_worker_runs_the_job():
    job = MessageFactory(**JOB)
    (result,) = run_enqueued()
    assert (result.id, result.return_value) == (str(job.pk), "fine")


def test_every_section_of_the_metrics_is_read(jobs):
    failed = []
    signals.scrape_failed.connect(note := lambda exception, **kwargs: failed.append(exception))
    try:
        scrape()
    finally:
        signals.scrape_failed.disconnect(note)
    assert failed == []


def test_every_page_opens(jobs, caplog):
    client = Client(raise_request_exception=False)
    client.force_login(SuperuserFactory(username="ann"))
    paths = ["/admin/pgbus/"]
    for model in (model for model in admin.site._registry if model._meta.app_label == "pgbus"):
        paths.append(reverse(f"admin:pgbus_{model._meta.model_name}_changelist"))
    for row in (*jobs, Batch.objects.get(), EntryException.objects.first().group.stream):
        paths.append(reverse(f"admin:pgbus_{row._meta.model_name}_change", args=[row.pk]))
    entry = EntryException.objects.first()
    paths.append(reverse("admin:pgbus_streamlog_entry", args=[entry.group.stream_id, entry.pk]))
    assert [path for path in paths if client.get(path, follow=True).status_code != 200] == []


@pytest.mark.usefixtures("mcp_on_test_connection")
def test_every_tool_of_the_mcp_server_answers(jobs):
    ids = [{"id": job.pk} for job in jobs]
    questions = {
        "pgbus_queue": [{"name": "default"}],
        "pgbus_stream": [{"name": "secretive"}],
        "pgbus_event": [{"id": str(Message.objects.get(event_id__isnull=False).event_id)}],
        "pgbus_job": ids,
        "pgbus_why": ids,
    }
    for tool in TOOLS:
        for question in questions.get(tool, [{}]):
            assert ask(tool, **question), tool
