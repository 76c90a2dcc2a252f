"""The CSV export of the job list and of `pgbus jobs --csv`."""

from __future__ import annotations

import csv
import io

import pytest
from asgiref.sync import async_to_sync
from django.db import OperationalError, connection
from django.test import AsyncClient
from django.urls import reverse

from django_pgbus.models import DeadLetter
from django_pgbus.operations.reporting import export, search
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.storage.jobs.outcomes import EXPIRED
from tests.support import rows
from tests.support.factories import ArchivedFactory, DeadLetterFactory, MessageFactory
from tests.support.terminal import pgbus

pytestmark = pytest.mark.django_db


def parsed(text):
    return list(csv.DictReader(io.StringIO(text)))


def download(client, model="message", **query):
    response = client.get(reverse(f"admin:pgbus_{model}_changelist", query={**query, "export": "csv"}), follow=True)
    assert response["Content-Type"].startswith("text/csv")
    return parsed(b"".join(response.streaming_content).decode("utf-8-sig"))


def ids(lines):
    return [int(line["id"]) for line in lines]


@pytest.fixture
def small_batches(monkeypatch):
    monkeypatch.setattr(search, "BATCH_SIZE", 2)


def test_on_call_export_the_failed_jobs(small_batches):
    MessageFactory()
    dead = [DeadLetterFactory().pk for _ in range(21)]  # more than the default --limit
    lines = parsed(pgbus("jobs", "--state", "dead", "--csv").out)
    assert ids(lines) == dead[::-1]
    assert lines[0]["exception"] == "shop.rows.BrokenRow"
    assert lines[0]["error"] == "line 1043: placed_on '1997-02-30' is not a date"


@pytest.mark.parametrize("option", ["--json", "--soonest", "--limit=5", "--cursor=5"])
def test_options_that_csv_would_ignore_are_refused(option):
    ran = pgbus("jobs", "--csv", option)
    assert (ran.code, ran.out) == (2, "")


def test_secrets_formulas_and_control_characters_are_made_harmless():
    messages = ["=1+1", "+1", "-1", "@SUM(A1)", 'a;=1, "b"', "red\x1b[31m\u202e", "bad token hunter2-secret"]
    for message in reversed(messages):
        DeadLetterFactory(
            task="tests.admin.tasks.charge",
            queue=" =q\r\n",
            priority=-1,
            payload=rows.payload(1, token="hunter2-secret"),
            errors=[rows.error(exception="ValueError", traceback=f"ValueError: {message}")],
        )
    text = "".join(export.csv_chunks(JobFilter()))
    lines = parsed(text)
    assert [line["error"] for line in lines[:5]] == ["'=1+1", "'+1", "'-1", "'@SUM(A1)", 'a;\'=1, "b"']
    assert {(line["queue"], line["priority"]) for line in lines} == {("' =q\\r\\n", "-1")}
    assert "hunter2" not in text
    assert text.replace("\r\n", "").isprintable()


@pytest.mark.parametrize(
    ("outcome", "note", "reason"),
    [
        ("discarded", "", "cancelled"),
        ("discarded", EXPIRED, "expired"),
        ("discarded", "Replaced by job 7.", "Replaced by job 7."),
        ("succeeded", "", ""),
    ],
)
def test_a_discarded_job_is_exported_with_its_reason(outcome, note, reason, admin_client):
    ArchivedFactory(outcome=outcome, note=note)
    assert [(line["state"], line["reason"]) for line in download(admin_client, state=outcome)] == [(outcome, reason)]


def test_the_download_has_the_jobs_of_the_list(places, admin_client):
    other = DeadLetterFactory(queue="mail")
    assert ids(download(admin_client, state="dead")) == [other.pk, places.dead.pk]
    assert ids(download(admin_client, "deadletter", queue="mail")) == [other.pk]
    assert ids(download(admin_client, state="finished")) == [places.archived.pk]
    page = admin_client.get(reverse("admin:pgbus_message_changelist"))
    assert ids(download(admin_client)) == ids(page.context["rows"])


def test_a_user_lists_and_downloads_only_the_tables_that_they_may_view(places, login):
    client = login("view_deadletter")
    assert ids(client.get(reverse("admin:pgbus_message_changelist")).context["rows"]) == [places.dead.pk]
    assert ids(download(client)) == ids(download(client, q="import_order")) == [places.dead.pk]
    assert download(client, state="ready") == []
    assert client.get(reverse("admin:pgbus_delayed_changelist", query={"export": "csv"})).status_code == 403


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("server", ["wsgi", "asgi"])
def test_a_download_reads_one_batch_at_a_time_outside_a_transaction(server, admin_client, small_batches):
    dead = [DeadLetterFactory().pk for _ in range(5)]
    url = reverse("admin:pgbus_message_changelist", query={"state": "dead", "export": "csv"})
    if server == "asgi":
        client = AsyncClient()
        client.cookies = admin_client.cookies
        response = async_to_sync(client.get)(url)

        async def read():
            chunks = aiter(response)
            first = [await anext(chunks), await anext(chunks)]
            await DeadLetter.objects.filter(pk=dead[0]).adelete()
            return first + [chunk async for chunk in chunks]

        chunks = async_to_sync(read)()
    else:
        content = iter(admin_client.get(url))
        chunks = [next(content), next(content)]
        assert connection.connection.info.transaction_status.name == "IDLE"
        DeadLetter.objects.filter(pk=dead[0]).delete()
        chunks += content
    assert ids(parsed(b"".join(chunks).decode("utf-8-sig"))) == dead[:0:-1]  # The deleted job had not been read yet.


def test_a_failure_midway_ends_the_file_with_a_notice_and_is_raised(small_batches, monkeypatch):
    def lost(jobs):
        raise OperationalError

    for _ in range(3):
        DeadLetterFactory()
    chunks = export.csv_chunks(JobFilter())
    assert len(parsed(next(chunks) + next(chunks))) == 2
    monkeypatch.setattr(export, "listed_contents", lost)
    assert export.INCOMPLETE in next(chunks)
    with pytest.raises(OperationalError):
        next(chunks)


def test_only_the_download_starts_with_the_byte_order_mark_that_excel_needs(admin_client):
    response = admin_client.get(reverse("admin:pgbus_message_changelist", query={"export": "csv"}))
    assert b"".join(response.streaming_content).startswith(b'\xef\xbb\xbf"id",')
    assert pgbus("jobs", "--csv").out.startswith('"id",')
