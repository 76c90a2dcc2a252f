"""Waking and its sweeps read few rows, however many jobs sleep and however many messages are unread."""

from __future__ import annotations

import pytest
from django.db import connection

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.postgres.own_connection import BY_INDEX, PIN_PLANS
from django_pgbus.worker import sql as worker_sql
from django_pgbus.workflows import children_sql, mailbox_sql, sql, stats_sql
from tests.support.plans import explained
from tests.support.queueing import COMMITTED
from tests.support.sessions import sessions

STATEMENTS = {
    name: value
    for module in (sql, children_sql, mailbox_sql, stats_sql)
    for name, value in vars(module).items()
    if isinstance(value, Statement)
}

pytestmark = COMMITTED

# Jobs up to `rows` are delayed, and as many again have a concurrency limit. The newer half of the waits and of the
# messages share one key, which is the worst case for a plan that reads in id order and filters.
FILL = {
    "pgbus_delayed": "(id, queue, task, payload, delivery, due_at) "
    "SELECT n, 'default', 't', '{{}}', 1, now() + interval '1 day' FROM generate_series(1, {rows}) AS n",
    "pgbus_blocked_executions": "(id, queue, task, payload, delivery, waits_for, key, semaphore, due_at) "
    "SELECT n + {rows}, 'default', 't', '{{}}', 1, 'semaphore', 's', 's', now() + interval '1 day' "
    "FROM generate_series(1, {rows}) AS n",
    "pgbus_workflow_waits": "(job_id, delivery, step, key, checked) "
    "SELECT n, 1, 'it', CASE WHEN n > {rows} THEN 'hot' ELSE 'k' || n END, true "
    "FROM generate_series(1, 2 * {rows}) AS n",
    "pgbus_concurrent_waits": "(job_id, delivery, step, key, checked) "
    "SELECT n, 1, 'it', CASE WHEN n > {rows} THEN 'hot' ELSE 'k' || n END, true "
    "FROM generate_series(1, 2 * {rows}) AS n",
    "pgbus_workflow_message_ids": "(key, message_id, expires_at) "
    "SELECT 'hot', n, now() + interval '1 day' FROM generate_series(1, {rows}) AS n",
    "pgbus_workflow_messages": "(id, key, value, sent_at, expires_at, checked) "
    "SELECT n, CASE WHEN n > {rows} / 2 THEN 'hot' ELSE 'k' || n END, 'null', now(), now() + interval '1 day', true "
    "FROM generate_series(1, {rows}) AS n",
}
# The connections on which each statement runs. None is an application's or a job's, with the default settings.
ANYWHERE, JOB, SWEEP = (None, PIN_PLANS, BY_INDEX), (None,), (BY_INDEX,)


def cases(rows):
    waits = {"ids": [5, rows + 5], "deliveries": [1, 1]}
    keys = ["hot", "k5", "missing"]
    to = {"key": "hot", "tenant": "acme", "tenant_id": "1"}
    message = {**to, "value": "null", "at": None, "seconds": 1, "is_default": True}
    return {
        "POST": (JOB, message),
        "POST_ONCE": (JOB, {**message, "id": "5", "id_key": "a", "retention": 1}),
        "TAKE": (JOB, {**to, "job": 5}),
        "CLEAR": (JOB, {"key": "k5"}),
        "END_EARLIER_WAIT": (JOB, {"job": 5, "delivery": 2}),
        "RECORD_WAITS": (ANYWHERE, {**waits, "steps": ["a", "b"], "keys": ["k", None], "concurrent": []}),
        "RECORD_CONCURRENT_WAITS": (ANYWHERE, {**waits, "steps": ["a", "b"], "keys": ["k", None]}),
        "KEYS_WITH_MESSAGES": (ANYWHERE, {"ids": [5, 6, 7], "keys": keys}),
        "FIND_WAITS": (
            ANYWHERE,
            {"keys": keys, "tenants": [None, "acme", None], "tenant_ids": [None, "1", None], "limits": [5, 5, 5]},
        ),
        "LOCK_DELAYED": (ANYWHERE, waits),
        "LOCK_PARKED": (ANYWHERE, waits),
        "END_WAITS": (ANYWHERE, waits),
        "UNCHECKED_MESSAGES": (SWEEP, {"limit": 1000}),
        "UNCHECKED_WAITS": (SWEEP, {"limit": 1000}),
        "MARK_MESSAGES": (SWEEP, {"ids": [5, 6]}),
        "MARK_WAITS": (SWEEP, waits),
        "UNCHECKED_CONCURRENT_WAITS": (SWEEP, {"limit": 1000}),
        "MARK_CONCURRENT_WAITS": (SWEEP, {**waits, "steps": ["it", "it"]}),
        "PURGE_IDS": (SWEEP, {"after": 0, "limit": 1000}),
        "PURGE_EXPIRED": (SWEEP, {"after": 0, "limit": 1000}),
        "IN_USE": (SWEEP, None),
    }


def rows_read(name, pins, params):
    """Run a statement, roll it back, and return how many rows its scans of tables read."""
    statement = worker_sql.IN_USE if name == "IN_USE" else STATEMENTS[name]
    with connection.connection.transaction(force_rollback=True):
        if pins:
            pins.tuples()
        nodes = explained(statement.sql, params, analyze=True)
    return sum(
        node["Actual Loops"] * (node["Actual Rows"] + node.get("Rows Removed by Filter", 0))
        for node in nodes
        if "Scan" in node["Node Type"] and (node.get("Relation Name") in FILL or "Index Name" in node)
    )


def analyze_while_unchecked(planner):
    """Make the planner believe that no row is checked, as after an ANALYZE in the middle of a burst."""
    for table in ("pgbus_workflow_waits", "pgbus_concurrent_waits", "pgbus_workflow_messages"):
        planner.sql(f"UPDATE {table} SET checked = false")
        planner.sql(f"ANALYZE {table}")
        planner.sql(f"UPDATE {table} SET checked = true")


def test_every_statement_has_a_case():
    statements = {name: value.sql for name, value in STATEMENTS.items()}
    of_the_mailbox = {name for name, text in statements.items() if "pgbus_workflow_" in text or "_waits" in text}
    assert of_the_mailbox - cases(1).keys() == {"COUNTS", "PAGE", "PURGE", "WAITING_KINDS"}  # reporting and retention


@pytest.mark.parametrize("rows", [5000, pytest.param(100_000, marks=pytest.mark.release)])
def test_statements_read_a_bounded_number_of_rows(rows):
    read = {}
    with sessions() as planner:
        planner.open()
        for table, values in FILL.items():
            planner.sql(f"CREATE TEMPORARY TABLE {table} (LIKE public.{table} INCLUDING ALL)")
            planner.sql(f"ANALYZE {table}")
            planner.sql(f"INSERT INTO {table} {values.format(rows=rows)}")
        planner.sql("ALTER TABLE pgbus_workflow_messages ALTER id RESTART WITH 1000000")
        for statistics in ("of empty tables", "current", "of a burst"):
            if statistics == "of a burst":
                analyze_while_unchecked(planner)
            for name, (connections, params) in cases(rows).items():
                for number, pins in enumerate(connections):
                    read[name, number, statistics] = planner.do(rows_read, name, pins, params)
            planner.sql(f"ANALYZE {', '.join(FILL)}")
        planner.roll_back()
    assert {case: count for case, count in read.items() if count > 50} == {}
