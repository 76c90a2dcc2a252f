"""Merging reads only a page of the 100,000 jobs of one `keep_last` key, and none of them for another key."""

import pytest
from django.db import connection

from django_pgbus.limits.newest import sql
from django_pgbus.limits.newest.reading import PAGE_SIZE
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.postgres.own_connection import PIN_PLANS
from django_pgbus.uniqueness.policy import Unique
from tests.architecture.backlog import copy_tables
from tests.support.plans import explained, explained_prepared
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

ROWS = 100_000
TABLES = {
    "pgbus_messages": ("", ""),
    "pgbus_delayed": (", due_at, reason", ", now(), 'retry'"),
    "pgbus_blocked_executions": (", waits_for, key", ", 'semaphore', 'k'"),
}


def rules(key):
    return Constraints(rules=(Unique(strategy="while_executing", on_conflict="keep_last").bind(key, ""),)).text()


def rows_read(statement, **params):
    with connection.connection.transaction(force_rollback=True):
        nodes = explained(statement.sql, params, analyze=True)
    scans = [node for node in nodes if node.get("Relation Name") in TABLES and "Scan" in node["Node Type"]]
    return sum(node["Actual Loops"] * (node["Actual Rows"] + node.get("Rows Removed by Filter", 0)) for node in scans)


def assert_one_page_is_read():
    for key, expected in [('"hot"', PAGE_SIZE), ('"other"', 0)]:
        assert rows_read(sql.JOBS_OF_KEYS, tasks=["t"], keys=[key], limit=PAGE_SIZE) == expected
    assert rows_read(sql.WAITING_CALLS, after=1 - 2**63, limit=PAGE_SIZE) <= PAGE_SIZE
    for statement in (*sql.LOCK.values(), *sql.ARCHIVE.values()):
        assert rows_read(statement, ids=list(range(PAGE_SIZE)), notes=[""] * PAGE_SIZE) <= PAGE_SIZE


@pytest.mark.parametrize("table", TABLES)
def test_merging_reads_one_page_of_duplicates(table):
    copy_tables("pgbus_duplicates")
    columns, values = TABLES[table]
    execute(
        f"INSERT INTO {table} (id, queue, task, payload, constraints{columns}) "
        f"SELECT n, 'default', 't', '{{}}', %s::json{values} FROM generate_series(1, {ROWS}) AS n",
        [rules("hot")],
    )
    for is_analyzed in (False, True):
        if is_analyzed:
            execute(f"ANALYZE {table}")
        assert_one_page_is_read()
        with connection.connection.transaction(force_rollback=True):
            execute(PIN_PLANS.sql)
            assert_one_page_is_read()
            generic = explained_prepared(sql.JOBS_OF_KEYS.sql, "NULL, NULL, 1")
            scans = [node for node in generic if node.get("Relation Name") in TABLES]
            assert ["hashtextextended" in node["Index Cond"] for node in scans] == [True] * len(TABLES)
