"""`status` and the admin tell a hung job from a long one, and failures from finished jobs."""

from __future__ import annotations

import builtins
import re
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone, translation

from django_pgbus import Limit, Unique, circuit_breaker, enqueue_many, task
from django_pgbus.models import Message, UniquenessKey
from django_pgbus.operations.doctor.checklist import diagnose
from django_pgbus.operations.reporting import formatting, notes
from django_pgbus.storage.queues.stats import Count
from tests.insights.rows import a_row
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    MessageFactory,
    QueueStateFactory,
    RunningMessageFactory,
    WorkerFactory,
)
from tests.support.queueing import COMMITTED
from tests.support.running import run_burst
from tests.support.sessions import execute
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db


@task(unique=Unique(on_conflict="discard"))
def sync_everything(): ...


@task(limit=Limit(to=1, key="ocr"), backoff=3600)
def scan():
    raise ConnectionError("hunter2")


@task(limit=Limit(to=1, key=lambda key, error: key), backoff=3600)
def pay(key, error):
    raise getattr(builtins, error)


@task(limit=Limit(to=1, key=lambda key, error: key, ordered=True), backoff=3600)
def pay_in_order(key, error):
    raise getattr(builtins, error)


@circuit_breaker(on=Exception)
@task(backoff=3600)
def import_what_is_missing():
    raise ImportError


@task
def do_nothing(): ...


def running_for(minutes, **fields):
    return RunningMessageFactory(claimed_at=rows.now() - timedelta(minutes=minutes), **fields)


def noted():
    return document("status")["notes"]


@pytest.mark.parametrize(
    ("minutes", "usual", "expected"), [(14, None, 0), (16, None, 1), (14, 1, 0), (16, 1, 1), (19, 120, 0), (21, 120, 1)]
)
@pytest.mark.parametrize("resolution", ["raw", "total"])
def test_a_job_is_noted_after_15_minutes_and_ten_usual_runs(minutes, usual, expected, resolution):
    job = running_for(minutes, task="report")
    a_row("1 day", resolution=resolution, task="other", run=9999)
    if usual:
        a_row("1 day", resolution=resolution, task="report", run=usual, number=5)
    assert [f"show {job.id}" in note for note in noted()] == [True] * expected


def test_a_long_job_changes_neither_the_health_nor_the_exit_code():
    running_for(1)
    before = document("status")["reasons"], pgbus("status", "--check").code
    running_for(60)
    ran = pgbus("status", "--check")
    assert (document("status")["reasons"], ran.code) == before
    assert noted()[0].split()[1] in ran.out.partition("Note:")[2]


def test_a_job_that_no_worker_runs_is_not_noted():
    running_for(60, leased_until=rows.now() - timedelta(minutes=1))
    running_for(60, started=False)
    assert noted() == []


def test_a_unique_job_is_noted_first_and_with_its_duplicates_while_it_holds_its_key(monkeypatch):
    monkeypatch.setattr(notes, "MAX_NOTED_JOBS", 1)
    sync_everything.enqueue()
    now = rows.now()
    Message.objects.update(started=True, claimed_at=now - timedelta(hours=1), leased_until=now + timedelta(hours=1))
    running_for(120)
    first, _rest = noted()
    assert "sync_everything" in first
    assert "dropped" in first
    UniquenessKey.objects.all().delete()
    monkeypatch.setattr(notes, "MAX_NOTED_JOBS", 2)
    assert ["dropped" in note for note in noted()] == [False, False]


def test_status_and_queues_work_without_the_statistics(admin_client):
    running_for(16)
    execute("ALTER TABLE pgbus_run_counts RENAME TO pgbus_run_counts_away")
    assert len(noted()) == 1
    assert admin_client.get(reverse("admin:pgbus_queuestate_changelist")).status_code == 200


@COMMITTED
def test_the_note_of_an_outage_names_the_error_but_not_its_message():
    for _ in range(2):
        scan.enqueue()
    run_burst()
    (note,) = noted()
    assert "ConnectionError" in note
    assert "hunter2" not in note
    assert pgbus(*note.split("`")[1].split()[1:]).code == 0
    assert noted() == []


@COMMITTED
def test_one_note_protects_all_of_many_keys():
    for number in range(2 * 105):
        pay.using(queue_name="payouts" if number % 105 < 104 else "mail").enqueue(str(number % 105), "ConnectionError")
    run_burst()
    (note,) = noted()
    assert "105 " in note
    commands = re.findall(r"`pgbus ([^`]+)`", note)
    assert commands == ["pause mail", "pause payouts"]
    assert [pgbus(*command.split()).code for command in commands] == [0, 0]
    assert not [note for note in noted() if "pgbus pause" in note]


