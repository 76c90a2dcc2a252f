"""Jobs behind a real PgBouncer whose pool has a single server connection."""

from __future__ import annotations

import threading

import psycopg
import pytest
from asgiref.sync import SyncToAsync, sync_to_async
from django.db import connection, connections

from django_pgbus import task
from django_pgbus.storage.postgres import cancelling
from tests.support.bouncer import in_front_of, is_installed
from tests.support.running import run_burst
from tests.support.sessions import POOLED
from tests.support.waiting import TIMEOUT_SECONDS

pytestmark = [
    pytest.mark.django_db(transaction=True, databases=["default", "other"]),
    pytest.mark.skipif(not is_installed(), reason="PgBouncer is not installed: apt-get install pgbouncer"),
    pytest.mark.skipif(POOLED, reason="the tests start a pooler of their own"),
]

hooks, ended = [], threading.Event()


def forget_connection():
    connections["other"].close()
    del connections["other"]


@pytest.fixture
def web(monkeypatch):
    """Point the alias "other" of the jobs at a pooler, and return another client of that pooler."""
    hooks.clear()
    ended.clear()
    name, info = connection.settings_dict["NAME"], connection.cursor().connection.info
    with in_front_of({"HOST": info.host, "PORT": str(info.port)}, pool=1) as bouncer:
        entry = {**connections.settings["default"], **bouncer.database(name), "OPTIONS": {}, "CONN_MAX_AGE": 0}
        monkeypatch.setitem(connections.settings, "other", entry)
        SyncToAsync.single_thread_executor.submit(forget_connection).result(TIMEOUT_SECONDS)
        with psycopg.connect(bouncer.url(name), autocommit=True, prepare_threshold=None) as client:
            yield client
        SyncToAsync.single_thread_executor.submit(forget_connection).result(TIMEOUT_SECONDS)


def query(sql):
    try:
        for hook in hooks:
            hook()
        with connections["other"].cursor() as cursor:
            cursor.execute(sql)
    finally:
        ended.set()


@task(max_attempts=1)
def queries(sql):
    query(sql)


@task(max_attempts=1, timeout=0.3)
def times_out(sql):
    query(sql)


@task(max_attempts=1, timeout=0.3)
async def times_out_async(sql):
    await sync_to_async(query)(sql)


def test_a_job_that_may_have_changed_its_session_does_not_reset_the_shared_one(web):
    web.execute("SET statement_timeout = '30s'")
    job = queries.enqueue("DO $$ BEGIN END $$")
    assert run_burst() == 0
    job.refresh()
    assert job.status == "SUCCESSFUL"
    assert web.execute("SHOW statement_timeout").fetchone() == ("30s",)


@pytest.mark.parametrize("function", [times_out, times_out_async], ids=["sync", "async"])
@pytest.mark.parametrize("connected", [False, True], ids=["while connecting", "in a statement"])
def test_a_job_that_waits_for_the_pool_times_out_and_its_statement_never_runs(web, function, connected, monkeypatch):
    monkeypatch.setattr(cancelling, "CANCEL_RETRY_SECONDS", 0.01)
    web.execute("CREATE TEMP TABLE effects (n int)")  # The job would get the same server connection.
    hooks.extend([lambda: connections["other"].ensure_connection()] * connected)
    hooks.append(lambda: web.execute("BEGIN"))
    job = function.enqueue("INSERT INTO effects VALUES (1)")
    run_burst()
    job.refresh()
    assert ended.is_set()
    assert [error.exception_class_path for error in job.errors] == ["django_pgbus.exceptions.TaskTimeout"]
    web.execute("COMMIT")
    assert web.execute("SELECT count(*) FROM effects").fetchone() == (0,)
