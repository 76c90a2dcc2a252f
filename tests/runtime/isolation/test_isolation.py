"""What one job leaves in its thread, its helper threads or its database session does not reach the next job."""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import psycopg
import pytest
from asgiref.sync import SyncToAsync, sync_to_async
from django.core.cache import caches
from django.db import connection, connections
from django.db.backends.postgresql.base import DatabaseWrapper
from django.db.backends.signals import connection_created

from django_pgbus import enqueue_many, task
from django_pgbus.runtime.isolation import cleanup, kept_sessions
from django_pgbus.streams import logs
from django_pgbus.utils import internals
from tests.support.privileges import skip_unless_superuser
from tests.support.queueing import COMMITTED
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [COMMITTED, pytest.mark.needs_session("a transaction pooler keeps no session state")]

CHANGES = [
    "SET search_path TO acme, public",
    "SELECT set_config('app.tenant', 'acme', false)",
    "SET ROLE pg_monitor",
    "CREATE TEMP TABLE scratch (n int)",
    "SELECT pg_advisory_lock(4711)",
    "LISTEN news",
    "PREPARE mine AS SELECT 1",
    "DECLARE mine CURSOR WITH HOLD FOR SELECT 1",
]
SESSION = """
    SELECT current_setting('search_path'), coalesce(current_setting('app.tenant', true), ''), current_user,
           to_regclass('scratch') IS NULL, (SELECT count(*) FROM pg_listening_channels()),
           (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 4711 AND pid = pg_backend_pid()),
           (SELECT count(*) FROM pg_prepared_statements WHERE from_sql), (SELECT count(*) FROM pg_cursors WHERE is_holdable)
"""
seen, kept = [], []
shared = SimpleNamespace(executor=None)
first_is_waiting, second_has_run = threading.Event(), threading.Event()


@pytest.fixture(autouse=True)
def _fresh():
    def forget_connection():
        connections["default"].close()
        del connections["default"]

    SyncToAsync.single_thread_executor.submit(forget_connection).result(TIMEOUT_SECONDS)
    for each in (seen, kept, first_is_waiting, second_has_run):
        each.clear()
    with ThreadPoolExecutor(1) as shared.executor:
        yield
        shared.executor.submit(connections.close_all).result(TIMEOUT_SECONDS)
    SyncToAsync.single_thread_executor.submit(forget_connection).result(TIMEOUT_SECONDS)


@pytest.fixture
def configure(monkeypatch):
    """Return a function that changes the database settings for the threads that start after it."""

    def change(**settings):
        changed = {**connections.settings["default"], **settings}
        monkeypatch.setitem(connections.settings, "default", changed)

    def note(connection, **kwargs):
        if threading.current_thread().name.startswith("pgbus-test") and connection.settings_dict["CONN_MAX_AGE"]:
            persistent.append(connection.connection)

    persistent = []  # The threads of a worker outlive it in this process.
    connection_created.connect(note)
    yield change
    connection_created.disconnect(note)
    for session in persistent:
        session.close()
    if pool := DatabaseWrapper._connection_pools.pop("default", None):
        pool.close()


@pytest.fixture(params=["CONN_MAX_AGE=0", "CONN_MAX_AGE=600", "pool"])
def _each_lifetime(request, configure):
    if request.param == "pool":
        pytest.importorskip("psycopg_pool")
    pool = request.param == "pool" and {"min_size": 1, "max_size": 1, "timeout": TIMEOUT_SECONDS}
    options = {**connection.settings_dict["OPTIONS"], "pool": pool}
    configure(CONN_MAX_AGE=600 if request.param.endswith("600") else 0, OPTIONS=options)


def look():
    seen.append(execute(SESSION))


def finds_no_loop():
    with pytest.raises(RuntimeError):
        asyncio.get_event_loop()


def run_in_order(function, *calls):
    enqueue_many(function, [(call, {}) for call in calls])
    assert run_burst(threads=1) == 0


