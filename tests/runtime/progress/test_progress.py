"""Reporting, storing, reading and purging the progress of jobs."""

from __future__ import annotations

import threading
from unittest import mock

import pytest
from asgiref.sync import async_to_sync
from django.utils.translation import gettext_lazy

from django_pgbus import aget_progress, areport_progress, get_progress, report_progress, signals, task
from django_pgbus.models import StoredProgress
from django_pgbus.runtime.progress import reporting as writing
from django_pgbus.runtime.progress import sweeps
from django_pgbus.runtime.progress.reporting import MAX_MESSAGE_LENGTH
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.queues.message import ProgressReport
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from tests.support.queueing import (
    COMMITTED,
    claim_one,
    complete,
    dead_letter,
    expire_leases,
    fail,
    holding,
    put,
    requeue_expired,
)
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute, sessions
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.usefixtures("long_server_uptime")

may_finish = threading.Event()


@task
def counts(total, message=""):
    for done in range(1, total + 1):
        report_progress(done, total, message)


@task
async def counts_async():
    await areport_progress(1, 4, gettext_lazy("rows"))


@task(transactional=True)
def waits_in_transaction():
    report_progress(1, 2, "half")
    assert may_finish.wait(TIMEOUT_SECONDS)
    report_progress(2, 2, "all")


@task(sensitive=["token"])
def leaks(token, padding):
    report_progress(0, 1, f"{'.' * padding}{token}")


@task
def reports_unstorable_text():
    report_progress(0, 1, "a\x00b\ud800" + "c" * 100_000)


@task
def reports_from_a_thread():
    helper = threading.Thread(target=report_progress, args=(1, 3))
    helper.start()
    helper.join()


def shown(job):
    progress = get_progress(job)
    return progress and (progress.done, progress.total, progress.message)


def report(delivery, done):
    writing.write({delivery: ProgressReport(done, 10, "")})


@pytest.mark.django_db
class TestReporting:
    def test_last_report_is_readable_after_run_enqueued(self):
        result = counts.enqueue(3, "rows")
        assert get_progress(result) is None
        run_enqueued()
        assert shown(result) == shown(result.id) == shown(int(result.id)) == (3, 3, "rows")

    def test_the_async_functions_report_and_read_progress(self):
        result = counts_async.enqueue()
        run_enqueued()
        progress = async_to_sync(aget_progress)(result)
        assert (progress.percent, progress.message) == (25, "rows")

    def test_reporting_does_nothing_outside_a_job(self, django_assert_num_queries):
        with django_assert_num_queries(0):
            report_progress(1, 2)

    def test_a_loop_of_reports_is_written_once(self):
        counts.enqueue(10_000)
        with mock.patch.object(writing, "write", wraps=writing.write) as write:
            run_enqueued()
        assert write.call_count == 1

    def test_a_job_without_reports_writes_nothing(self):
        counts.enqueue(0)
        with mock.patch.object(writing, "write") as write:
            run_enqueued()
        assert not write.called

    @pytest.mark.parametrize(
        ("arguments", "error"),
        [
            ((0.5, 1), TypeError),
            ((True, 1), TypeError),
            ((1, None), TypeError),
            ((1, 2, b"text"), TypeError),
            ((-1, 1), ValueError),
            ((1, 2**63), ValueError),
        ],
    )
    def test_invalid_arguments_are_refused(self, arguments, error):
        with pytest.raises(error):
            report_progress(*arguments)

    @pytest.mark.parametrize("id", ["", "x", "999999999", 0, 2**70])
    def test_an_unknown_job_has_no_progress(self, id):
        assert get_progress(id) is None

    @pytest.mark.parametrize("padding", [0, MAX_MESSAGE_LENGTH - 8])
    def test_sensitive_arguments_are_masked_before_the_message_is_shortened(self, padding):
        result = leaks.enqueue("hunter2-very-secret", padding)
        run_enqueued()
        assert "hunt" not in get_progress(result).message

    def test_message_is_made_storable(self):
        result = reports_unstorable_text.enqueue()
        run_enqueued()
        message = get_progress(result).message
        assert message.startswith("a\\x00b\\ud800c")
        assert len(message) == MAX_MESSAGE_LENGTH

    @pytest.mark.parametrize(("done", "total", "percent"), [(0, 0, 100), (999, 1000, 99), (5, 4, 100), (0, 4, 0)])
    def test_percent_is_computed_from_current_and_total(self, done, total, percent):
        assert writing.JobProgress(done=done, total=total, message="", updated_at=None).percent == percent


