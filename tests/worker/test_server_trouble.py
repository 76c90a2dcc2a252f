"""A pick-up that fails for the server's reasons is excused for a while, and keeps no other job waiting."""

from __future__ import annotations

import pytest

from django_pgbus.limits import acquiring
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.execution import shortages
from django_pgbus.storage.jobs import operations
from tests.support.constrained import enqueue, one
from tests.support.queueing import COMMITTED, state
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = [COMMITTED]


def refuse(monkeypatch, id, code):
    real = acquiring._start_with_slot

    def start_with_slot(deliveries):
        if any(delivery.id == id for delivery in deliveries):
            execute(f"DO $$ BEGIN RAISE SQLSTATE '{code}'; END $$")
        return real(deliveries)

    monkeypatch.setattr(acquiring, "_start_with_slot", start_with_slot)


@pytest.mark.parametrize("code", ["53200", "53100", "57014", "58030"])
def test_a_server_error_reschedules_the_job_and_the_others_run(code, monkeypatch):
    refused, behind, beside = enqueue(one, "a"), enqueue(one, "a"), enqueue(one, "b")
    refuse(monkeypatch, refused, code)
    run_burst()
    assert operations.find(refused).attempts == 0
    assert (state(behind), state(beside)) == ("succeeded", "succeeded")


@pytest.mark.ci
def test_a_server_error_that_lasts_is_reported_and_finally_uses_an_attempt(monkeypatch):
    refused = enqueue(one, "a")
    refuse(monkeypatch, refused, "57014")
    monkeypatch.setattr(shortages, "delay_after", lambda retry_number: 0.0)
    monkeypatch.setattr(shortages, "MAX_UNCOUNTED_RETRIES", 2)

    def has_used_an_attempt():
        job = operations.find(refused)
        return job.state != "running" and job.attempts > 0

    with a_worker(beat=0.1):
        until(lambda: "unapplied_rules" in {problem.code for problem in health_report().problems})
        until(has_used_an_attempt)


@pytest.mark.parametrize("code", ["22003", "54000", "XX000", "XX001"])
def test_an_error_in_the_rows_of_a_job_is_a_failed_attempt(code, monkeypatch):
    refused, beside = enqueue(one, "a"), enqueue(one, "b")
    refuse(monkeypatch, refused, code)
    run_burst()
    assert operations.find(refused).attempts > 0
    assert state(beside) == "succeeded"
