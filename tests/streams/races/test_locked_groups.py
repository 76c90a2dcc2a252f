"""A transaction that has locked one group's rows holds up no other group, and costs that group no work."""

from __future__ import annotations

import psycopg
import pytest
from django.db import connection, connections
from django.db.backends.signals import connection_created

from django_pgbus import consume, signals
from django_pgbus.storage.postgres import pooler
from django_pgbus.streams import groups
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.consuming import loop
from tests.streams.producing import append, cursor, followed
from tests.streams.races.keyed import broken, seen, takes
from tests.support.bouncer import in_front_of, is_installed
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream
from tests.support.sessions import POOLED, execute, sessions
from tests.support.signals import record_signal
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_these"), COMMITTED, pytest.mark.races]


def rebuild_beside_another_group(worker, stream, rebuilder):
    errors, _receiver = record_signal(signals.loop_failed)
    worker.until_handled(1)
    rebuilder.open()
    rebuilder.do(groups.rewind, "ledger", "totals", 0)
    append(stream, 2)
    until(lambda: worker.steps() or seen == [1, 2, 3])
    assert cursor()[0] == 1
    rebuilder.commit()
    worker.until_handled(3)
    assert errors == []


@pytest.mark.parametrize("options", [{}, {"key": lambda entry: "a"}, {"route_to": "mail"}], ids=["", "keyed", "routed"])
def test_an_open_rewind_stops_no_other_group(options):
    stream = a_stream(entries=1)
    with followed(a_group(**options), a_group(takes, group="other")) as worker, sessions() as rebuilder:
        rebuild_beside_another_group(worker, stream, rebuilder)


@pytest.mark.skipif(POOLED or not is_installed(), reason="the test starts a PgBouncer of its own")
def test_behind_a_pooler_the_timeout_applies_and_reaches_no_other_client():
    stream = a_stream(entries=1)
    name, info = connection.settings_dict["NAME"], connection.connection.info

    def use_pooler():
        own = connections["default"]
        own.settings_dict = {**own.settings_dict, **bouncer.database(name), "OPTIONS": {}}

    with (
        in_front_of({"HOST": info.host, "PORT": str(info.port)}, pool=1) as bouncer,
        psycopg.connect(bouncer.url(name), autocommit=True, prepare_threshold=None) as client,
        followed(a_group(), a_group(takes, group="other")) as worker,
        sessions() as rebuilder,
    ):
        worker.session.do(use_pooler)
        rebuild_beside_another_group(worker, stream, rebuilder)
        query = "SELECT pg_backend_pid(), current_setting('lock_timeout')"
        ((backend, timeout),) = worker.session.do(execute, query)
        assert (timeout, client.execute(query).fetchone()) == ("100ms", (backend, "0"))


def test_a_locked_lease_keeps_no_other_from_being_renewed():
    a_stream(entries=1)
    expiries = "SELECT until FROM pgbus_stream_leases ORDER BY group_id"
    with followed(a_group(), a_group(takes, group="other")) as worker, sessions() as rebuilder:
        worker.steps()
        rebuilder.open()
        rebuilder.do(groups.rewind, "ledger", "totals", 0)
        before = execute(expiries)
        worker.follower.renew()
        assert [new > old for new, old in zip(execute(expiries), before, strict=True)] == [False, True]


@pytest.mark.parametrize("commits", [False, True])
def test_a_failure_behind_a_rewind_is_signalled_only_if_it_is_stored(commits):
    a_stream(entries=1)
    broken.add(1)
    failures, _receiver = record_signal(signals.entry_failed)
    with followed(a_group(takes, backoff=3600)) as worker, sessions() as rebuilder:
        worker.steps()
        until(lambda: worker.runner.unwritten_results)
        broken.clear()
        rebuilder.open()
        rebuilder.do(groups.rewind, "ledger", "totals", 0)
        worker.steps()
        rebuilder.commit() if commits else rebuilder.roll_back()
        until(lambda: worker.steps() or seen or failures)
    assert (seen, len(failures)) == (([1], 0) if commits else ([], 1))


def test_a_stopping_worker_stores_a_finished_range_that_was_locked():
    a_stream(entries=1)
    with followed(a_group(takes)) as worker, sessions() as other:
        worker.steps()
        until(lambda: worker.runner.unwritten_results)
        other.open()
        other.sql("SELECT 1 FROM pgbus_stream_leases FOR UPDATE")
        worker.follower.drain()
        worker.steps()
        other.commit()
        until(lambda: worker.steps() or worker.follower.drained)
    assert cursor()[:2] == (1, 1)


def looks_up(entry):
    execute("SELECT pg_advisory_xact_lock(1)")
    return "found"


