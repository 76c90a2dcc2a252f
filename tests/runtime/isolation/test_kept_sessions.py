"""An idle thread keeps its clean sessions for the next job, and a kept session never fails that job."""

from __future__ import annotations

import asyncio
import os
import sqlite3
import threading
import time
from contextvars import copy_context
from queue import SimpleQueue
from types import SimpleNamespace

import psycopg
import pytest
from asgiref.sync import SyncToAsync, sync_to_async
from django.core.cache import caches
from django.core.cache.backends.locmem import LocMemCache
from django.db import connection, connections, transaction
from django.db.backends.postgresql.base import DatabaseWrapper

from django_pgbus import task
from django_pgbus.runtime.execution.scope import thread_state
from django_pgbus.runtime.isolation import kept_sessions
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.worker import exit_watch
from django_pgbus.worker.pools import coroutines
from django_pgbus.worker.pools import threads as thread_pools
from django_pgbus.worker.pools.coroutines import CoroutinePool
from django_pgbus.worker.pools.threads import ThreadPool
from tests.support.factories import DeliveryFactory
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.shortages import configure as configure
from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.worker.proxy import Proxy

pytestmark = [
    COMMITTED,
    pytest.mark.needs_session("the tests tell sessions apart by their backend pid"),
]

LONG = 600


@task(max_attempts=1)
def placeholder():
    """Give a worker a job whose body the test supplies."""
    bodies.get_nowait()()


bodies = SimpleQueue()


def pid(alias="default"):
    with connections[alias].cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return cursor.fetchone()[0]


def is_open(backend):
    return bool(execute(f"SELECT 1 FROM pg_stat_activity WHERE pid = {backend}"))


def kill(backend):
    execute(f"SELECT pg_terminate_backend({backend})")
    until(lambda: not is_open(backend))


class Job(Delivery):
    """A delivery that carries its function, and keeps the result."""

    def __init__(self, function):
        super().__init__(**vars(DeliveryFactory.stub()))
        self.function = function
        self.value = None
        self.error = None
        self.finished = threading.Event()

    def __call__(self):
        try:
            self.value = self.function()
        except Exception as error:
            self.error = error
        self.finished.set()

    def result(self):
        assert self.finished.wait(TIMEOUT_SECONDS)
        if self.error:
            raise self.error
        return self.value


@pytest.fixture
def threads():
    return ThreadPool(3, lambda job: job(), "kept")


@pytest.fixture
def run_sync(threads):
    def run(function):
        threads.put([job := Job(function)])
        until(lambda: job.finished.is_set() and not threads.busy)
        return job.result()

    return run


@pytest.fixture
def run_async():
    pool = CoroutinePool(lambda job: sync_to_async(job)(), "kept", on_error=lambda job, error: pytest.fail(repr(error)))

    def run(function):
        cleaned_at = pool._cleaned_at
        pool.put(job := Job(function), job)
        until(lambda: pool._cleaned_at != cleaned_at and not asyncio.all_tasks(pool._loop))
        SyncToAsync.single_thread_executor.submit(int).result(TIMEOUT_SECONDS)
        return job.result()

    yield run
    pool.stop()
    until(lambda: not pool._loop.is_running())
    pool._loop.close()


@pytest.fixture(params=["sync", "async"])
def run(request):
    """Return a function that runs a function as a job, and returns once the pool is idle again."""
    with kept_sessions.keeping(LONG):
        yield request.getfixturevalue(f"run_{request.param}")


@pytest.fixture
def clock(monkeypatch):
    """Stop the clock of `kept_sessions`, and let the test advance it."""
    clock = SimpleNamespace(now=time.monotonic())
    monkeypatch.setattr(kept_sessions, "time", SimpleNamespace(monotonic=lambda: clock.now))
    return clock


@pytest.fixture
def pings(monkeypatch):
    sent, ping = [], kept_sessions.ping
    monkeypatch.setattr(kept_sessions, "ping", lambda session, seconds: sent.append(session) or ping(session, LONG))
    return sent


def test_jobs_that_arrive_one_by_one_share_a_session_without_a_ping(run, clock, pings):
    assert len({run(pid) for _ in range(4)}) == 1
    assert pings == []


def test_a_session_is_pinged_once_after_a_pause_and_only_by_a_job_that_uses_it(run, clock, pings):
    first = run(pid)
    clock.now += LONG / 2
    run(int)
    assert pings == []
    assert [run(pid), run(pid)] == [first, first]
    assert len(pings) == 1


def test_health_checks_ping_for_every_job(configure, run, clock, pings):
    configure(CONN_HEALTH_CHECKS=True)
    assert len({run(pid) for _ in range(3)}) == 1
    assert len(pings) == 2


