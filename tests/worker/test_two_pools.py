"""What a process with threads and children claims for each, and how many statements that takes."""

from __future__ import annotations

import re
import sys
from dataclasses import replace

import pytest
from django.db import connections

from django_pgbus import enqueue_many, limits_rate, task
from django_pgbus.storage.postgres import Statement, pooler
from django_pgbus.storage.postgres.own_connection import PIN_PLANS
from django_pgbus.storage.postgres.statement import MAX_CACHED_CHARACTERS
from django_pgbus.storage.queues import claim_sql
from tests.support.consumer import pools as pools
from tests.support.consumer import run_for_a_while
from tests.support.plans import explained
from tests.support.queueing import COMMITTED, claim, expire_leases, insert, new_job
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]

BACKLOG = 6000  # more than a rescan reads


def put(name):
    return insert(replace(new_job(), task=name)).id


def fill(name, count=BACKLOG):
    execute(
        "INSERT INTO pgbus_messages (queue, task, payload) SELECT 'default', %s, '{}' FROM generate_series(1, %s)",
        [name, count],
    )


def tasks_in(group):
    return [job.task for job in group.buffer]


def rows_passed_over(text, params):
    with connections["default"].connection.transaction(force_rollback=True):
        PIN_PLANS.tuples()
        nodes = explained(text, params, analyze=True)
    return sum(node["Actual Loops"] * node.get("Rows Removed by Filter", 0) for node in nodes)


@pytest.mark.parametrize("size", [1, 8])
def test_a_job_of_either_pool_costs_one_claim(pools, clock, size):
    w, names = pools(threads=size, children=size), ["child", "child", "thread", "child", "thread"]
    for name in names:
        id = put(name)
        run_for_a_while(w, clock)
        assert [job.id for job in getattr(w, name).remove_buffered()] == [id]
    assert len(w.claims) == len(names)


@pytest.mark.parametrize(("full", "free"), [("child", "thread"), ("thread", "child")])
def test_a_full_pool_and_its_backlog_do_not_hold_up_the_other(pools, clock, full, free):
    fill(full)
    put(free)
    w = pools(threads=3, children=3)
    assert (tasks_in(getattr(w, full)), tasks_in(getattr(w, free))) == ([full] * 3, [free])
    for name in (full, full, free):
        put(name)
        run_for_a_while(w, clock)
    assert (len(w.claims), tasks_in(getattr(w, free))) == (3, [free] * 2)
    assert rows_passed_over(*w.claims[-1]) < 5
    assert execute("SELECT sum(delivery) FROM pgbus_messages") == [(5,)]


@pytest.mark.parametrize(("full", "free"), [("child", "thread"), ("thread", "child")])
def test_a_late_commit_and_an_expired_lease_are_found_behind_the_other_backlog(pools, full, free):
    fill(full)
    abandoned = put(free)
    execute(
        "UPDATE pgbus_messages SET leased_until = now() + '1 h', worker = gen_random_uuid() WHERE id = %s", [abandoned]
    )
    with sessions() as slow:
        slow.open()
        slow.do(fill, free, 1)  # without a notification
        fill(full, 1)
        w = pools()
        w.settle()
        w.settle()
        assert tasks_in(getattr(w, free)) == []
        slow.commit()
    w.settle()
    assert [job.task for job in getattr(w, free).remove_buffered()] == [free]
    expire_leases(abandoned)
    w.settle()
    w.settle()
    assert [(job.id, job.level.suspect) for job in getattr(w, free).buffer] == [(abandoned, True)]


def test_either_pool_claims_an_unknown_task_until_it_is_known(pools):
    fill("new", 6)
    w = pools()
    assert (tasks_in(w.thread), tasks_in(w.child)) == (["new"] * 2, ["new"] * 2)
    w.thread.pool_choice.needs_child_by_task["new"] = True
    w.thread.size = w.child.size = 3
    w.settle()
    assert (len(w.thread.buffer), len(w.child.buffer)) == (2, 3)


@pytest.mark.skipif(sys.platform != "linux", reason="psycopg traces only on Linux.")
@pytest.mark.parametrize("count", [2, 1000])
def test_the_bytes_of_a_claim_do_not_depend_on_the_number_of_tasks(pools, monkeypatch, tmp_path, count):
    put("child")  # The first claim prepares the statement.
    w = pools(process_tasks=["child", *(f"shop.tasks.task_{n}" for n in range(1, count))])
    w.child.remove_buffered()
    run, trace = Statement._run, tmp_path / "trace"

    def traced(statement, params, read):
        if "for_children" not in statement.sql:
            return run(statement, params, read)
        pgconn = connections["default"].connection.pgconn
        with trace.open("w") as file:
            pgconn.trace(file.fileno())
            try:
                return run(statement, params, read)
            finally:
                pgconn.untrace()

    monkeypatch.setattr(Statement, "_run", traced)
    put("child")
    w.settle()
    assert tasks_in(w.child) == ["child"]
    assert 0 < sum(map(int, re.findall(rb"\tF\t(\d+)\t", trace.read_bytes()))) < 500


