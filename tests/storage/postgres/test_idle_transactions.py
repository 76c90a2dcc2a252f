"""The limit for idle transactions applies only to those of pgbus in a worker, and a ping changes nothing."""

from __future__ import annotations

import os
import threading
import time

import psycopg
import pytest
from django.db import connection, connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.observability.snapshot import open_snapshot
from django_pgbus.runtime.plugins.loops import ConnectedLoop
from django_pgbus.storage.postgres import idle_transactions
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.own_connection import close, connect, own_connection
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute

pytestmark = COMMITTED


def limit():
    return execute("SELECT current_setting('idle_in_transaction_session_timeout')")[0][0]


@pytest.fixture
def in_worker(monkeypatch, settings):
    settings.PGBUS = {"VISIBILITY_TIMEOUT": 47}
    monkeypatch.setattr(idle_transactions.Process, "worker_pid", os.getpid())


@pytest.fixture
def dedicated():
    before = connections["default"]
    own = own_connection("test")
    connect(own)
    yield own
    close(own)
    connections["default"] = before


def test_the_limit_lasts_from_the_first_statement_to_the_commit(in_worker):
    own_limit = limit()
    with transaction.atomic():
        with idle_timeout():
            assert execute("SELECT %s::text -- a comment", ["100%"]) == [("100%",)]
        assert limit() == "47s"
    assert limit() == own_limit


def test_the_limit_costs_no_round_trip(in_worker, django_assert_num_queries):
    binds_on_server = bool(connection.settings_dict["OPTIONS"].get("server_side_binding"))
    with transaction.atomic(), django_assert_num_queries(2 + binds_on_server), idle_timeout():
        execute("SELECT 1")
        assert limit() == "47s"


def test_the_limit_outlasts_a_savepoint_that_is_rolled_back(in_worker):
    with transaction.atomic(), idle_timeout():
        with transaction.atomic():
            transaction.set_rollback(True)
        assert limit() == "47s"


def test_the_snapshot_of_a_probe_in_a_worker_has_the_limit(in_worker):
    with open_snapshot() as snapshot, snapshot.section():
        assert limit() == "47s"
        assert execute("SHOW transaction_isolation") == [("repeatable read",)]


def test_a_transaction_of_the_project_gets_no_limit(in_worker):
    own_limit = limit()
    with transaction.atomic():
        with transaction.atomic(), idle_timeout():
            execute("SELECT 1")
        assert limit() == own_limit


@pytest.mark.parametrize("worker_pid", [0, os.getppid()], ids=["no worker", "forked by a job"])
def test_a_process_that_sends_no_pings_sets_no_limit(worker_pid, monkeypatch):
    monkeypatch.setattr(idle_transactions.Process, "worker_pid", worker_pid)
    own_limit = limit()
    with transaction.atomic(), idle_timeout():
        execute("SELECT 1")
        assert limit() == own_limit


def test_a_dedicated_connection_has_the_limit_in_every_transaction(in_worker, dedicated):
    assert limit() == "47s"


def test_a_lease_beyond_the_range_of_the_setting_is_accepted(in_worker, settings):
    settings.PGBUS = {"VISIBILITY_TIMEOUT": 30 * 86400}
    with transaction.atomic(), idle_timeout():
        execute("SELECT 1")
        assert limit() == "2147483647ms"


def test_a_ping_that_follows_the_commit_begins_no_transaction(dedicated):
    dedicated.set_autocommit(False)  # as between the COMMIT and the end of an atomic() block
    cursor = psycopg.Cursor(dedicated.connection)
    ping = threading.Thread(target=cursor.execute, args=[idle_transactions.PING], name=idle_transactions.PING_THREAD)
    ping.start()
    ping.join()
    assert dedicated.connection.info.transaction_status == TransactionStatus.IDLE


def test_code_that_hangs_in_a_transaction_is_reported_and_then_gets_no_more_pings(monkeypatch):
    pings, before, loop = [], connections["default"], ConnectedLoop()
    monkeypatch.setattr(idle_transactions.IdlePinger, "_ping", lambda self: pings.append(self))
    monkeypatch.setattr(threading.Thread, "start", threading.Thread.run)
    loop.connect()
    try:
        watch, now = connections["default"].pgbus_pinger, time.monotonic()
        with transaction.atomic():
            limit()
            watch.check(now + 60)
            assert (len(pings), loop.trouble() is not None) == (1, True)
            watch.check(now + idle_transactions.MAX_PAUSE_SECONDS + 1)
            assert len(pings) == 1
            watch.last_progress_at = now + 100  # as note_progress() does
            watch.check(now + idle_transactions.MAX_PAUSE_SECONDS + 1)
            assert len(pings) == 2
        watch.check(now + 1000)
        assert loop.trouble() is None
    finally:
        loop.disconnect()
        connections["default"] = before
