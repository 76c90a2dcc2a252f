"""The scheduler's statements read few rows of a large table, whatever its statistics say."""

from __future__ import annotations

import pytest

from django_pgbus.schedules import sql
from django_pgbus.storage.postgres.own_connection import IN_INDEX_ORDER
from tests.support.plans import explained
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute, sessions

pytestmark = COMMITTED

FILL = """
    INSERT INTO pgbus_schedules (name, task, payload, every, timezone, next_slot, due_at)
    SELECT number::text, 'app.task', '{}', interval '1 hour', 'UTC', now(), now() + %s::interval
    FROM generate_series(1, 10000) AS number
"""


@pytest.mark.parametrize("due_in", ["1 hour", "-1 second"])
@pytest.mark.parametrize("statistics", ["of an empty table", "current"])
def test_statements_use_indexes(due_in, statistics):
    execute("ANALYZE pgbus_schedules")
    execute(FILL, [due_in])
    if statistics == "current":
        execute("ANALYZE pgbus_schedules")
    ids = [id for (id,) in execute("SELECT id FROM pgbus_schedules LIMIT 5")]
    mine = {"version": "", "excluded_tasks": []}
    nulls = [None] * len(ids)
    statements = [
        (sql.NEXT_DUE, {**mine, "after": None}),
        (sql.LOCK_DUE, {**mine, "now": None, "limit": 5}),
        (
            sql.ADVANCE,
            {"ids": ids, "next_slots": ids, "slots": nulls, "job_ids": nulls, "skips": nulls, "histories": nulls},
        ),
    ]
    with sessions() as scheduler:
        scheduler.open()
        scheduler.do(IN_INDEX_ORDER.apply)
        for statement, params in statements:
            nodes = scheduler.do(explained, statement.sql, params, analyze=True)
            scans = [
                node for node in nodes if node.get("Relation Name") == "pgbus_schedules" and "Scan" in node["Node Type"]
            ]
            assert {node["Node Type"] for node in scans} == {"Index Scan"}
            assert all(node["Actual Rows"] + node.get("Rows Removed by Filter", 0) <= 5 for node in scans)
        scheduler.roll_back()


def test_the_overlap_check_reads_few_jobs():
    execute(FILL, ["1 hour"])
    execute("""
        INSERT INTO pgbus_messages (id, queue, task, payload)
        SELECT number, 'default', 'app.task', '{}' FROM generate_series(1, 5000) AS number;
        INSERT INTO pgbus_schedule_jobs (schedule_id, job_id) SELECT id, name::int FROM pgbus_schedules;
        UPDATE pgbus_schedules SET last_job_id = 4000 WHERE name = '1'
    """)
    ids = [id for (id,) in execute("SELECT id FROM pgbus_schedules WHERE name = '1'")]
    with sessions() as scheduler:
        scheduler.open()
        scheduler.do(IN_INDEX_ORDER.apply)
        for statement, params in [(sql.ADOPT_JOBS, {}), (sql.UNFINISHED_JOBS, {"max_failed": 5})]:
            nodes = scheduler.do(explained, statement.sql, {"ids": ids, "limit": 5, **params}, analyze=True)
            scans = [node for node in nodes if "Relation Name" in node and "Scan" in node["Node Type"]]
            assert scans
            assert all(node["Node Type"] != "Seq Scan" for node in scans)
            assert all(node["Actual Rows"] + node.get("Rows Removed by Filter", 0) <= 5 for node in scans)
        scheduler.roll_back()
