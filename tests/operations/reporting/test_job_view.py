"""The masked view of a job, and that the admin, the command line and the MCP tools each render it."""

from __future__ import annotations

import json
from html import unescape

import pytest
from django.urls import reverse

from django_pgbus import workflows
from django_pgbus.admin.common import formatting
from django_pgbus.models import Message
from django_pgbus.operations.reporting.job import read_job
from django_pgbus.runtime.progress import reporting
from django_pgbus.storage.queues.message import ProgressReport
from django_pgbus.tasks.masking import MASK
from tests.storage.jobs import option_tasks
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
)
from tests.support.queueing import claim_one
from tests.support.terminal import document

pytestmark = pytest.mark.django_db

HERE = "tests.observability.mcp.carrying"
SECRET = "tok_live_31337"
OPEN = "order-1043"
ERROR = f"ValueError: {OPEN} {SECRET}"
SCRUBBED = f"ValueError: {OPEN} {MASK}"
BODY = {"id": OPEN, "lines": [{"token": SECRET}]}
MASKED_BODY = {"id": OPEN, "lines": [{"token": MASK}]}
MALFORMED = json.dumps({"odd": [OPEN, SECRET]})

# name: (the job's fields, its masked document, its masked traceback)
CASES = {
    "positional argument": (
        {"task": f"{HERE}.guarded", "payload": rows.payload(OPEN, SECRET)},
        {"args": [OPEN, MASK], "kwargs": {}},
        SCRUBBED,
    ),
    "keyword argument": (
        {"task": f"{HERE}.guarded", "payload": rows.payload(OPEN, token="other", cards=[SECRET])},
        {"args": [OPEN], "kwargs": {"token": MASK, "cards": MASK}},
        SCRUBBED,
    ),
    "event": (
        rows.event(BODY, {"token": SECRET}, task=f"{HERE}.heard"),
        {"payload": MASKED_BODY, "headers": {"token": MASK}},
        SCRUBBED,
    ),
    "stream entry": (
        {"task": f"{HERE}.followed", "topic": "secret-log/guarded", "payload": json.dumps({"payload": BODY})},
        {"payload": MASKED_BODY},
        SCRUBBED,
    ),
    "missing task": ({"task": rows.GONE, "payload": rows.payload(OPEN, SECRET)}, MASK, SCRUBBED),
    "missing handler": (rows.event({SECRET: OPEN}, task=rows.GONE_HANDLER), MASK, SCRUBBED),
    "malformed payload": ({"task": f"{HERE}.guarded", "payload": MALFORMED}, MASK, MASK),
}


@pytest.fixture
def render(admin_client, settings):
    """Return a function that returns a job's admin page, its `pgbus show` document and its MCP answer."""
    tools = pytest.importorskip("django_pgbus.observability.mcp.tools.jobs")
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": True}

    def rendered(job):
        page = admin_client.get(reverse(f"admin:pgbus_{job._meta.model_name}_change", args=[job.pk]))
        found = unescape(page.content.decode()), document("show", job.pk), tools.pgbus_job(job.pk, include_payload=True)
        assert SECRET not in f"{found} {found[2].payload}"
        return found

    return rendered


def failing(fields):
    """Add an error. For missing code it is stored masked, as a worker stores it, because it is shown unchanged."""
    stored = SCRUBBED if fields["task"] in (rows.GONE, rows.GONE_HANDLER) else ERROR
    return {**fields, "errors": [rows.error(exception="builtins.ValueError", traceback=stored)]}


@pytest.mark.parametrize("case", CASES)
def test_the_payload_and_the_traceback_are_masked(case, render):
    fields, masked, traceback = CASES[case]
    job = DeadLetterFactory(**failing(fields))
    view = read_job(job.pk)
    assert (view.document, view.attempts[0].traceback) == (masked, traceback)

    page, shown, answer = render(job)
    if "args" in masked:
        named = dict(zip(("order", "token"), masked["args"], strict=False)) | masked["kwargs"]
        assert "\n".join(f"{name} = {formatting.pretty(value)}" for name, value in named.items()) in page
    else:
        assert formatting.pretty(masked if masked == MASK else masked["payload"]) in page
    assert traceback in page
    assert (shown["arguments"], shown["errors"][0]["traceback"]) == (masked, traceback)
    assert answer.payload == (MASK if masked == MASK else json.dumps(masked))
    assert answer.failed_attempts[0].traceback == (MASK if case.startswith("missing") else traceback)