STEPS = {
    "look": look,
    "change": lambda: execute(CHANGES[0]),
    "change through psycopg": lambda: (connection.ensure_connection(), connection.connection.execute(CHANGES[0])),
    "leave a cursor": lambda: kept.append(connection.chunked_cursor()) or kept[-1].execute("SELECT 1"),
    "close": lambda: connection.close(),
    "backend": lambda: seen.append(execute("SELECT pg_backend_pid(), current_setting('lock_timeout')")[0]),
    "backend in a loop": lambda: asyncio.run(sync_to_async(do)("backend")),
    "repoint": lambda: connection.settings_dict["OPTIONS"].update(options="-c lock_timeout=7s"),
    "run a loop": lambda: asyncio._set_running_loop(kept[0]),
    "set a closed loop": lambda: asyncio.set_event_loop(kept[0]),
    "get the loop": finds_no_loop,
    "cache": lambda: seen.append(caches["default"]),
    "select a tenant": lambda: connection.set_tenant("acme"),
    "schema": lambda: seen.append(execute("SELECT current_setting('search_path'), pg_backend_pid()")[0]),
}


def do(*steps):
    for step in steps:
        STEPS[step]() if step in STEPS else execute(step)


@task(max_attempts=1)
def does(*steps):
    do(*steps)


@task(max_attempts=1)
def delegates(*steps):
    for step in steps:
        shared.executor.submit(do, step).result(TIMEOUT_SECONDS)


@task(max_attempts=1)
async def runs_first(before, after):
    await sync_to_async(do)(before)
    first_is_waiting.set()
    await asyncio.to_thread(second_has_run.wait, TIMEOUT_SECONDS)
    await sync_to_async(do)(after)


@task(max_attempts=1)
async def runs_second(step):
    await asyncio.to_thread(first_is_waiting.wait, TIMEOUT_SECONDS)
    await sync_to_async(do)(step)
    second_has_run.set()


def run_overlapping(change, read):
    """Run an async job that changes and later reads, and another that reads in between."""
    runs_first.enqueue(change, read)
    runs_second.enqueue(read)
    assert run_burst(threads=2) == 0


@pytest.mark.usefixtures("_each_lifetime")
def test_session_state_does_not_reach_the_next_job():
    skip_unless_superuser(to="switch roles")
    changes = [*([sql] for sql in CHANGES), ["change through psycopg"], ["leave a cursor"], ["change", "close"]]
    run_in_order(does, *(call for change in changes for call in (change, ["look"])))
    assert seen == [execute(SESSION)] * len(changes)


@pytest.mark.usefixtures("_each_lifetime")
def test_an_async_job_keeps_its_session_state_and_others_do_not_see_it():
    run_overlapping("change", "look")
    other, own = seen
    assert other == execute(SESSION)
    assert own[0][0] == "acme, public"


def test_an_executor_thread_keeps_session_state_only_for_the_same_job():
    run_in_order(delegates, ["change", "look"], ["look"])
    assert seen[0][0][0] == "acme, public"
    assert seen[1] == execute(SESSION)


@pytest.mark.parametrize("function", [does, delegates], ids=["own thread", "executor"])
def test_jobs_that_change_nothing_share_a_session_with_the_projects_settings(configure, function):
    def prepare(connection, **kwargs):
        if threading.current_thread().name.startswith(("pgbus-test", "ThreadPool")):
            execute("SET lock_timeout = '7s'")

    configure(CONN_MAX_AGE=600)
    run_burst()  # so that the receiver below is called after the worker's
    connection_created.connect(prepare)
    try:
        run_in_order(function, ["backend"], ["backend", "change"], ["backend", "change"])
    finally:
        connection_created.disconnect(prepare)
    assert seen[0] == seen[1] != seen[2]
    assert {timeout for _, timeout in seen} == {"7s"}


@pytest.fixture
def _no_sharing(settings, configure):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "IDLE_CONNECTION_TIMEOUT": 0}
    configure(CONN_MAX_AGE=0, OPTIONS={**connection.settings_dict["OPTIONS"], "pool": False})


@pytest.mark.usefixtures("_no_sharing")
@pytest.mark.parametrize(
    ("function", "step"),
    [(does, "backend"), (delegates, "backend"), (does, "backend in a loop")],
    ids=["own thread", "executor", "own event loop"],
)
def test_with_an_idle_timeout_of_zero_each_job_has_one_session_of_its_own(function, step):
    run_in_order(function, *[[step, step]] * 3)
    assert seen[0::2] == seen[1::2]
    assert len(set(seen)) == 3
    until(lambda: not execute("SELECT 1 FROM pg_stat_activity WHERE pid = ANY (%s)", [[pid for pid, _ in seen]]))


