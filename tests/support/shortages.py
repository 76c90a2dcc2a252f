"""Configure a worker's connections, and limit how many it can open."""

from __future__ import annotations

import contextlib
import os
from unittest import mock

import pytest
from asgiref.sync import SyncToAsync
from django.db import connection, connections
from django.db.backends.postgresql.base import DatabaseWrapper

from django_pgbus.runtime.execution import backoff, shortages
from django_pgbus.streams.consuming import backing_off
from django_pgbus.worker import stats
from tests.support.privileges import skip_unless_superuser
from tests.support.running import a_worker
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

DEFAULTS = {"CONN_MAX_AGE": 0, "CONN_HEALTH_CHECKS": False}


@contextlib.contextmanager
def own_connection_without_pool():
    """Django keeps one pool per alias, so job threads would get the suite's pool instead of the one that they configure."""
    options = connection.settings_dict["OPTIONS"]
    if not options.get("pool"):
        yield
        return
    connection.close()
    connection.close_pool()
    with mock.patch.dict(options, pool=False):
        yield
        connection.close()


@pytest.fixture(autouse=True)
def configure(monkeypatch):
    """Return a function that changes the database settings of the job threads."""

    def change(**settings):
        monkeypatch.setitem(connections.settings, "default", {**connections.settings["default"], **settings})

    def forget_connection():
        connections["default"].close()
        del connections["default"]

    SyncToAsync.single_thread_executor.submit(forget_connection).result(TIMEOUT_SECONDS)
    change(**DEFAULTS, OPTIONS={**connection.settings_dict["OPTIONS"], "pool": False})
    with own_connection_without_pool():
        yield change
        SyncToAsync.single_thread_executor.submit(forget_connection).result(TIMEOUT_SECONDS)
        if pool := DatabaseWrapper._connection_pools.pop("default", None):
            pool.close()


ROLE = f"pgbus_limited_{os.getpid()}"
OWN_CONNECTIONS = 5
calls = []


def work(statement="SELECT 1"):
    calls.append(statement)
    execute(statement)


@pytest.fixture
def _short_waits(monkeypatch):
    calls.clear()
    backing_off._first_shortage_at.cache_clear()
    monkeypatch.setattr(shortages, "RETRY_SECONDS", 0.02)
    monkeypatch.setattr(shortages, "delay_after", lambda retry_number: 0.1)
    monkeypatch.setattr(backoff, "TRY_LATER_SECONDS", (0.1,))
    monkeypatch.setattr(shortages.Demand, "anyone_waits_until", 0.0)
    monkeypatch.setattr(shortages.Demand, "background_thread_waits_until", 0.0)


@pytest.fixture
def role(transactional_db, configure):
    """Make the worker's threads log in as a role that can be limited."""
    skip_unless_superuser(to="create a role")
    execute(f"CREATE ROLE {ROLE} LOGIN PASSWORD 'secret' IN ROLE pg_read_all_data, pg_write_all_data")
    configure(USER=ROLE, PASSWORD="secret")
    yield
    execute(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{ROLE}'")
    execute(f"DROP ROLE {ROLE}")


def sessions(name="pgbus %"):
    found = execute("SELECT pid FROM pg_stat_activity WHERE usename = %s AND application_name LIKE %s", [ROLE, name])
    return [pid for (pid,) in found]


def limit(number):
    execute(f"ALTER ROLE {ROLE} CONNECTION LIMIT {number}")


@contextlib.contextmanager
def limited_worker(*args, spare=0, own=OWN_CONNECTIONS, **options):
    """Run a worker that has its own connections, and can open `spare` more."""
    with a_worker(*args, **options) as worker:
        until(lambda: len(sessions()) >= own)
        limit(len(sessions()) + spare)
        yield worker


def shortage():
    return next((worker.shortage for worker in stats.workers()), None)
