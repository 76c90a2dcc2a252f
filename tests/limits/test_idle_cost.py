"""Parked jobs that are not due, such as sleeping workflows with a concurrency limit, cost an idle worker nothing."""

from __future__ import annotations

import pytest
from django.db import connection

from django_pgbus.limits import sweeps
from django_pgbus.models import Semaphore
from django_pgbus.storage.jobs import sql as tasks_sql
from django_pgbus.storage.jobs.parked_sql import AWAITED_KEYS
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.own_connection import BY_INDEX
from django_pgbus.worker import sql as worker_sql
from tests.support.constrained import enqueue, one
from tests.support.guards import skipping_promotion_check
from tests.support.plans import explained
from tests.support.queueing import COMMITTED, state
from tests.support.sessions import execute, sessions

pytestmark = COMMITTED

PARK = (
    "INSERT INTO pgbus_blocked_executions (id, queue, task, payload, waits_for, key, semaphore, due_at) "
    "SELECT -n, 'default', 't', '{{}}', 'semaphore', 'a' || n, 'a' || n, now() + interval '1 day' "
    "FROM generate_series(1, {rows}) AS n"
)


@pytest.fixture
def statements_of(monkeypatch):
    """Return a function that calls its argument, and returns the statements that the call ran."""
    ran = []

    def recording(method):
        def record(self, *args, **params):
            ran.append(self)
            return method(self, *args, **params)

        return record

    for name in ("row", "rows", "tuples", "execute"):
        monkeypatch.setattr(Statement, name, recording(getattr(Statement, name)))

    def statements_of(function):
        ran.clear()
        function()
        return list(ran)

    return statements_of


@pytest.mark.parametrize(
    "sweep", [lambda: sweeps.PromotionSweep().sweep(), lambda: sweeps.SemaphoreReaper().delete_unused()]
)
def test_future_parked_jobs_add_no_statement_to_a_sweep(statements_of, sweep):
    without = statements_of(sweep)
    execute(PARK.format(rows=20))
    execute("INSERT INTO pgbus_semaphores (key, capacity) SELECT key, 1 FROM pgbus_blocked_executions")
    assert statements_of(sweep) == without != []
    assert Semaphore.objects.count() == 20


def test_the_promotion_sweep_is_skipped_until_one_is_due():
    execute(PARK.format(rows=3))
    assert not worker_sql.IN_USE.row().waiting
    for due_at in ("now()", "NULL"):
        execute(f"UPDATE pgbus_blocked_executions SET queue = 'other', due_at = {due_at} WHERE id = -2")
        assert worker_sql.IN_USE.row().waiting
        assert tasks_sql.ANY_WAITING.row(lease="30 seconds").parked


def test_future_parked_jobs_do_not_delay_a_job_that_missed_its_promotion(monkeypatch):
    execute(PARK.format(rows=20))
    with skipping_promotion_check():
        job = enqueue(one, "z")
    monkeypatch.setattr(sweeps, "KEYS_PER_PAGE", 2)
    assert (sweeps.PromotionSweep().sweep(), state(job)) == (1, "ready")


def pages_read(statement, params):
    with connection.connection.transaction(force_rollback=True):
        BY_INDEX.tuples()
        top = explained(statement.sql, params, analyze=True)[0]
    return top["Local Hit Blocks"] + top["Local Read Blocks"]


@pytest.mark.parametrize("rows", [10_000, pytest.param(100_000, marks=pytest.mark.release)])
def test_the_sweep_does_not_read_future_parked_jobs(rows):
    cases = {
        "IN_USE": (worker_sql.IN_USE, None),
        "ANY_WAITING": (tasks_sql.ANY_WAITING, {"lease": "30 seconds"}),
        "AWAITED_KEYS": (AWAITED_KEYS, {"waits_for": "semaphore", "after": "", "limit": 1000}),
    }
    table, read = "pgbus_blocked_executions", {}
    with sessions() as planner:
        planner.open()
        planner.sql(f"CREATE TEMPORARY TABLE {table} (LIKE public.{table} INCLUDING ALL)")
        planner.sql(f"ANALYZE {table}")
        planner.sql(PARK.format(rows=rows))
        for statistics in ("of an empty table", "current"):
            for name, case in cases.items():
                read[name, statistics] = planner.do(pages_read, *case)
            planner.sql(f"ANALYZE {table}")
        planner.roll_back()
    assert {case: pages for case, pages in read.items() if pages > 15} == {}
