"""Finished work does not become a failure because the statement that records it times out for a while."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

from django_pgbus import task, workflows
from django_pgbus.execution import shortages
from django_pgbus.models import EntryException
from django_pgbus.streams import logs
from django_pgbus.streams.consuming import retries
from django_pgbus.worker.loops import completer
from django_pgbus.workflows import outages
from tests.support.following import a_group, a_stream, empty_registries
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = COMMITTED

TIMEOUT = "57014"
LOCK_TIMEOUT = "55P03"
FAILURES = 6
calls = []


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    calls.clear()
    monkeypatch.setattr(completer, "MAX_WRITE_RETRIES", 1)
    monkeypatch.setattr(shortages, "delay_after", lambda excuses: 0.0)
    monkeypatch.setattr(outages, "RECONNECT_DELAYS", (0.0,))
    monkeypatch.setattr(retries, "RECONNECT_SECONDS", 0.0)


@contextmanager
def failing(write, code=TIMEOUT, condition=f"nextval('tries') <= {FAILURES}"):
    execute(
        f"""
        CREATE SEQUENCE tries;
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF {condition} THEN RAISE SQLSTATE '{code}'; END IF;
            RETURN NULL;
        END $$;
        CREATE TRIGGER fail AFTER {write} FOR EACH ROW EXECUTE FUNCTION fail();
        """
    )
    try:
        yield
    finally:
        execute("DROP FUNCTION fail CASCADE; DROP SEQUENCE tries")


def final_status(job):
    with a_worker(beat=0.1):
        until(lambda: job.refresh() or job.is_finished)
    return job.status


@task(max_attempts=1)
def charge(size):
    calls.append(size)
    return "x" * size


@task(max_attempts=1, transactional=True)
def book(sql="SELECT 1"):
    calls.append(sql)
    execute(sql)


@task(max_attempts=1)
def order(atomic):
    workflows.step("charge", lambda: calls.append(atomic), atomic=atomic, max_attempts=1)


@pytest.mark.parametrize("size", [1, 10_000])
def test_a_result_waits_for_the_database(size):
    with failing("INSERT ON pgbus_archive"):
        assert final_status(job := charge.enqueue(size)) == "SUCCESSFUL"
    assert calls == [size] == [len(job.return_value)]


def test_a_result_that_itself_times_out_does_not_block_the_worker():
    with failing("INSERT ON pgbus_archive", condition="length(NEW.result::text) > 100"):
        assert final_status(charge.enqueue(10_000)) == "FAILED"
    assert len(calls) == 1


@pytest.mark.parametrize("code", [TIMEOUT, LOCK_TIMEOUT, "57P01"])
def test_a_transactional_job_keeps_its_last_attempt(code):
    with failing("INSERT ON pgbus_archive", code):
        assert final_status(book.enqueue()) == "SUCCESSFUL"


def test_a_transactional_job_is_not_repeated_for_ever(monkeypatch):
    monkeypatch.setattr(shortages, "MAX_EXCUSES", 2)
    with failing("INSERT ON pgbus_archive"):
        assert (final_status(book.enqueue()), len(calls)) == ("FAILED", 3)


def test_a_timeout_of_the_jobs_own_query_uses_an_attempt():
    assert (final_status(book.enqueue("DO $$ BEGIN RAISE query_canceled; END $$")), len(calls)) == ("FAILED", 1)


@pytest.mark.parametrize("atomic", [False, True])
def test_a_step_is_repeated_only_if_it_was_rolled_back(atomic):
    with failing("INSERT ON pgbus_steps"):
        assert final_status(order.enqueue(atomic)) == "SUCCESSFUL"
    assert len(calls) == (FAILURES + 1 if atomic else 1)


def fail_first(entry):
    calls.append(entry.attempt)
    if entry.attempt == 1:
        raise ValueError


@pytest.mark.parametrize("transactional", [False, True])
def test_a_stream_entry_keeps_the_success_of_its_last_attempt(transactional, request):
    logs.forget()
    request.addfinalizer(logs.forget)
    with empty_registries(), failing("DELETE ON pgbus_stream_exceptions", condition="nextval('tries') <= 2"):
        a_stream(entries=1)
        a_group(fail_first, max_attempts=2, backoff=lambda *args: 0, transactional=transactional)
        with a_worker(beat=0.1, streams=("*",)):
            until(lambda: 2 in calls and not EntryException.objects.exists())
    assert calls == ([1, 2, 2, 2] if transactional else [1, 2])
