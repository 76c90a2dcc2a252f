"""A pick-up that fails for the server's reasons costs no attempt, and keeps no other job waiting."""

from __future__ import annotations

import pytest

from django_pgbus.jobs import operations
from django_pgbus.limits import acquiring
from tests.limits.constrained import enqueue, one
from tests.queueing import COMMITTED, state
from tests.running import run_burst
from tests.sessions import execute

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


@pytest.mark.parametrize("code", ["22003", "54000", "XX000", "XX001"])
def test_an_error_in_the_rows_of_a_job_is_a_failed_attempt(code, monkeypatch):
    refused, beside = enqueue(one, "a"), enqueue(one, "b")
    refuse(monkeypatch, refused, code)
    run_burst()
    assert operations.find(refused).attempts > 0
    assert state(beside) == "succeeded"