@pytest.mark.parametrize(("option", "signal"), [("key", signals.key_broken), ("route_to", signals.route_broken)])
def test_a_function_that_meets_a_lock_is_called_again(option, signal):
    a_stream(entries=1)
    errors, _receiver = record_signal(signal)
    with followed(a_group(**{option: looks_up})) as worker, sessions() as other:
        other.open()
        other.do(looks_up, None)
        worker.steps()
        assert cursor()[0] == 0
        other.commit()
        worker.until_handled(1)
    assert errors == []


def test_a_briefly_locked_table_is_no_error():
    stream = a_stream()
    with followed(a_group(takes)) as worker, sessions() as migration:
        worker.steps()
        append(stream)
        migration.open()
        migration.sql("LOCK TABLE pgbus_stream_cursors")
        worker.steps(2)
        migration.commit()
        worker.until_handled(1)
    assert seen == [1]


def test_a_reclaimed_range_is_handed_back_if_its_key_function_meets_a_lock():
    a_stream(entries=1)
    consumer = a_group(takes, key=looks_up)
    assert Claimer().poll() == [1]
    execute("UPDATE pgbus_stream_leases SET until = now() - interval '1 s'")
    with followed(consumer) as worker, sessions() as other:
        other.open()
        other.do(looks_up, None)
        worker.steps(2)
        assert execute("SELECT reclaims, until < now() FROM pgbus_stream_leases") == [(0, True)]
        assert not worker.follower.idle
        other.commit()
        worker.until_handled(1)
    assert seen == [1]


@pytest.mark.parametrize("is_pooled", [False, True])
def test_the_timeout_does_not_apply_to_receivers(is_pooled, monkeypatch):
    query = "SELECT current_setting('lock_timeout')"
    timeouts = []

    def receive(**named):
        timeouts.extend(execute(query))

    monkeypatch.setattr(pooler, "is_pooled", lambda connection: is_pooled or POOLED)
    signals.entry_failed.connect(receive)
    signals.range_handled.connect(receive)
    a_stream(entries=1)
    broken.add(1)
    try:
        with followed(a_group(takes, backoff=3600)) as worker:
            worker.until_handled(1)
            assert (timeouts, worker.session.do(execute, query)) == ([("0",), ("0",)], [("100ms",)])
    finally:
        signals.entry_failed.disconnect(receive)
        signals.range_handled.disconnect(receive)


@pytest.mark.needs_session("it sets lock_timeout for a session")
def test_a_receiver_keeps_the_lock_timeout_of_the_project():
    timeouts = []

    def set_timeout(connection, **named):
        connection.connection.execute("SET lock_timeout = '7s'")

    def receive(**named):
        timeouts.extend(execute("SELECT current_setting('lock_timeout')"))

    a_stream(entries=1)
    signals.range_handled.connect(receive)
    try:
        with followed(a_group(takes)) as worker:
            connection_created.connect(set_timeout)
            worker.session.do(worker.follower.disconnect)
            worker.until_handled(1)
            assert timeouts == [("7s",)]
    finally:
        connection_created.disconnect(set_timeout)
        signals.range_handled.disconnect(receive)


@pytest.mark.parametrize("is_pooled", [False, True])
def test_the_timeout_is_lifted_in_a_transaction_and_stays_so_after_a_nested_signal(is_pooled, monkeypatch):
    query = "SELECT current_setting('lock_timeout')"
    timeouts = []

    def receive(signal, **named):
        if signal is signals.key_broken:
            signals.report_error("receiver", ValueError())
        timeouts.extend(execute(query))

    monkeypatch.setattr(pooler, "is_pooled", lambda connection: is_pooled or POOLED)
    a_stream(entries=1)
    consume("ledger", group="totals", key=lambda entry: 1 / 0)(takes)  # It fails in the claim's transaction.
    signals.key_broken.connect(receive)
    signals.loop_failed.connect(receive)
    try:
        with followed(consumers["ledger", "totals"]) as worker:
            worker.until_handled(1)
            assert timeouts == [("0",), ("0",)]
            assert worker.session.do(execute, query) == [("100ms",)]
    finally:
        signals.key_broken.disconnect(receive)
        signals.loop_failed.disconnect(receive)


def test_groups_that_timed_out_do_not_try_again_together():
    a_stream(entries=1)
    with followed(*(a_group(group=name) for name in "abc")) as worker, sessions() as other:
        other.open()
        other.sql("SELECT 1 FROM pgbus_stream_cursors FOR UPDATE")
        worker.steps()
        first, _, last = (runner.skipped_until for runner in worker.follower._runners)
    assert last >= first + loop.LOCK_RETRY_GAP_SECONDS + loop.LOCK_RETRY_GAP_SECONDS
