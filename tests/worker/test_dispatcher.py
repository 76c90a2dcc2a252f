"""Which sweeps the dispatcher runs, and what it asks where there is nothing to sweep."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from django.db import connection

from django_pgbus import Batch
from django_pgbus.storage.postgres import Statement
from django_pgbus.worker import sql
from django_pgbus.worker.loops import dispatcher
from django_pgbus.worker.loops.dispatcher import Dispatcher
from django_pgbus.worker.loops.sweeps import SWEEPS
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = COMMITTED


@pytest.fixture(autouse=True)
def _without_the_streams_that_migrate_declares(transactional_db):
    execute("TRUNCATE pgbus_streams CASCADE")


def a_dispatcher(sweeps):
    one = Dispatcher(lambda: True, sweeps)
    connection.ensure_connection()
    one._connection, one._session = connection, connection.connection
    return one


def swept():
    """Return the names of the sweeps that a dispatcher runs when all are due."""
    ran = set()
    a_dispatcher([sweep._replace(function=lambda *_, name=sweep.name: ran.add(name) or 0) for sweep in SWEEPS]).work()
    return ran


def a_batch():
    with Batch("of nothing"):
        pass
    execute("UPDATE pgbus_batches SET finished_at = NULL")


def row(table, columns, values):
    return lambda: execute(f"INSERT INTO pgbus_{table} ({columns}) VALUES ({values})")


def a_slot():
    row("semaphores", "key, capacity", "'k', 1")()
    row("semaphore_slots", "key, ordinal, message_id, duration", "'k', 1, 1, 60")()


JOB, A_JOB = "id, queue, task, payload", "1, 'default', 't', '{}'"
DELAYED = row("delayed", f"{JOB}, due_at", f"{A_JOB}, now()")
PARKED = row("blocked_executions", f"{JOB}, waits_for, key, semaphore", f"{A_JOB}, 'semaphore', 'k', 'k'")
KEY = row("uniqueness_keys", "key, name, message_id, strategy, queue", "'k', '', 1, 'until_executed', 'default'")


@pytest.mark.parametrize(
    ("make", "name"),
    [
        (DELAYED, "promote waiting jobs"),
        (PARKED, "promote waiting jobs"),
        (a_slot, "promote waiting jobs"),
        (a_slot, "free orphaned slots"),
        (KEY, "free orphaned job keys"),
        (KEY, "free orphaned batch keys"),
        (a_batch, "finish batches"),
        (row("streams", "name, partition_size", "'swept', 1000"), "create upcoming partitions"),
    ],
)
def test_a_sweep_runs_once_there_is_a_row_of_its_kind(make, name):
    assert name not in swept()
    make()
    assert name in swept()


def test_delayed_jobs_need_no_sweep_until_one_is_due():
    insert = (
        "INSERT INTO pgbus_delayed (id, queue, task, payload, due_at) VALUES (%s, %s, 't', '{}', now() + %s::interval)"
    )
    execute(insert, [1, "a", "1 day"])
    execute(insert, [2, "b", "1 day"])
    assert "promote waiting jobs" not in swept()
    execute(insert, [3, "b", "-1 second"])
    assert "promote waiting jobs" in swept()


def test_the_usage_query_covers_every_sweep():
    assert {sweep.needs for sweep in SWEEPS} == {None, *sql.IN_USE.row()._fields}


def test_all_sweeps_run_if_the_usage_check_fails(monkeypatch):
    monkeypatch.setattr(sql, "IN_USE", Statement(sql="SELECT FROM no_such_table"))
    assert swept() == {sweep.name for sweep in SWEEPS}


def test_an_idle_dispatcher_runs_few_queries(monkeypatch, django_assert_max_num_queries):
    """With a poll a second and a beat in ten, that is within the one and a half statements a second of P9."""
    now = 1000.0
    monkeypatch.setattr(dispatcher, "time", SimpleNamespace(monotonic=lambda: now))
    one = Dispatcher(lambda: True)
    with django_assert_max_num_queries(int(600 * 0.38)):
        while now < 1600:
            now += one.work() + 0.003


def test_all_unused_semaphores_are_deleted_without_waiting_for_the_next_interval():
    execute("INSERT INTO pgbus_semaphores (key, capacity) SELECT 'order-' || n, 1 FROM generate_series(1, 2500) AS n")
    one = a_dispatcher([sweep for sweep in SWEEPS if sweep.name == "delete unused semaphores"])
    until(lambda: (one.work(), not execute("SELECT 1 FROM pgbus_semaphores LIMIT 1"))[1])