@pytest.mark.parametrize(
    "make", [MessageFactory, RunningMessageFactory, DelayedFactory, BlockedExecutionFactory, ArchivedFactory]
)
def test_a_job_is_masked_in_every_state(make, render):
    page, _, _ = render(make(**failing(CASES["positional argument"][0])))
    assert SCRUBBED in page


def test_lists_mask_the_summary_of_the_last_error(admin_client):
    batch = BatchFactory(total=len(CASES))
    for fields, _, _ in CASES.values():
        DeadLetterFactory(**failing(fields), batch_id=batch.pk)
    urls = [reverse(f"admin:pgbus_{name}_changelist") for name in ("message", "deadletter", "subscription", "error")]
    for url in (*urls, reverse("admin:pgbus_batch_change", args=[batch.pk])):
        page = admin_client.get(url, follow=True).content.decode()
        assert f"{OPEN} {MASK}" in page, url
        assert SECRET not in page, url


@pytest.mark.parametrize(
    ("case", "masked"),
    [("positional argument", {"used": MASK, "for": OPEN}), ("missing task", MASK), ("malformed payload", MASK)],
)
def test_the_result_is_masked(case, masked, render):
    job = ArchivedFactory(**CASES[case][0], result=json.dumps({"used": SECRET, "for": OPEN}))
    assert read_job(job.pk).result == masked

    page, shown, answer = render(job)
    assert f"<pre>{formatting.pretty(masked)}</pre>" in page
    assert shown["result"] == masked
    assert answer.result == (MASK if masked == MASK else json.dumps(masked))


@pytest.mark.parametrize("secret", ['a "quoted" key', "two\nlines\n", "back\\slash", 918273645])
def test_a_result_is_masked_before_it_is_escaped_or_shortened(secret):
    result = json.dumps({"used": secret, "list": ["x" * 19_950, secret], f"of {secret}": 1})
    job = ArchivedFactory(task=f"{HERE}.guarded", payload=rows.payload(1, secret), result=result)
    text = formatting.pretty(read_job(job.pk).result)
    assert str(secret)[:6] not in text
    assert json.dumps(secret)[1:6] not in text


@pytest.mark.parametrize(("case", "masked"), [("positional argument", SCRUBBED), ("missing task", MASK)])
def test_the_progress_message_is_masked(case, masked, render, admin_client):
    job = MessageFactory(**CASES[case][0])
    reporting.write({claim_one(): ProgressReport(1, 2, ERROR)})
    assert read_job(job.pk).progress.message == masked

    page, shown, answer = render(job)
    assert f">{masked}</bdi>" in page
    assert shown["progress"]["message"] == answer.progress.message == masked
    for query in ({}, {"state": "running"}):
        assert f">{masked}</bdi>" in admin_client.get(reverse("admin:pgbus_message_changelist"), query).content.decode()


def test_a_malformed_payload_is_hidden_even_if_nothing_is_sensitive(render):
    job = DeadLetterFactory(task=f"{HERE}.plain", payload=MALFORMED)
    view = read_job(job.pk)
    assert (view.document, view.attempts[0].traceback) == (MASK, rows.TRACEBACK)
    render(job)


def test_text_in_place_of_an_exception_class_is_dropped(render):
    job = DeadLetterFactory(errors=[rows.error(exception=f"it said {SECRET}")])
    assert read_job(job.pk).attempts[0].exception == ""
    render(job)
    assert SECRET not in f"{document('jobs')} {document('errors')}"


def test_attempts_are_listed_newest_first():
    job = MessageFactory(errors=[rows.error(attempt=number) for number in (1, 2, 3)])
    attempts = read_job(job.pk).attempts
    assert [attempt.number for attempt in attempts] == [3, 2, 1]
    assert attempts[0].failed_at is not None


def test_a_secret_is_masked_in_the_arguments_of_a_later_link(render):
    chain = workflows.chain(option_tasks.sensitive, workflows.ignore_previous(option_tasks.plain, [SECRET])).enqueue(
        SECRET
    )
    first = Message.objects.get(pk=chain.job_ids[0])

    render(first)  # fails if any of the three shows the secret
    assert MASK in read_job(first.pk).chain()[0][1].arguments
