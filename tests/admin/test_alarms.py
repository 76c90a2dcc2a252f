"""An alarm names its subject and cause, and leads to what resolves it. The doctor warns of the same problems."""

from __future__ import annotations

import re
from datetime import timedelta
from html import unescape
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus.models import DeadLetter, Election, Worker
from django_pgbus.operations.doctor import checklist, problems
from django_pgbus.operations.reporting import health
from django_pgbus.operations.reporting.health import Problem, health_report
from django_pgbus.runtime.plugins.findings import Finding, Grade
from django_pgbus.storage.queues import stats as queue_stats
from tests.support import rows
from tests.support.factories import (
    ConsumerGroupFactory,
    DeadEntryFactory,
    DeadLetterFactory,
    ElectionFactory,
    WorkerFactory,
)
from tests.support.stream_rows import a_stream

pytestmark = [pytest.mark.django_db]

DEAD = ("recent_dead_letters", "dead_letters")


def die(task: str, number: int = 1, exception: str = "builtins.ConnectionError", **fields: Any) -> None:
    DeadLetterFactory.create_batch(number, task=task, errors=[rows.error(exception=exception)], **fields)


def reported(*codes: str, **options: Any) -> list[Problem]:
    return [one for one in health_report(**options).problems if one.code in codes]


def overview(client: Client) -> str:
    return unescape(client.get(reverse("admin:app_list", args=["pgbus"])).content.decode())


def retry_links(client: Client) -> list[str]:
    return re.findall(r'href="([^"]+)" aria-label="Retry: ', overview(client))


def a_dead_entry() -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3)
    DeadEntryFactory(group=group, position=2, exception="builtins.KeyError")


def test_dead_letters_are_named_by_task_with_their_commonest_error() -> None:
    die("docs.import_document", 3)
    die("docs.import_document", 1, "builtins.KeyError")
    die("docs.old", 9, died_at=rows.now() - timedelta(days=1))
    recent, old = reported(*DEAD)
    assert (recent.code, recent.subject) == ("recent_dead_letters", "import_document")
    assert (old.code, old.subject) == ("dead_letters", "old")
    assert "4 dead letters" in recent.cause
    assert "ConnectionError" in recent.cause
    assert reported(*DEAD, dead_within=timedelta(hours=2)) == [recent]


def test_tasks_with_the_same_name_are_told_apart_and_further_ones_are_counted() -> None:
    for task, number in {"a.send": 5, "b.send": 4, "c.third": 3, "d.fourth": 2, "e.fifth": 1}.items():
        die(task, number)
    *named, others = reported("recent_dead_letters")
    assert [one.subject for one in named] == ["a.send", "b.send", "third"]
    assert "3 dead letters" in others.cause
    assert not others.retry


def test_a_count_that_was_cut_off_says_so(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queue_stats, "MAX_COUNT", 3)
    die("docs.import_document", 6)
    (one,) = reported(*DEAD)
    assert "3+ dead letters" in one.cause


def test_without_dead_letters_no_query_explains_them() -> None:
    with CaptureQueriesContext(connection) as queries:
        health_report()
    assert not [query for query in queries if "commonest" in query["sql"]]


def test_an_error_that_is_no_class_name_is_not_shown() -> None:
    die("docs.import_document", exception="token s3cret")
    (one,) = reported(*DEAD)
    assert "s3cret" not in one.text


def test_the_dead_letters_of_a_stream_are_named_by_group() -> None:
    a_dead_entry()
    (one,) = reported("dead_entries")
    assert one.subject == "ledger/totals"
    assert "KeyError" in one.cause


def test_retry_leads_to_a_confirmation_for_that_subject_alone(admin_client: Client) -> None:
    die("docs.import_document", 3)
    die("docs.other", 2)
    a_dead_entry()
    of_task, _other, of_group = retry_links(admin_client)
    assert "Retry 3 jobs" in admin_client.get(of_task).content.decode()
    assert "Retry 1 dead letter of group totals" in admin_client.get(of_group).content.decode()
    assert DeadLetter.objects.count() == 5


@pytest.mark.parametrize(
    ("permissions", "seen", "links"),
    [
        (["view_queuestate"], [], 0),
        (["view_deadletter"], ["import_document", "ConnectionError"], 0),
        (["view_deadletter", "redrive_dead_letter", "redrive_entry"], ["import_document", "ConnectionError"], 1),
        (["view_streamlog"], ["KeyError"], 0),
        (["view_streamlog", "redrive_dead_letter", "redrive_entry"], ["KeyError"], 1),
    ],
)
def test_names_and_retry_need_their_permissions(
    login: Any, permissions: list[str], seen: list[str], links: int
) -> None:
    die("docs.import_document")
    a_dead_entry()
    client = login(*permissions)
    text = overview(client)
    assert [name for name in ("import_document", "ConnectionError", "KeyError") if name in text] == seen
    assert len(retry_links(client)) == links


@pytest.mark.parametrize(("seconds", "is_reported"), [(-3600, True), (-20, False), (1, False), (31, True)])
def test_the_dispatchers_role_may_be_vacant_for_one_lease(seconds: int, is_reported: bool) -> None:
    Worker.objects.all().delete()
    Election.objects.all().delete()
    WorkerFactory(lease=timedelta(seconds=30))
    ElectionFactory(until=rows.now() - timedelta(seconds=seconds))
    assert bool(reported("no_dispatcher")) is is_reported


def report_of(*found: Problem) -> health.HealthReport:
    return health.HealthReport(
        problems=found, queues=[], workers=[], parked=None, oldest_transaction=None, relays=None, inboxes=None
    )


@pytest.mark.parametrize("page", sorted({page for part in health.PARTS.values() for page in part.pages} | {"database"}))
@pytest.mark.parametrize("code", ["open_breaker", "stalled_group"])
def test_the_doctor_turns_a_problem_of_any_page_from_ok_into_a_warning(code: str, page: str) -> None:
    found = report_of(Problem(code, "subject", "Cause.", "", page, where="subject"))
    findings = [
        finding
        for subject in checklist.CHECKS
        for finding in problems.with_problems(subject, [Finding(Grade.OK, subject, "fine")], found)
    ]
    (warning,) = [one for one in findings if one.grade is not Grade.OK]
    assert warning.grade is Grade.WARN
    assert warning.remedy
    assert [one for one in findings if one.subject == warning.subject] == [warning]


def test_the_doctor_does_not_repeat_what_its_own_check_has_found() -> None:
    own = Finding(Grade.FAIL, "streams", "no worker", "Start one.", "mail")
    found = [Problem("stalled_group", name, "Cause.", "", "streamlog", where=name) for name in ("mail", "sms")]
    findings = problems.with_problems("streams", [own], report_of(*found))
    assert [(one.grade, one.where) for one in findings] == [(Grade.FAIL, "mail"), (Grade.WARN, "sms")]


def test_the_doctor_says_no_ok_if_the_status_cannot_be_read() -> None:
    (finding,) = checklist.diagnose("locks", lambda: OSError("gone"))
    assert finding.grade is Grade.WARN
