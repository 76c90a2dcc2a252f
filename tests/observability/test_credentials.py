"""A value under the name of a credential is shown nowhere, although nothing declares it, and its receiver still gets it."""

from __future__ import annotations

import contextlib
import html
import io
import json
import logging
import re
from collections.abc import Iterator
from typing import Any

import django
import pytest
from django.core.management import call_command
from django.test import Client
from django.utils.log import AdminEmailHandler

from django_pgbus import Batch, Stream, publish
from django_pgbus.models import Archived, DeadLetter, Message
from django_pgbus.observability.mcp.tools import TOOLS
from django_pgbus.testing import consume_stream
from django_pgbus.workflows import chain
from tests.contrib.celery import send_tasks
from tests.contrib.celery.app import app
from tests.observability import undeclared
from tests.observability.mcp.asking import ask
from tests.observability.spans import Spans, told
from tests.observability.spans import spans as spans
from tests.observability.undeclared import BODY, CARD, PLAIN, SECRET
from tests.support.running import run_burst

pytestmark = pytest.mark.django_db(transaction=True)

FAILING = {"by_parameter", "after_failure", "by_keyword", "by_key", "logs", "next_link", "callback", "workflow"}
FAILING |= {"hears", "follows_as_job", "log_in"}


@pytest.mark.usefixtures("mcp_on_test_connection")
def test_undeclared_credentials_are_shown_nowhere(
    settings, admin_client, spans: Spans, caplog, mailoutbox, monkeypatch
):
    settings.PGBUS = {"CELERY_APP": "tests.contrib.celery.app", "MCP_PAYLOADS": True}
    settings.ADMINS = ["ops@example.com"] if django.VERSION >= (6, 0) else [("Ops", "ops@example.com")]
    if django.VERSION >= (6, 1):
        settings.MAILERS = {"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}}
    mail_admins = AdminEmailHandler(include_html=True, **({"using": "default"} if django.VERSION >= (6, 1) else {}))
    mail_admins.setLevel(logging.ERROR)
    monkeypatch.setattr(logging.getLogger("django_pgbus"), "handlers", [mail_admins])
    caplog.set_level(logging.DEBUG)

    reprs = plant_and_run()

    assert {path.rpartition(".")[2] for path in DeadLetter.objects.values_list("task", flat=True)} == FAILING
    assert undeclared.received == [SECRET] * 12
    ids = [id for table in (Message, Archived, DeadLetter) for id in table.objects.values_list("pk", flat=True)]
    # What a task logs itself, and the traceback that Celery logs, reach the project's handlers unchanged.
    records = [
        record for record in caplog.records if record.name.startswith(("django_pgbus", "django.tasks", "django_tasks"))
    ]
    shown = {
        "reprs": reprs,
        "log": "\n".join(f"{logging.Formatter().format(record)} {vars(record)}" for record in records),
        "mails": "\n".join(f"{mail.subject} {mail.body} {getattr(mail, 'alternatives', '')}" for mail in mailoutbox),
        "spans": told(spans.all()),
        **dict(commands(ids)),
        **dict(answers(ids)),
        **dict(pages(admin_client)),
    }
    for place in ("log", "mails", "spans", "errors"):
        assert "ConnectionError" in shown[place], place
    for page in ("/deadletter/", "/archived/", "/batch/", "/streamlog/", "/semaphore/"):
        assert any(page in place and "********" in text for place, text in shown.items()), page
    assert PLAIN in shown[f"show {DeadLetter.objects.get(task__endswith='.by_key').pk} --all-errors --all-logs"]
    leaks = {
        place: text[max(0, found.start() - 200) : found.end()]
        for place, text in shown.items()
        if (found := re.search(f"{SECRET}|{CARD}", text))
    }
    assert not leaks, json.dumps(leaks, indent=2)


def plant_and_run() -> str:
    """Run work of every kind, and return the reprs of some results."""
    undeclared.received.clear()
    undeclared.declare()
    results = [
        undeclared.by_parameter.enqueue("ann", SECRET),
        undeclared.by_keyword.enqueue(api_token=SECRET),
        *(task.enqueue(BODY) for task in (undeclared.by_key, undeclared.logs, undeclared.waits)),
        undeclared.workflow.enqueue(),
    ]
    chain(undeclared.signs_in, undeclared.next_link).enqueue()
    with Batch("Accounts", properties=BODY, on_finish=undeclared.callback):
        signed_in = undeclared.signs_in.enqueue()
    publish("undeclared.told", BODY)
    stream = Stream("undeclared")
    stream.ensure()
    stream.append(BODY)
    consume_stream("undeclared", raise_failures=False)
    app.set_current()
    send_tasks.log_in.apply_async(("ann", SECRET), queue="default", retries=1)
    send_tasks.record.apply_async(kwargs=BODY, queue="default")
    for _ in range(2):  # The end of a job enqueues its callback or failure task.
        run_burst("default, @*")
    signed_in.refresh()
    assert signed_in.return_value["access_token"] == SECRET
    return repr(results)


def commands(ids: list[int]) -> Iterator[tuple[str, str]]:
    lines = [
        "status",
        "jobs --limit 50",
        "jobs --csv",
        "errors",
        "errors --stream undeclared",
        "locks",
        "workers",
        "schedules",
    ]
    lines += [f"show {id} --all-errors --all-logs" for id in ids]
    for line in [*lines, *(f"{line} --json" for line in lines if "--csv" not in line)]:
        out = io.StringIO()
        with contextlib.suppress(SystemExit):
            call_command("pgbus", *line.split(), stdout=out, stderr=out)
        yield line, out.getvalue()


def answers(ids: list[int]) -> Iterator[tuple[str, str]]:
    jobs = [{"id": id} for id in ids]
    questions: dict[str, list[dict[str, Any]]] = {
        "pgbus_queue": [{"name": "default"}],
        "pgbus_stream": [{"name": "undeclared"}],
        "pgbus_event": [{"id": str(DeadLetter.objects.get(task__endswith=".hears").event_id)}],
        "pgbus_job": jobs,
        "pgbus_why": jobs,
    }
    for name, tool in TOOLS.items():
        has_payload = "include_payload" in tool.input_model.model_fields
        for question in questions.get(name, [{}]):
            for payload in ({}, {"include_payload": True}) if has_payload else ({},):
                yield f"{name} {question} {payload}", json.dumps(ask(name, **question, **payload))


def pages(client: Client) -> Iterator[tuple[str, str]]:
    """Yield each page that links lead to. Of those that differ only in their query, yield the first."""
    pending = ["/admin/pgbus/"]
    seen = set(pending)
    while pending:
        url = pending.pop()
        response = client.get(url, follow=True)
        text = b"".join(response).decode()
        yield url, text
        for link in map(html.unescape, re.findall(r'href="(/admin/pgbus/[^"#]*)', text)):
            if (path := link.partition("?")[0]) not in seen:
                seen.add(path)
                pending.append(link)