@pytest.mark.parametrize("max_age", [0, LONG])
def test_a_session_expires_although_jobs_that_do_not_use_it_keep_arriving(configure, run, clock, max_age):
    configure(CONN_MAX_AGE=max_age)
    first = run(pid)
    clock.now += LONG * 0.75
    run(int)
    kept_sessions.close_expired()
    assert is_open(first)
    clock.now += LONG * 0.75
    kept_sessions.close_expired()
    until(lambda: not is_open(first))


def test_a_timeout_of_zero_closes_the_session_when_the_thread_is_idle(run):
    with kept_sessions.keeping(0):
        assert run(lambda: pid() and connection.connection).closed


@pytest.mark.django_db(transaction=True, databases=["default", "other"])
def test_the_session_of_another_alias_is_kept_and_replaced_too(run_sync, clock, monkeypatch):
    monkeypatch.setitem(connections.settings, "other", {**connections.settings["default"]})
    with kept_sessions.keeping(LONG):
        first = run_sync(lambda: (pid(), pid("other")))
        assert run_sync(lambda: (pid(), pid("other"))) == first
        kill(first[1])
        assert run_sync(lambda: pid("other")) != first[1]
        assert run_sync(pid) == first[0]


def test_a_session_that_the_server_closed_is_replaced(run, clock):
    kill(first := run(pid))
    assert run(transaction.atomic(pid)) != first


def test_a_session_that_is_closed_before_the_first_query_of_a_running_job_is_replaced(run, clock):
    first = run(pid)

    def kill_and_query():
        other = connection.copy()
        with other.cursor() as cursor:
            cursor.execute("SELECT pg_terminate_backend(%s, 30000)", [first])
        other.close()
        return pid()

    assert run(kill_and_query) != first


def test_a_session_whose_server_has_vanished_is_replaced(configure, run, clock, monkeypatch):
    monkeypatch.setattr(kept_sessions, "PING_TIMEOUT_SECONDS", 0.01)
    proxy = Proxy(connection.settings_dict["HOST"], int(connection.settings_dict["PORT"] or 5432))
    try:
        configure(HOST="127.0.0.1", PORT=proxy.port)
        first = run(pid)
        proxy.links[0].drops_requests = True
        clock.now += LONG / 2
        assert run(pid) != first
    finally:
        proxy.close()


@pytest.mark.parametrize(
    "sql", ["SET search_path TO acme", "CREATE TEMP TABLE scratch (n int)", "SELECT pg_advisory_lock(4712)", "BEGIN"]
)
def test_a_session_that_a_job_changed_after_reusing_it_is_not_kept(run, sql):
    def change():
        connection.cursor().execute(sql)
        return connection.connection

    run(pid)
    assert run(change).closed


def test_a_job_that_closes_its_connections_gets_a_new_session(run):
    first = run(pid)
    assert run(lambda: connections.close_all() or pid()) != first


def test_a_session_that_was_opened_with_other_settings_is_not_reused(run):
    def elsewhere():
        usual = connection.settings_dict
        connection.settings_dict = {**usual, "OPTIONS": {**usual["OPTIONS"], "application_name": "acme"}}
        try:
            return pid()
        finally:
            connection.settings_dict = usual

    assert run(elsewhere) != run(pid)


@pytest.mark.parametrize("repointed", ["before the job", "by the job"])
def test_a_busy_thread_follows_changed_settings(threads, repointed):
    def repoint():
        connection.settings_dict["OPTIONS"]["application_name"] = "acme"

    def read():
        return execute("SHOW application_name")

    steps = [lambda: (pid(), repoint()), read] if repointed == "before the job" else [pid, lambda: repoint() or read()]
    with kept_sessions.keeping(LONG):
        threads.put(jobs := [Job(step) for step in steps], short_jobs=True)
        assert jobs[1].result() == [("acme",)]
        until(lambda: not threads.busy)


@pytest.mark.parametrize("max_age", [0, LONG])
def test_the_event_loop_of_a_sync_job_leaves_no_session_that_fails_a_later_job(configure, run_sync, max_age):
    def run_loop():
        backend = run_sync(lambda: asyncio.run(sync_to_async(pid)()))
        SyncToAsync.single_thread_executor.submit(int).result(TIMEOUT_SECONDS)
        return backend

    configure(CONN_MAX_AGE=max_age)
    with kept_sessions.keeping(LONG):
        kill(first := run_loop())
        second = run_loop()
        assert first != second == run_loop()
    until(lambda: not is_open(second))