@pytest.mark.django_db
class TestAttempts:
    def test_a_new_attempt_starts_without_progress(self):
        (id,) = put()
        first = claim_one()
        report(first, 7)
        assert shown(id) == (7, 10, "")
        fail(first)
        assert shown(id) is None
        recover.move_due(["default"])
        second = claim_one()
        assert shown(id) is None
        report(second, 1)
        assert shown(id) == (1, 10, "")

    def test_a_claim_that_lost_its_job_cannot_report(self):
        (id,) = put()
        first = claim_one()
        expire_leases(id)
        requeue_expired(id)
        report(first, 9)
        assert not StoredProgress.objects.exists()
        second = claim_one()
        writing.write({second: ProgressReport(2, 10, ""), first: ProgressReport(9, 10, "")})
        complete(second)
        report(first, 9)
        assert shown(id) == (2, 10, "")

    def test_the_same_delivery_number_from_before_a_failover_cannot_report(self):
        put()
        delivery = claim_one()
        delivery.claimed_at -= 1_000_000
        report(delivery, 1)
        assert not StoredProgress.objects.exists()

    def test_a_dead_letter_keeps_its_progress_until_it_is_redriven(self):
        (id,) = put()
        delivery = claim_one()
        report(delivery, 4)
        dead_letter(delivery)
        assert shown(id) == (4, 10, "")
        lifecycle.redrive([id])
        claim_one()
        assert shown(id) is None

    def test_purge_deletes_only_the_progress_of_jobs_that_are_gone(self):
        ids = put(4)
        running, archived, dead, gone = deliveries = [claim_one(limit=1) for _ in ids]
        for delivery in deliveries:
            report(delivery, 1)
        complete(archived, gone)
        dead_letter(dead)
        execute("DELETE FROM pgbus_archive WHERE id = %s", [gone.id])
        assert sweeps.purge() == 0
        execute("UPDATE pgbus_progress SET check_at = statement_timestamp()")
        assert (sweeps.purge(), sweeps.purge()) == (4, 0)
        assert {row.job_id for row in StoredProgress.objects.all()} == {running.id, archived.id, dead.id}

    def test_running_jobs_are_written_once_per_interval_and_only_after_a_new_report(self):
        (id,) = put()
        delivery = claim_one()
        writer = writing.ProgressWriter(holding(delivery))
        with mock.patch.object(writing, "time") as clock:
            for now, done, expected in [(100.0, 1, 1), (100.9, 2, 1), (101.0, 3, 3)]:
                clock.monotonic.return_value = now
                delivery.progress = ProgressReport(done, 10, "")
                writer.write_if_due()
                assert get_progress(id).done == expected
            before = get_progress(id)
            clock.monotonic.return_value = 110.0
            writer.write_if_due()
        assert get_progress(id) == before


class TestInAWorker:
    pytestmark = COMMITTED

    @pytest.mark.ci
    def test_progress_of_a_transactional_task_is_visible_before_its_commit(self, monkeypatch):
        monkeypatch.setattr(writing, "INTERVAL_SECONDS", 0.02)
        may_finish.clear()
        result = waits_in_transaction.enqueue()
        with a_worker():
            try:
                until(lambda: shown(result) == (1, 2, "half"))
            finally:
                may_finish.set()
        result.refresh()
        assert (result.status, shown(result)) == ("SUCCESSFUL", (2, 2, "all"))

    @pytest.mark.ci
    def test_async_tasks_and_threads_of_a_task_can_report(self):
        results = [counts_async.enqueue(), reports_from_a_thread.enqueue()]
        run_burst()
        assert [shown(result) for result in results] == [(1, 4, "rows"), (1, 3, "")]

    @pytest.mark.ci
    def test_a_locked_table_does_not_hold_up_the_job(self):
        result = counts.enqueue(2)
        with sessions() as other:
            other.open()
            other.sql("LOCK TABLE pgbus_progress IN ACCESS EXCLUSIVE MODE")
            with a_worker() as worker:
                try:
                    until(lambda: result.refresh() or result.is_finished)
                finally:
                    other.roll_back()  # Before the worker stops, because its sweeps wait for the lock too.
        assert (worker.code, result.status, result.attempts, shown(result)) == (0, "SUCCESSFUL", 1, None)

    @pytest.mark.ci
    def test_a_failing_write_is_reported_and_does_not_harm_the_job(self):
        result = counts.enqueue(2)
        with (
            mock.patch.object(writing, "write", side_effect=lambda reports: execute("SELECT 1 / 0")),
            mock.patch.object(signals.loop_failed, "send_robust") as reported,
        ):
            assert run_burst() == 0
        result.refresh()
        assert (result.status, result.attempts) == ("SUCCESSFUL", 1)
        assert [call.kwargs["part"] for call in reported.call_args_list] == [writing.PART]