@pytest.mark.usefixtures("_no_sharing")
def test_with_an_idle_timeout_of_zero_overlapping_async_jobs_have_their_own_sessions():
    run_overlapping("backend", "backend")
    assert seen[0] == seen[2] != seen[1]
    until(lambda: not execute("SELECT 1 FROM pg_stat_activity WHERE pid = ANY (%s)", [[pid for pid, _ in seen]]))


@pytest.mark.usefixtures("_no_sharing")
def test_an_idle_timeout_of_zero_leaves_persistent_connections_alone(configure):
    configure(CONN_MAX_AGE=600)
    run_in_order(does, ["backend"], ["backend"])
    assert seen[0] == seen[1]


def notes_backend(entry):
    do("backend")


@pytest.mark.usefixtures("_no_sharing")
def test_with_an_idle_timeout_of_zero_each_entry_of_a_stream_has_its_own_session():
    with empty_registries():
        logs.forget()
        a_stream(entries=2)
        a_group(notes_backend)
        assert run_burst(streams=("*",), poll=0.05) == 0
        logs.forget()
    assert len(set(seen)) == 2


def test_an_executor_thread_follows_changed_settings(configure):
    configure(CONN_MAX_AGE=0, OPTIONS={**connection.settings_dict["OPTIONS"], "pool": False})
    run_in_order(delegates, ["backend", "repoint"], ["backend"])
    assert [timeout for _, timeout in seen] == ["0", "7s"]


@task(max_attempts=1)
def queries_in_a_thread():
    thread = threading.Thread(target=lambda: (execute("SELECT 1"), kept.append(connections["default"])))
    thread.start()
    thread.join()


@pytest.mark.usefixtures("_each_lifetime")
def test_the_connection_of_a_helper_thread_is_closed_after_the_job():
    run_in_order(queries_in_a_thread, [], [])
    until(lambda: [each.connection for each in kept] == [None, None])


@task(max_attempts=1)
async def queries_in_the_loop():
    execute("SELECT 1")
    kept.append(connections["default"])