def test_a_job_that_ends_leaves_the_cursor_of_another_jobs_event_loop_open(threads):
    is_open, has_ended = threading.Event(), threading.Event()

    async def read():
        cursor = await sync_to_async(lambda: connection.cursor())()
        is_open.set()
        has_ended.wait(TIMEOUT_SECONDS)
        return await sync_to_async(lambda: cursor.execute("SELECT 1").fetchone())()

    threads.put([reader := Job(lambda: asyncio.run(read()))])
    assert is_open.wait(TIMEOUT_SECONDS)
    threads.put([other := Job(lambda: asyncio.run(sync_to_async(pid)()))])
    until(lambda: other.finished.is_set() and threads.busy == 1)
    has_ended.set()
    assert reader.result() == (1,)
    until(lambda: not threads.busy)


def test_a_pooled_connection_goes_back_to_the_pool_at_once(configure, run):
    pytest.importorskip("psycopg_pool")
    configure(OPTIONS={**connection.settings_dict["OPTIONS"], "pool": {"min_size": 1, "max_size": 1}})
    run(pid)
    assert DatabaseWrapper._connection_pools["default"].get_stats()["pool_available"] == 1


def test_another_kind_of_database_is_closed_when_the_thread_is_idle(configure, run, tmp_path):
    configure(ENGINE="django.db.backends.sqlite3", NAME=str(tmp_path / "other.db"), OPTIONS={})
    session = run(lambda: connection.ensure_connection() or connection.connection)
    with pytest.raises(sqlite3.ProgrammingError, match="closed"):
        session.in_transaction  # noqa: B018 - This raises once the connection is closed.


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning", "ignore::ResourceWarning")
def test_a_forked_process_does_not_use_the_session_of_its_parent(run_sync):
    def fork():
        if not (child := os.fork()):
            try:
                os._exit(int(pid() == first))
            finally:
                os._exit(2)
        return os.waitpid(child, 0)[1]

    with kept_sessions.keeping(LONG):
        first = run_sync(pid)
        assert run_sync(fork) == 0
        assert run_sync(pid) == first


def test_the_thread_that_went_idle_last_runs_the_next_job(threads, run_sync):
    together = threading.Barrier(3)
    threads.put(jobs := [Job(lambda: together.wait(TIMEOUT_SECONDS)) for _ in range(3)])
    assert {job.result() for job in jobs} == {0, 1, 2}
    until(lambda: not threads.busy)
    assert len({run_sync(threading.get_ident) for _ in range(4)}) == 1


def test_a_thread_that_is_slow_to_wake_up_does_not_cause_more_threads_to_be_woken(threads, monkeypatch):
    may_start, adopt = threading.Event(), thread_pools.adopt_thread
    monkeypatch.setattr(thread_pools, "adopt_thread", lambda: may_start.wait(TIMEOUT_SECONDS) and adopt())
    threads.put([first := Job(int)])
    assert not threads.wake_if_stalled()
    assert (threads.busy, threads.jobs_without_thread) == (1, 0)
    threads.put([second := Job(int)])
    assert threads.busy == 2
    may_start.set()
    assert (first.result(), second.result()) == (0, 0)


def test_cache_connections_are_kept_and_then_closed(run, monkeypatch):
    closed = []
    monkeypatch.setattr(LocMemCache, "close", lambda cache: closed.append(cache))
    monkeypatch.setattr(coroutines, "CLEANUP_INTERVAL_SECONDS", 0.01)

    def cache():
        return (thread_state.context if thread_state.runs_jobs else copy_context()).run(caches.__getitem__, "default")

    with kept_sessions.keeping(0.01):
        first = run(cache)
        until(lambda: first in closed)
    second = run(cache)
    closed.clear()
    assert run(cache) is second
    assert second not in closed


def test_a_worker_closes_kept_sessions_when_they_expire_and_when_it_stops(settings, monkeypatch, clock):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "IDLE_CONNECTION_TIMEOUT": LONG}
    monkeypatch.setattr(exit_watch, "MAX_CHECK_INTERVAL_SECONDS", 0.01)

    def run():
        bodies.put(job := Job(lambda: pid() and connection.connection))
        placeholder.enqueue()
        until(lambda: job.finished.is_set() and not worker.process._groups[0].running)
        return job.result()

    with a_worker() as worker:
        first = run()
        assert run() is first
        clock.now += LONG + 1
        until(lambda: first.closed)
        second = run()
        assert not second.closed
    assert second.closed


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("autocommit", False),
        ("read_only", True),
        ("deferrable", True),
        ("isolation_level", psycopg.IsolationLevel.SERIALIZABLE),
        ("row_factory", psycopg.rows.dict_row),
        ("cursor_factory", psycopg.RawCursor),
    ],
)
def test_an_attribute_set_on_the_psycopg_connection_does_not_reach_the_next_job(run, name, value):
    def read():
        connection.ensure_connection()
        return getattr(connection.connection, name)

    before = run(read)
    run(lambda: (read(), setattr(connection.connection, name, value)))
    assert run(read) == before != value
