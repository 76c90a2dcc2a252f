"""A Celery task that is refused a connection waits for one, and never runs twice because of that."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection

from django_pgbus.contrib.celery import running
from django_pgbus.runtime.execution import shortages
from tests.contrib.celery.app import app
from tests.contrib.celery.running import job_of
from tests.support.shortages import calls, configure, limit, limited_worker, shortage, work  # noqa: F401
from tests.support.waiting import until

pytestmark = [
    pytest.mark.usefixtures("_short_waits"),
    pytest.mark.django_db(transaction=True),
    pytest.mark.needs_session("the tests limit the sessions of a role"),
    pytest.mark.usefixtures("role"),
]


@app.task(ignore_result=True)
def query():
    work()


@app.task(ignore_result=True)
def reconnect():
    calls.append("started")
    until(lambda: "limited" in calls)
    connection.close()
    work()


@app.task(ignore_result=True)
def query_in_thread():
    with ThreadPoolExecutor(1) as pool:
        pool.submit(work).result()


def test_a_thread_of_a_task_waits_as_long_as_the_task(monkeypatch):
    monkeypatch.setattr(shortages, "WAIT_SECONDS", 0.0)
    with limited_worker(spare=1):
        result = query_in_thread.delay()
        until(lambda: calls and shortage())
        limit(-1)
        until(lambda: job_of(result).state in {"succeeded", "dead"})
    assert (job_of(result).state, len(calls)) == ("succeeded", 1)


def test_a_task_that_could_not_start_runs_once_later():
    with limited_worker():
        result = query.delay()
        until(lambda: job_of(result).errors)
        limit(-1)
        until(lambda: job_of(result).state == "succeeded")
    assert (len(calls), job_of(result).attempts) == (1, 1)


@pytest.mark.parametrize(("seconds", "end"), [(60.0, "succeeded"), (0.0, "dead")])
def test_a_task_that_has_started_waits_and_is_not_repeated(seconds, end, monkeypatch):
    monkeypatch.setattr(running, "CONNECTION_WAIT_SECONDS", seconds)
    with limited_worker(spare=1):
        result = reconnect.delay()
        until(lambda: calls == ["started"])
        limit(1)
        calls.append("limited")
        until(shortage)
        limit(-1)
        until(lambda: job_of(result).state == end)
    assert calls == ["started", "limited", "SELECT 1"]