@COMMITTED
@pytest.mark.parametrize("keys", [1, 4])
@pytest.mark.parametrize(
    ("failing", "error", "blames_service", "names_release"),
    [
        (pay, "ValueError", True, True),
        (pay_in_order, "ValueError", True, False),
        (pay, "ConnectionRefusedError", True, False),
        (pay, "ImportError", False, False),
        (pay, "ModuleNotFoundError", False, False),
    ],
)
def test_the_advice_fits_the_error(keys, failing, error, blames_service, names_release):
    for number in range(2 * keys):
        failing.enqueue(str(number % keys), error)
    run_burst()
    (note,) = noted()
    assert error in note
    assert ("service" in note, 'on_retry="release"' in note) == (blames_service, names_release)
    assert ("share_by" in note) == names_release


@COMMITTED
def test_no_service_is_blamed_for_a_breaker_that_broken_code_has_opened():
    for _ in range(10):
        import_what_is_missing.enqueue()
    run_burst()
    (reason,) = [reason for reason in document("status")["reasons"] if "ImportError" in reason]
    assert "service" not in reason


def overview(client):
    return client.get(reverse("admin:app_list", args=["pgbus"])).context


def test_a_queue_that_has_just_drained_shows_the_jobs_of_its_last_minute():
    MessageFactory()
    a_row("15 seconds", succeeded=700)
    a_row("90 seconds", succeeded=5000)
    assert " 700 " in pgbus("status").out


def test_only_successes_count_as_finished(admin_client):
    WorkerFactory()
    MessageFactory()
    a_row("1 second", succeeded=6, failed=10, dead=4, snoozed=2)
    (queue,) = document("status")["queues"]
    assert (queue["finished_per_second"], queue["drain_seconds"]) == (0.1, 10)
    shown = overview(admin_client)
    assert {card["label"]: card["number"] for card in shown["cards"]}["finished per minute"] == "6"
    assert [row["rate"] for row in shown["queues"]["rows"]] == ["6"]


@pytest.mark.parametrize(
    ("success", "failure", "expected"),
    [
        (None, "1 second", True),
        (None, "4 minutes", True),
        ("3 minutes", "2 minutes", True),
        ("20 seconds", "1 second", False),
        ("2 minutes", "3 minutes", False),
        ("2 minutes", None, False),
        (None, "6 minutes", False),
    ],
)
def test_a_queue_without_a_success_is_failing(admin_client, success, failure, expected):
    WorkerFactory()
    BlockedExecutionFactory()
    if success:
        a_row(success, succeeded=1)
    if failure:
        a_row(failure, failed=1)
    (queue,) = document("status")["queues"]
    assert (queue["failing"], queue["state"]) == (expected, "parked")
    assert ("failing" in pgbus("status").out) is expected
    assert [finding.grade for finding in diagnose("queues")] == ["warn" if expected else "ok"]
    shown = overview(admin_client)
    listed = admin_client.get(reverse("admin:pgbus_queuestate_changelist")).context["rows"]
    assert [row["status"] == "failing" for row in (*shown["queues"]["rows"], *listed)] == [expected] * 2


def test_a_paused_queue_is_not_failing():
    WorkerFactory()
    QueueStateFactory(queue="default", paused_at=rows.now())
    a_row("1 second", failed=1)
    assert [queue["failing"] for queue in document("status")["queues"]] == [False]
    assert [finding.grade for finding in diagnose("queues")] == ["ok"]


def test_a_worker_with_queues_in_an_unknown_syntax_serves_every_queue():
    WorkerFactory(queues="default: many")
    MessageFactory()
    assert [queue["state"] for queue in document("status")["queues"]] == ["working"]
    assert [finding.grade for finding in diagnose("queues")] == ["ok"]


def test_sums_and_larger_counts_are_cut_off_at_one_threshold():
    counts = (Count(19_325), Count(10_000, more=True) + Count(10_000, more=True), Count(10_000))
    assert [str(count.cut_off()) for count in counts] == ["10,000+", "10,000+", "10,000"]


@pytest.mark.parametrize(("jobs", "expected"), [(10_000, "10,000 ready job"), (10_001, "10,000+ ready job")])
def test_the_doctor_cuts_a_backlog_off_at_the_same_threshold(jobs, expected):
    enqueue_many(do_nothing, [((), {})] * jobs)
    (finding,) = diagnose("queues")
    assert expected in finding.text


def test_the_admin_shows_a_date_unless_it_is_today_and_the_command_line_always():
    noon = timezone.localtime().replace(hour=12, minute=0, second=0)
    assert formatting.timestamp(noon) == "12:00:00"
    assert formatting.timestamp(earlier := noon - timedelta(days=2)) == formatting.dated_timestamp(earlier)
    with translation.override(None):
        assert formatting.timestamp(noon).startswith(f"{noon:%Y-%m-%d}")
