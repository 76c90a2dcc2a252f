"""
No statement on a caller's or a job's connection reads a backlog.

These connections have PostgreSQL's default settings, and plan each call for its values. A backlog has a few very frequent
keys, for which a sequential scan promises an early match. Autovacuum analyzes the tables of the backlog, but never a small
table such as `pgbus_queue_states`, so a database-wide ANALYZE would hide bad plans.

Every statement that reads a table of the backlog is run, unless it is exempted here. A new one needs no registration.
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from functools import cache

import pytest
from django.db import connection

from django_pgbus.storage.jobs.parked_sql import FIND_GIVING_WAY, GIVES_WAY_FROM
from django_pgbus.storage.postgres import Statement
from tests.architecture.backlog import BACKLOG, TARGETS, Shape, copy_tables, fill, parameters
from tests.support.enqueue_functions import overread_by_functions
from tests.support.plans import explained
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute, sessions
from tests.support.statements import all_statements

pytestmark = COMMITTED

MAX_ROWS = 200  # for each scan; a frequent key has 2,000 or more
MAX_BUFFERS = 15  # for each search of an index

PARKED_JOBS = ("pgbus_blocked_executions",)
ALL_TABLES = tuple(BACKLOG)
THREE_KEYS = Shape("semaphore", (1, 2, 3))
ONE_KEY = Shape("semaphore", (2, 2, 2))
# Each shape, and the tables whose statements are run with it. The other tables have THREE_KEYS.
CASES = {
    "slots of three keys": (THREE_KEYS, ALL_TABLES),
    "nothing is due": (Shape("semaphore", (3, 3, 3)), PARKED_JOBS),
    "uniqueness keys": (Shape("key", (1, 2, 3)), PARKED_JOBS),
    "rate limits": (Shape("rate", (1, 2, 3)), PARKED_JOBS),
    "one key, queue and batch": (ONE_KEY, (*PARKED_JOBS, "pgbus_messages", "pgbus_delayed")),
}

EXEMPT = (
    # Only a worker's dedicated connections run these. See test_whole_tables.py.
    "storage.jobs.sql.ANY_WAITING",
    "limits.rate.sql.DELETE_IDLE",
    "concurrency.sql.DELETE_UNUSED",
    "concurrency.sql.UNUSED",
    "storage.queues.claim_sql.POLL",
    "storage.queues.claim_sql.POLL_FOR_POOL",
    "storage.queues.lease_sql.ANY_LEASE_EXPIRED",
    "storage.queues.level_sql.DELETE_UNUSED_LEVELS",
    "worker.sql.IN_USE",
    # These go through the backlog on purpose, to purge or move a queue, or to list the jobs of a test.
    "contrib.celery.receiving_sql.REMAINING",
    "contrib.celery.sql.WAITING",
    "storage.jobs.sql.FIND_PURGEABLE",
    "testing.sql.*",
    # Only an operator's rewind sends this. No index has a job's topic, because every job would pay for it.
    "streams.routing_sql.JOBS_ABOVE",
    # Only `migrate` sends this, once, and it reads a limited number of rows.
    "storage.releases.sql.WAITING_TASKS",
    # Pausing a rate key goes through all slots once, and so does a sweep during the pause.
    "limits.rate.sql.SLOTS_OF_PAUSED",
)


@cache
def readers(tables):
    """Return, by name, the statements that do more with one of these tables than insert into it."""
    reads = re.compile(rf"(?<!INSERT INTO )\b({'|'.join(tables)})\b")
    return {name.removeprefix("django_pgbus."): one for name, one in all_statements() if reads.search(one.sql)}


def is_exempt(name):
    return any(fnmatchcase(name, pattern) for pattern in EXEMPT)


@pytest.fixture(scope="module")
def caller(django_db_setup, django_db_blocker):
    """A session with the default settings, which sees copies of the tables."""
    with django_db_blocker.unblock(), sessions() as session:
        try:
            session.do(copy_tables, "pgbus_backlog")
            yield session
        finally:
            session.sql("DROP SCHEMA pgbus_backlog CASCADE")
            session.sql("RESET ALL")


def reads_backlog(node):
    """Return whether a plan node has read a large part of a backlog, or would have if it had been reached."""
    if node.get("Relation Name") not in BACKLOG or node["Node Type"] in {"ModifyTable", "Sample Scan"}:
        return False
    loops = node["Actual Loops"]
    rows = loops * (node["Actual Rows"] + node.get("Rows Removed by Filter", 0))
    # An index scan does not count the entries that its own condition rejects. A node's buffers include its subplans'.
    buffers = 0 if "Plans" in node else node["Shared Hit Blocks"] + node["Shared Read Blocks"]
    return node["Node Type"] == "Seq Scan" or rows > MAX_ROWS or buffers > loops * MAX_BUFFERS


def backlog_scans(statement, waits_for):
    """Run a statement for each target, undo its work, and describe the scans that read a backlog."""
    calls = [parameters(statement, target, waits_for) for target in TARGETS]
    found = set()
    for params in {repr(call): call for call in calls}.values():
        with connection.connection.transaction(force_rollback=True):
            nodes = explained(statement.sql.removesuffix("; COMMIT"), params, analyze=True)
        found |= {f"{node['Node Type']} on {node['Alias']}" for node in nodes if reads_backlog(node)}
    return found


@pytest.mark.parametrize(("shape", "tables"), CASES.values(), ids=CASES)
def test_no_statement_reads_the_backlog(caller, shape, tables):
    for table in BACKLOG:
        caller.do(fill, table, shape if table in tables else THREE_KEYS)
    found = {
        name: caller.do(backlog_scans, statement, shape.waits_for)
        for name, statement in readers(tables).items()
        if not is_exempt(name)
    }
    assert {name: scans for name, scans in found.items() if scans} == {}
    for key in ("first", "second", "later"):
        assert caller.do(overread_by_functions, key) == {}


@pytest.mark.parametrize("waits_for", ["semaphore", "key"])
def test_no_statement_reads_the_backlog_of_a_paused_queue(caller, waits_for):
    for table in BACKLOG:
        caller.do(fill, table, THREE_KEYS._replace(waits_for=waits_for) if table in PARKED_JOBS else THREE_KEYS)
    caller.sql("INSERT INTO pgbus_queue_states (queue, paused_at) VALUES ('second', now())")
    try:
        found = {
            name: caller.do(backlog_scans, statement, waits_for)
            for name, statement in readers(PARKED_JOBS).items()
            if "pgbus_queue_states" in statement.sql and not is_exempt(name)
        }
    finally:
        caller.sql("TRUNCATE pgbus_queue_states")
    assert {name: scans for name, scans in found.items() if scans} == {}


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT EXISTS (SELECT {})",
        """
        SELECT id {} AND NOT EXISTS (SELECT FROM pgbus_queue_states WHERE queue = job.queue AND paused_at IS NOT NULL)
        ORDER BY due_at, priority DESC, id LIMIT 1
        """,
    ],
    ids=["EXISTS for a frequent key", "a join with a table that was never analyzed"],
)
def test_the_obvious_statement_would_read_the_backlog(caller, sql):
    jobs = (
        "FROM pgbus_blocked_executions AS job WHERE waits_for = 'semaphore' AND key = %(key)s::text AND due_at IS NULL"
    )
    caller.do(fill, "pgbus_blocked_executions", THREE_KEYS)
    assert caller.do(backlog_scans, Statement(sql=sql.format(jobs)), "semaphore")


def test_the_estimated_cost_of_a_promotion_does_not_grow_with_the_backlog(caller):
    """Above `jit_above_cost`, PostgreSQL would compile the statement for each call."""
    sql = readers(PARKED_JOBS)["concurrency.sql.CANDIDATES"].sql

    def cost(shape):
        caller.do(fill, "pgbus_blocked_executions", shape)
        return caller.do(explained, sql, {"keys": ["second"], "limits": [2], "max_per_key": 10})[0]["Total Cost"]

    assert 2 * cost(THREE_KEYS) > cost(ONE_KEY)


@pytest.mark.parametrize(("waits_for", "alias"), [("semaphore", "same_share"), ("rate", "other")])
def test_a_job_that_gives_way_does_not_read_the_backlog(caller, waits_for, alias):
    def plan():
        with connection.connection.transaction(force_rollback=True):
            [(id,)] = execute(
                f"UPDATE pgbus_blocked_executions SET delivery = {GIVES_WAY_FROM}, constraints = '{{}}',"
                " enqueued_at = '1900-01-01', parked_at = '2000-01-01'"  # No other job was parked earlier.
                " WHERE id = (SELECT min(id) FROM pgbus_blocked_executions WHERE due_at IS NULL) RETURNING id"
            )
            return explained(FIND_GIVING_WAY.sql, {"ids": [id]}, analyze=True)

    caller.do(fill, "pgbus_blocked_executions", Shape(waits_for, (2, 2, 2)))
    (scan,) = (node for node in caller.do(plan) if node.get("Alias") == alias)
    assert 0 < scan["Actual Rows"] + scan.get("Rows Removed by Filter", 0) <= MAX_ROWS


@pytest.mark.parametrize("name", ["KEYS", "WAITING_FOR"])
def test_a_list_of_keys_does_not_read_the_backlog_of_another_key(caller, name):
    statement = readers(PARKED_JOBS)[f"limits.concurrency_stats_sql.{name}"]
    params = parameters(statement, TARGETS[0], "semaphore")
    params |= {"keys": ["a", "b"], "kinds": ["semaphore"] * 2, "limit": 1_000_000, "max_per_key": 10_000}

    def plan():
        with connection.connection.transaction(force_rollback=True):
            # A copy keeps the dead rows from the other tests. They make the index look expensive.
            execute("CREATE TEMPORARY TABLE pgbus_blocked_executions (LIKE pgbus_blocked_executions INCLUDING ALL)")
            execute("INSERT INTO pgbus_blocked_executions SELECT * FROM pgbus_backlog.pgbus_blocked_executions")
            execute("UPDATE pgbus_blocked_executions SET key = 'second', priority = mod(id, 7)")
            execute("ANALYZE pgbus_blocked_executions")
            return explained(statement.sql, params, analyze=True)

    caller.do(fill, "pgbus_blocked_executions", ONE_KEY)
    scans = [node for node in caller.do(plan) if node.get("Relation Name") in PARKED_JOBS]
    assert scans
    assert [node["Alias"] for node in scans if reads_backlog(node)] == []


def test_every_exemption_names_a_statement():
    names = readers(ALL_TABLES)
    assert [pattern for pattern in EXEMPT if not any(fnmatchcase(name, pattern) for name in names)] == []
