"""A connection that never answers is replaced; a statement that only takes long is left alone."""

from __future__ import annotations

import itertools
import threading
import time
import uuid
from types import SimpleNamespace

import pytest
from django.db import OperationalError, connection, connections, transaction

from django_pgbus import task
from django_pgbus.runtime.plugins import loops as base
from django_pgbus.storage.postgres import is_connection_loss, stall_detection
from django_pgbus.storage.postgres.own_connection import close, own_connection
from django_pgbus.worker.loops import listener
from django_pgbus.worker.supervisor.exit_codes import ExitReason
from django_pgbus.worker.supervisor.recovery import DatabaseRepairs, Repair, RepairLoop
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.sessions import execute, sessions
from tests.support.waiting import until
from tests.worker.proxy import Proxy

pytestmark = [COMMITTED, pytest.mark.needs_session("it tells connections apart by their sessions")]

ran = []


@task
def counted(name):
    ran.append(name)


@pytest.fixture
def proxy(monkeypatch):
    """Send the connections that are opened from now on through a proxy, with a short patience."""
    connection.ensure_connection()
    proxy = Proxy(connection.connection.info.host, connection.connection.info.port)
    real_params, real_init = type(connections["default"]).get_connection_params, stall_detection.StallDetector.__init__

    def params(self):
        found = real_params(self)
        if threading.current_thread().name == "pgbus-listener" or found.get("application_name", "").startswith(
            "pgbus "
        ):
            found |= {"host": "127.0.0.1", "port": proxy.port, "sslmode": "disable", "gssencmode": "disable"}
        return found

    def init(self, session, open_probe, stall_seconds=None):
        real_init(self, session, open_probe, 0.3 if open_probe else 30.0)

    monkeypatch.setattr(type(connections["default"]), "get_connection_params", params)
    monkeypatch.setattr(stall_detection.StallDetector, "__init__", init)
    yield proxy
    proxy.close()


@pytest.fixture
def own(proxy):
    before = connections["default"]
    own = own_connection("test")
    own.connect()
    yield own
    close(own)
    connections["default"] = before


def test_an_unanswered_commit_is_a_lost_connection_and_its_session_keeps_no_lock(proxy, own):
    def lock_and_commit():
        with transaction.atomic():
            execute("SELECT pg_advisory_xact_lock(2301)")
            proxy.links[0].drops_requests = True

    with pytest.raises(OperationalError) as raised:
        lock_and_commit()

    assert is_connection_loss(raised.value)
    until(lambda: execute("SELECT pg_try_advisory_xact_lock(2301)") == [(True,)])


def test_a_statement_that_waits_for_a_lock_is_left_alone(proxy, own):
    with sessions() as holder:
        holder.sql("SELECT pg_advisory_lock(2302)")

        def release_after_many_rounds():
            until(lambda: len(proxy.links) > stall_detection.MAX_FAILED_CHECKS + 1)
            holder.sql("SELECT pg_advisory_unlock(2302)")

        releaser = threading.Thread(target=release_after_many_rounds)
        releaser.start()
        assert execute("SELECT 1 FROM pg_advisory_xact_lock(2302)") == [(1,)]
        releaser.join()


def test_a_statement_is_given_up_when_the_server_cannot_be_asked_about_it(proxy, own):
    proxy.drops_new = proxy.links[0].drops_requests = True
    with pytest.raises(OperationalError):
        execute("SELECT 1")
    assert own.connection.closed


def test_time_in_which_the_process_was_paused_does_not_count(proxy, own, monkeypatch):
    pauses = itertools.count(step=3600)
    monkeypatch.setattr(stall_detection, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + next(pauses)))
    own.pgbus_stall_detector._stall_seconds = 60.0
    execute("SELECT pg_sleep(0.5)")
    assert len(proxy.links) == 1


def test_every_loop_replaces_an_unresponsive_connection_and_no_job_runs_twice(proxy, monkeypatch):
    monkeypatch.setattr(listener, "SELF_TEST_INTERVAL_SECONDS", 0.2)
    ran.clear()
    with a_worker(beat=0.5) as worker:
        parts = ("consumer", "completer", "heart", "dispatcher", "listen")
        until(lambda: all(map(proxy.named, parts)) and worker.process._listener.is_receiving)
        loops = ("_consumer", "_heartbeat", "_dispatcher", "_completer")
        until(lambda: all(getattr(worker.process, name)._connection for name in loops))
        before = {name: getattr(worker.process, name)._connection for name in loops}
        heard_on = worker.process._listener._session._session
        for part in parts:
            for link in proxy.named(part):
                # The completer's statement takes effect, and only its answer is lost.
                link.drops_answers, link.drops_requests = True, part != "completer"
        worker.process._dispatcher._due_at = dict.fromkeys(worker.process._dispatcher._due_at, 0.0)
        worker.process._dispatcher.wake()
        job = counted.enqueue("once")

        until(lambda: all(getattr(worker.process, name)._connection not in (None, old) for name, old in before.items()))
        until(lambda: worker.process._listener._session._session not in (None, heard_on))
        until(lambda: worker.process._completer.done)

    job.refresh()
    assert (job.status, job.attempts, ran) == ("SUCCESSFUL", 1, ["once"])


def test_the_supervisor_repairs_on_a_new_connection(proxy):
    class SilentAtFirst(DatabaseRepairs):
        def release_ranges(self, worker, *, stopped):
            proxy.links[0].drops_requests = True
            super().release_ranges(worker, stopped=stopped)

    repairs = RepairLoop(SilentAtFirst(), lambda: None)
    repairs.submit(repair := Repair(exit_reason=ExitReason.DIED, worker=uuid.uuid4(), held=[]))
    repairs.start()
    try:
        until(lambda: repairs.idle)
    finally:
        repairs.finish(30)
    assert repair.tries_begun == 2


def test_a_loop_that_is_blocked_or_keeps_failing_reports_it(proxy, monkeypatch):
    monkeypatch.setattr(base, "BLOCKED_AFTER_SECONDS", 0.2)
    with a_worker(beat=0.5) as worker, sessions() as holder:
        consumer = worker.process._consumer
        until(lambda: consumer.idle)
        holder.open()
        holder.sql("LOCK pgbus_levels")
        until(consumer.trouble)
        holder.commit()
        until(lambda: consumer.trouble() is None)

        with monkeypatch.context() as broken:
            broken.setattr(consumer, "work", lambda: 1 / 0)
            until(consumer.trouble)
        until(lambda: consumer.trouble() is None)
