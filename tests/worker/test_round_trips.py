"""How often a worker waits for the database for one job. Timers can add a statement, so the cheapest of some jobs counts."""

from __future__ import annotations

import threading
from itertools import pairwise

import psycopg
import pytest
from django.db import connection
from psycopg.pq import TransactionStatus

from django_pgbus import enqueue_many, ensures_uniqueness, limits_concurrency, limits_rate, task, workflows
from django_pgbus.models import Archived
from django_pgbus.runtime.isolation import interception
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED
JOBS = 6
OWN = "SELECT 'of the task'"
trips = []
starts = []  # the number of trips before each job or step


def note(*, query=False):
    starts.append(len(trips))
    if query:
        execute(OWN)


@task
def plain():
    note()


@task(transactional=True)
def transactional():
    note(query=True)


@ensures_uniqueness(key=lambda: "k")
@task
def unique():
    note()


@ensures_uniqueness(key=lambda: "k")
@task(transactional=True)
def unique_transactional():
    note(query=True)


@limits_rate(to=100, per=60, burst=100)
@task
def rated():
    note()


@limits_concurrency(to=1)
@task
def one_at_a_time():
    note()


@limits_concurrency(to=4)
@task
def four_at_a_time():
    note()


all_four = threading.Barrier(4)


@limits_concurrency(to=4)
@task
def four_together():
    note()
    # Otherwise the slots can fall into two groups that alternate, and each would also count the other's trip.
    all_four.wait(TIMEOUT_SECONDS)


@task
def steps(atomic):
    for n in range(JOBS):
        workflows.step(f"s{n}", lambda: note(query=atomic), atomic=atomic)


@pytest.fixture(autouse=True)
def count_trips(monkeypatch):
    """Record what other threads send, including the BEGIN and COMMIT that psycopg adds."""
    interception.install()  # A worker patches execute() once per process, and monkeypatch would undo that afterwards.
    test_thread, run, commit = threading.current_thread(), psycopg.Cursor.execute, psycopg.Connection.commit

    def record(text):
        thread = threading.current_thread()
        if thread is not test_thread and text != OWN and not thread.name.endswith(("heart", "dispatcher", "scheduler")):
            trips.append(" ".join(str(text).split())[:60])

    def counted_run(cursor, query, *args, **options):
        if not cursor.connection.autocommit and cursor.connection.info.transaction_status == TransactionStatus.IDLE:
            record("BEGIN")
        record(query)
        return run(cursor, query, *args, **options)

    def counted_commit(session):
        if session.info.transaction_status != TransactionStatus.IDLE:
            record("COMMIT")
        commit(session)

    trips.clear()
    starts.clear()
    monkeypatch.setattr(psycopg.Cursor, "execute", counted_run)
    monkeypatch.setattr(psycopg.Connection, "commit", counted_commit)


def cheapest():
    return min((trips[first:last] for first, last in pairwise(starts)), key=len)


def wait_for(count):
    until(lambda: Archived.objects.count() == count)


@pytest.mark.parametrize(
    ("job", "most"),
    [(plain, 2), (transactional, 3), (four_at_a_time, 4), (unique, 6), (unique_transactional, 6), (rated, 13)],
    ids=lambda value: getattr(value, "name", None),
)
def test_a_job_on_an_idle_worker(job, most, monkeypatch):
    # On a busy machine, a slow first job would turn prefetching off. Each claim then fills the worker, so another follows.
    monkeypatch.setattr("django_pgbus.worker.pools.prefetch.BUFFER_SECONDS", 3600.0)
    most += job is transactional and connection.features.uses_server_side_binding
    with a_worker(threads=1, poll=5.0):
        for count in range(1, JOBS + 1):
            job.enqueue()
            wait_for(count)
    assert 0 < len(cheapest()) <= most, cheapest()


@pytest.mark.parametrize(("job", "limit"), [(one_at_a_time, 1), (four_together, 4)], ids=["1", "4"])
def test_a_slot_is_handed_over_in_one_trip(job, limit):
    enqueue_many(job, [([], {})] * JOBS * limit * 3)
    with a_worker(threads=limit * 2, poll=5.0):
        wait_for(JOBS * limit * 3)
    # Of `limit + 1` jobs in a row, two have used the same slot.
    assert min(last - first for first, last in zip(starts, starts[limit:], strict=False)) == 1


@pytest.mark.parametrize(("atomic", "expected"), [(False, 1), (True, 3)])
def test_a_step(atomic, expected):
    steps.enqueue(atomic)
    with a_worker(threads=1, poll=5.0):
        wait_for(1)
    assert len(cheapest()) == expected, cheapest()