def test_a_connection_that_was_opened_in_the_event_loop_is_closed_after_the_job(monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")
    run_in_order(queries_in_the_loop, [])
    until(lambda: kept[0].connection is None)


def test_an_event_loop_that_a_job_leaves_does_not_fail_the_next():
    kept.append(asyncio.new_event_loop())
    kept[0].close()
    run_in_order(does, ["run a loop"], ["look"], ["set a closed loop"], ["get the loop"])
    assert len(seen) == 1


@task(max_attempts=1)
async def uses_the_cache():
    do("cache")


def test_jobs_reuse_their_cache_backend():
    run_in_order(does, ["cache"], ["cache"])
    with a_worker():
        for number in (3, 4):
            uses_the_cache.enqueue()
            until(lambda: execute("SELECT count(*) FROM pgbus_archive") == [(number,)])  # noqa: B023
    assert len({id(backend) for backend in seen[:2]}) == len({id(backend) for backend in seen[2:]}) == 1


class TenantWrapper(DatabaseWrapper):
    """Keeps the tenant on the connection object and sets the search path for each cursor, as django-tenants does."""

    tenant, include_public_schema = "public", True

    def set_tenant(self, tenant, include_public=True):
        self.tenant, self.include_public_schema = tenant, include_public

    def set_schema_to_public(self):
        self.set_tenant("public")

    def _cursor(self, name=None):
        cursor = super()._cursor(name)
        cursor.execute(f"SET search_path = {self.tenant}")
        return cursor


@pytest.fixture
def _tenants(monkeypatch, configure):
    configure(CONN_MAX_AGE=600, OPTIONS={**connection.settings_dict["OPTIONS"], "pool": False})
    monkeypatch.setattr("django.db.backends.postgresql.base.DatabaseWrapper", TenantWrapper)


@pytest.mark.usefixtures("_tenants")
def test_a_tenant_is_reset_without_a_new_session():
    run_in_order(does, ["select a tenant", "schema"], ["schema"])
    run_overlapping("select a tenant", "schema")
    assert [schema for schema, _ in seen] == ["acme", "public", "public", "acme"]
    assert (seen[0][1], seen[2][1]) == (seen[1][1], seen[3][1])


def handles(entry):
    do("look", "change")


async def handles_async(entry):
    await sync_to_async(handles)(entry)


@pytest.mark.parametrize("handler", [handles, handles_async])
def test_session_state_does_not_reach_the_next_entry_of_a_stream(handler):
    with empty_registries():
        logs.forget()
        a_stream(entries=2)
        a_group(handler)
        assert run_burst(streams=("*",), poll=0.05) == 0
        logs.forget()
    assert seen == [execute(SESSION)] * 2


# --- private names that a library may drop -------------------------------------------------------------


def rename(monkeypatch, owner, name, *, used_by):
    """Make an attribute exist only for the library that owns it. Other code reads and writes a different one."""

    def key():
        return f"renamed{name}" if sys._getframe(2).f_globals["__name__"].startswith(used_by) else f"stray{name}"

    def read(instance):
        try:
            return vars(instance)[key()]
        except KeyError:
            raise AttributeError(name) from None

    def write(instance, value):
        vars(instance)[key()] = value

    monkeypatch.setattr(owner, name, property(read, write), raising=False)


@pytest.mark.parametrize("name", ["_expire_at", "_pool"])
def test_a_pool_gets_back_only_clean_sessions_without_psycopgs_private_name(monkeypatch, configure, name):
    pytest.importorskip("psycopg_pool")
    rename(monkeypatch, psycopg.Connection, name, used_by=("psycopg", "django."))
    pool = {"min_size": 1, "max_size": 1, "timeout": TIMEOUT_SECONDS}
    configure(CONN_MAX_AGE=0, OPTIONS={**connection.settings_dict["OPTIONS"], "pool": pool})
    run_in_order(does, ["change", "close"], ["look"], ["change"], ["look"])
    # Another thread needs the pool's only session.
    with kept_sessions.keeping(600):
        run_in_order(does, ["look"])
        shared.executor.submit(do, "look", "close").result(2 * TIMEOUT_SECONDS)
    assert seen == [execute(SESSION)] * 4


def test_a_shared_connection_is_checked_without_djangos_private_flag(monkeypatch, configure):
    def lose_the_session():
        rename(monkeypatch, DatabaseWrapper, "health_check_done", used_by="django.")
        [(backend,)] = execute("SELECT pg_backend_pid()")
        with psycopg.connect(**connection.get_connection_params()) as other:
            other.execute("SELECT pg_terminate_backend(%s, 30000)", [backend])
        cleanup.reset_thread(idle=True, in_use=True)
        return execute("SELECT 1")

    configure(CONN_MAX_AGE=600, CONN_HEALTH_CHECKS=True, OPTIONS={**connection.settings_dict["OPTIONS"], "pool": False})
    assert shared.executor.submit(lose_the_session).result(TIMEOUT_SECONDS) == [(1,)]


def test_a_receivers_settings_are_no_change_if_django_renames_the_function_behind_connect(monkeypatch, configure):
    function = inspect.unwrap(DatabaseWrapper.connect)
    monkeypatch.setattr(function, "__code__", function.__code__.replace(co_name="renamed"))
    test_jobs_that_change_nothing_share_a_session_with_the_projects_settings(configure, does)


def test_jobs_are_cleaned_up_without_asyncios_policies(monkeypatch):
    monkeypatch.setattr(cleanup, "asyncio", SimpleNamespace(**{**vars(asyncio), "events": SimpleNamespace()}))
    kept.append(asyncio.new_event_loop())
    kept[0].close()
    run_in_order(does, ["change"], ["look"], ["set a closed loop"], ["get the loop"])
    assert seen == [execute(SESSION)]


def test_a_connection_of_an_initializer_is_replaced_only_with_a_warning(monkeypatch, configure):
    # The initializer must open a new session. A pool could hand it one that an earlier test's job has used.
    configure(OPTIONS={**connection.settings_dict["OPTIONS"], "pool": False})
    is_known = hasattr(ThreadPoolExecutor(), "_initializer")
    warnings = []
    internals._exists_or_warn.cache_clear()
    monkeypatch.setattr(internals.logger, "warning", lambda message, *args, **kwargs: warnings.append(message))
    with ThreadPoolExecutor(1, initializer=do, initargs=["SET lock_timeout = '7s'"]) as executor:
        monkeypatch.setattr(shared, "executor", executor)
        executor.submit(int).result(TIMEOUT_SECONDS)
        run_in_order(delegates, ["change"], ["backend"])
        executor.submit(connections.close_all).result(TIMEOUT_SECONDS)
        monkeypatch.undo()
    assert (seen[0][1] == "7s") is is_known
    assert any("_initializer" in message for message in warnings) is not is_known
