"""A sweep that does not end is a problem in the status."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from django.db import connection

from django_pgbus import signals
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.storage.queues.sweeps import Sweep
from django_pgbus.worker.loops import dispatcher
from tests.compatibility.database import connect
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.waiting import until

pytestmark = COMMITTED


@contextmanager
def hanging_code():
    released = threading.Event()

    def hang(**kwargs):
        released.wait()

    signals.sweep_done.connect(hang)
    try:
        yield released.set
    finally:
        released.set()
        signals.sweep_done.disconnect(hang)


@contextmanager
def locked_table():
    """Block the query for the features in use, which precedes the sweeps."""
    with connect(connection.settings_dict) as other:
        other.execute("BEGIN; LOCK pgbus_batches")
        yield other.rollback


def is_reported():
    return "stalled_maintenance" in {problem.code for problem in health_report().problems}


@pytest.mark.parametrize("cause", [hanging_code, locked_table])
def test_the_status_shows_stalled_maintenance_until_it_goes_on(cause):
    with cause() as release, a_worker(beat=0.1, lease=1.0):
        try:
            until(is_reported)
        finally:
            release()
        until(lambda: not is_reported())


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=1000.0)
    monkeypatch.setattr(dispatcher, "time", SimpleNamespace(monotonic=lambda: clock.now))
    return clock


@pytest.mark.parametrize(("lease", "allowed"), [(5, 20), (30, 120), (3600, 120)])
def test_only_the_time_of_one_sweep_counts_and_not_that_of_a_round_or_a_pause(clock, lease, allowed):
    stalled = []

    def taking(seconds):
        def sweep():
            clock.now += seconds
            stalled.append(one.is_stalled(lease))
            return 0

        return sweep

    connection.ensure_connection()
    sweeps = [Sweep(str(nth), 5, taking(seconds)) for nth, seconds in enumerate([allowed, allowed, allowed + 1, 1])]
    one = dispatcher.Dispatcher(lambda: True, sweeps)
    one._connection, one._session = connection, connection.connection
    one.step()
    clock.now += 2 * allowed
    assert (stalled, one.is_stalled(lease)) == ([False, False, True, False], False)