def test_behind_a_pooler_the_drivers_query_cache_can_hold_the_claim(pools, monkeypatch):
    send, sent = pooler.LocalSettingsWrapper.__call__, []

    def recorded(wrapper, run, *args):
        return send(wrapper, lambda text, *rest: sent.append(text) or run(text, *rest), *args)

    monkeypatch.setattr(pooler, "is_pooled", lambda connection: True)
    monkeypatch.setattr(pooler.LocalSettingsWrapper, "__call__", recorded)
    put("child")
    put("thread")
    w = pools(process_tasks=["child", *map(str, range(1000))])
    assert (tasks_in(w.child), tasks_in(w.thread)) == (["child"], ["thread"])
    assert max(len(text) for text in sent if "for_children" in text) <= MAX_CACHED_CHARACTERS


@pytest.mark.parametrize("is_pooled", [False, True])
def test_a_pool_passes_over_a_task_with_any_characters_in_its_name(pools, monkeypatch, is_pooled):
    monkeypatch.setattr(pooler, "is_pooled", lambda connection: is_pooled)
    names = ["it's", 'a "b" \\', "100% %(worker)s $1", "é\u2028-- b\n;", "x" * 200, "{a,b}", "\\%s\\'", "NULL"]
    for name in names:
        put(name)
    put("thread")
    w = pools(children=0, process_tasks=[*names, *map(str, range(1000))])
    assert tasks_in(w.thread) == ["thread"]
    w.child.size = len(names)
    w.settle()
    assert tasks_in(w.child) == names


def test_a_suspect_waits_for_its_own_pool(pools):
    w = pools(children=0)
    id = put("child")
    claim()
    expire_leases(id)
    w.settle()
    w.settle()
    assert execute("SELECT suspect, leased_until FROM pgbus_messages") == [(True, None)]
    w.child.size = 1
    w.settle()
    assert (tasks_in(w.thread), tasks_in(w.child)) == ([], ["child"])


def test_a_burst_is_not_idle_while_a_job_waits_for_a_child(pools):
    put("child")
    w = pools(children=0, burst=True)
    w.settle()
    assert not w.loop.idle
    execute("DELETE FROM pgbus_messages")
    w.settle()
    assert w.loop.idle


@limits_rate(to=1000, per=3600, burst=1000)
@task(pool="thread")
def rated(): ...


def test_jobs_that_wait_for_a_rate_limit_are_claimed_by_their_own_pool(pools, unpaced):
    w = pools(children=0, process_tasks=[rated.module_path])
    enqueue_many(rated, [([], {})] * 5)
    w.settle()
    assert w.thread.buffer == []
    w.child.size = 2
    w.settle()
    assert (len(w.thread.buffer), len(w.child.buffer)) == (0, 2)


def test_parked_jobs_of_both_pools_are_claimed(pools):
    execute(
        "INSERT INTO pgbus_blocked_executions (id, queue, task, payload, waits_for, key) "
        "SELECT n, 'default', (ARRAY['child', 'thread'])[n %% 2 + 1], '{}', 'feature', %s FROM generate_series(1, 8) AS n",
        ["default: ordered"],
    )
    w = pools(threads=4, children=4)
    assert (tasks_in(w.thread), tasks_in(w.child)) == (["thread"] * 4, ["child"] * 4)


def test_both_parts_of_a_rescan_pass_over_the_other_pool():
    put("child")
    below = put("thread")
    [(floor,)] = execute("SELECT max(position) FROM pgbus_messages")
    put("child")
    above = put("thread")
    rows = claim_sql.POLL_FOR_POOL.rows(
        skipped=["child"],
        take_xid=False,
        queues=["default"],
        level_queues=["default"],
        priorities=[0],
        suspects=[False],
        bases=[0],
        floors=[floor],
        below_base=[],
        lease="30 seconds",
    )
    assert [row.id_or_xmin for row in rows if row.kind == "below_floor"] == [below]
    assert [row.id_or_xmin for row in rows if row.kind == "above_floor"] == [above]
