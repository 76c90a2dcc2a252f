"""A page runs as many queries for twenty thousand rows as for ten, and has a statement timeout."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.db import connection, transaction
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus.admin.common import limits
from django_pgbus.models import Archived, Batch, BlockedExecution, DeadLetter, Delayed, Message, StreamLog
from django_pgbus.uniqueness.models import UniquenessKey
from tests.admin.seeding import seed
from tests.support.factories import WorkerFactory
from tests.support.scale import measure
from tests.support.scale.pages import Page
from tests.support.sessions import exceed_statement_timeout

pytestmark = pytest.mark.django_db

JOB_LIST = re.compile(r"/(message|delayed|archived|deadletter|blockedexecution)/(\?|$)")
LISTS = {
    "message": [
        "",
        "?q=import",
        "?q=nothing",
        "?q=1",
        "?q=k1",
        "?below=900",
        "?state=ready",
        "?state=running",
        "?queue=q1",
        "?o=1",
        "?o=-1&q=import",
    ],
    "delayed": ["", "?reason=retry", "?reason=snoozed", "?queue=q1", "?q=import", "?q=nothing"],
    "archived": ["", "?outcome=discarded", "?queue=q1", "?q=import", "?q=nothing", "?o=6"],
    "deadletter": ["", "?reason=gave_up", "?queue=q1", "?q=import", "?q=nothing", "?o=4"],
    "blockedexecution": [
        "",
        "?waits_for=key",
        "?key=k1",
        "?waits_for=semaphore&key=k1",
        "?queue=q1",
        "?q=import",
        "?q=nothing",
        "?o=6",
    ],
    "batch": ["", "?state=open", "?state=finished", "?q=1", "?q=nothing", "?o=0"],
    "semaphore": ["", "?q=k1", "?q=nothing", "release/?key=k1", "discard_parked/?key=k1"],
    "streamlog": ["", "?q=ledger", "?q=nothing"],
    "queuestate": [""],
    "worker": [""],
    "runcount": ["", "?window=7d", "?task=a&queue=q1"],
}


def seed_site(rows: int) -> None:
    """Seed this many rows of each kind, with one worker and no other streams."""
    WorkerFactory()
    StreamLog.objects.all().delete()
    seed(rows)


def pages() -> list[str]:
    addresses = [reverse(f"admin:pgbus_{model}_changelist") + query for model, all in LISTS.items() for query in all]
    lock = {"key": "u1", "job": UniquenessKey.objects.get(key="u1").message_id}
    addresses.append(reverse("admin:pgbus_semaphore_discard_lock", query=lock))
    batch = Batch.objects.order_by("pk").first()
    addresses.append(reverse("admin:pgbus_batch_change", args=[batch.pk]))
    stream = StreamLog.objects.get(name="ledger")
    about = {"stream": stream.pk, "group": "totals", "to": "beginning"}
    addresses.append(reverse("admin:pgbus_streamlog_change", args=[stream.pk]))
    addresses += [reverse(f"admin:pgbus_streamlog_{name}", query=about) for name in ("pause", "rewind", "discard_dead")]
    for model in (Message, Delayed, Archived, DeadLetter, BlockedExecution):
        job = model._default_manager.order_by("pk").first()
        addresses.append(reverse(f"admin:pgbus_{model._meta.model_name}_change", args=[job.pk]))
        addresses.append(reverse(f"admin:pgbus_{model._meta.model_name}_changelist", query={"batch": batch.pk}))
    return [*addresses, reverse("admin:pgbus_queuestate_pause", args=["q1"]), reverse("admin:app_list", args=["pgbus"])]


def asked(client: Client, *, job_lists: bool = True) -> dict[str, list[str]]:
    """Return the statements of each page."""
    found = {}
    for address in pages():
        if JOB_LIST.search(address) and not job_lists:
            continue
        measure.reset_caches()
        with CaptureQueriesContext(connection) as queries:
            assert client.get(address, follow=True).status_code == 200, address
        sent = [query["sql"] for query in queries.captured_queries]
        found[re.sub(r"/\d+/", "/1/", address)] = [sql for sql in sent if not sql.startswith(measure.FRAMES)]
    return found


@pytest.mark.ci
def test_no_page_exceeds_the_query_limit(admin_client: Client) -> None:
    seed_site(10)
    counts = {address: len(sent) for address, sent in asked(admin_client, job_lists=False).items()}
    assert {address: count for address, count in counts.items() if count > measure.MOST_QUERIES} == {}


@pytest.mark.release
def test_twenty_thousand_rows_take_as_many_queries_as_ten(admin_client: Client) -> None:
    seed_site(10)
    few = {address: len(sent) for address, sent in asked(admin_client).items() if not JOB_LIST.search(address)}
    seed(20_000)
    many = {address: len(sent) for address, sent in asked(admin_client, job_lists=False).items()}
    assert many == few
    assert max(many.values()) <= measure.MOST_QUERIES
    # A job list reads in steps until its page is full, so it has a limit instead of a constant number of queries.
    for address in filter(JOB_LIST.search, pages()):
        listed = measure.visit(admin_client, Page(address, address, scans=True), times=1)
        if listed.status == 302:
            listed = measure.visit(admin_client, Page(address, admin_client.get(address).url, scans=True), times=1)
        assert listed.status == 200, address
        assert listed.queries <= measure.MOST_QUERIES, address
        assert listed.steps <= measure.MOST_STEPS, address
        assert listed.step_queries <= measure.MOST_STEP_QUERIES, address


@pytest.mark.usefixtures("short_lists")
def test_every_count_query_has_a_limit(admin_client: Client) -> None:
    seed_site(60)
    for address, sent in asked(admin_client).items():
        for sql in sent:
            if re.search(r"count\(\*\)", sql, re.IGNORECASE):
                assert "LIMIT" in sql, address
            assert "DISTINCT" not in sql.replace("IS DISTINCT FROM", ""), address


def slow(*args: Any, **kwargs: Any) -> Any:
    exceed_statement_timeout(limits.STATEMENT_TIMEOUT_MS)


def test_a_page_that_times_out_shows_a_notice(admin_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("django_pgbus.storage.queues.stats.names", slow)
    monkeypatch.setattr("django_pgbus.storage.queues.stats.queues", slow)
    for name, query in (("message", {"o": "-1"}), ("queuestate", {})):
        response = admin_client.get(reverse(f"admin:pgbus_{name}_changelist", query=query))
        assert response.status_code == 503
        assert "was canceled" in response.content.decode()
    index = admin_client.get(reverse("admin:app_list", args=["pgbus"])).content.decode()
    assert "queues (took too long)" in index


def timeout() -> str:
    with connection.cursor() as cursor:
        cursor.execute("SHOW statement_timeout")
        return str(cursor.fetchone()[0])


def test_the_statement_timeout_is_reset_after_the_request() -> None:
    with transaction.atomic():
        before = timeout()
        with limits.statement_timeout():
            assert timeout() == "5s"
        assert timeout() == before


def test_a_shorter_statement_timeout_of_the_project_is_kept() -> None:
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = '700ms'")
        with limits.statement_timeout():
            assert timeout() == "700ms"
        assert timeout() == "700ms"


def test_other_errors_are_passed_on() -> None:
    with pytest.raises(ZeroDivisionError), limits.statement_timeout():
        raise ZeroDivisionError
