"""Every transaction that could still append to a stream holds it up, and no other does. Groups and browsers agree."""

from __future__ import annotations

import uuid
from contextlib import contextmanager

import pytest

from django_pgbus.live import positions
from django_pgbus.streams import claiming_sql, logs, stats
from django_pgbus.streams.consuming import group_runner
from django_pgbus.streams.consuming.fence import Fence
from tests.processes.support.server import SETTINGS, own_server
from tests.streams.producing import append, append_in_vain, begin_to_append, cursor, followed, polls, take_id
from tests.support.mutations import fails_if, mutated_statement, without, without_code
from tests.support.privileges import skip_unless_superuser
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]

ANY_SEQUENCE = without("APPENDERS", "WHERE sequence = 'pgbus_stream_0_position'::regclass")
BY_PID = without("APPENDERS", ("USING (virtualtransaction)", "USING (pid)"))


@pytest.fixture
def stream(monkeypatch):
    """Yield a stream while an older transaction appends to another one, so that no snapshot's xmin proves anything."""
    monkeypatch.setattr(positions, "_fences", {})
    with empty_registries(), sessions() as unrelated:
        ledger, other = a_stream(), a_stream("other")
        unrelated.open()
        unrelated.do(append, other)
        yield ledger


@pytest.fixture(params=["group", "browser"])
def read(request, stream):
    """Return a function that polls a few times, and returns all positions received so far."""
    a_group()
    claimer, received = Claimer(), []

    def poll():
        for _ in range(3):
            if request.param == "group":
                claimer.probe()
                held = claimer.claim().range
                received.extend(row[0] for row in (held.rows if held else []))
            else:
                page = positions.read_page("ledger", positions.Cursor(max(received, default=0), ""))
                received.extend(entry.position for entry in page.entries)
        return received

    return poll


@contextmanager
def prepared(producer, end="COMMIT"):
    if execute("SHOW max_prepared_transactions") == [("0",)]:
        pytest.skip("this server has no prepared transactions")
    name = uuid.uuid4()
    producer.sql(f"PREPARE TRANSACTION '{name}'")
    try:
        yield
    finally:
        execute(f"{end} PREPARED '{name}'")


def gap():
    (hold,) = stats.overview(text="ledger")[0].groups[0].holds
    return hold


@fails_if(ANY_SEQUENCE)
def test_neither_a_reader_nor_an_append_to_another_stream_delays_a_gap(stream, read):
    with sessions() as reader:
        reader.open()
        reader.do(stream.head)
        append_in_vain(stream)
        append(stream)
        assert read() == [2]


@pytest.mark.parametrize("options", [{}, {"route_to": "mail"}, {"key": str}], ids=["plain", "routes", "keyed"])
@pytest.mark.parametrize("room", [64, 0], ids=["", "no room for observations"])
def test_a_worker_passes_one_gap_after_another(stream, options, room, monkeypatch):
    monkeypatch.setattr("django_pgbus.streams.consuming.fence.MAX_OBSERVATIONS", room)
    with followed(a_group(**options)) as worker:
        for _ in range(2):
            append_in_vain(stream)
            worker.until_handled(append(stream))
    assert cursor()[0] == 4


def test_a_worker_looks_for_appenders_only_at_a_gap_and_not_in_every_poll(stream, monkeypatch):
    checks = []
    monkeypatch.setattr(group_runner, "APPENDER_CHECK_SECONDS", 3600)
    monkeypatch.setattr(Fence, "check_appenders", lambda *args: checks.append(args))
    with followed(a_group()) as worker:
        for _ in range(3):
            worker.until_handled(append(stream, 150))
        assert checks == []
        append_in_vain(stream)
        worker.steps(10)
    assert len(checks) == 1


@fails_if(without("streams.CLAIM", "OR cursor.pending_head <= greatest(%(settled)s::bigint, cursor.claimed)"))
def test_new_workers_pass_one_gap_after_another_while_appenders_overlap(stream):
    a_group()
    with sessions(2) as (before, after):
        before.open()
        before.do(begin_to_append, stream)
        for expected in (2, 4):
            append_in_vain(stream)
            append(stream)
            assert Claimer().poll() == []
            after.open()
            after.do(begin_to_append, stream)
            before.commit()
            assert Claimer().poll() == [expected]
            before, after = after, before


@fails_if(without("APPENDERS", ("min(xid) AS oldest", "max(xid) AS oldest")))
def test_savepoints_do_not_hide_an_appender(stream, read):
    with sessions() as producer:
        producer.open()
        producer.sql("SAVEPOINT tried")
        producer.do(append, stream)
        producer.sql("ROLLBACK TO SAVEPOINT tried; RELEASE SAVEPOINT tried")
        for _ in range(70):  # A snapshot lists only 64 subtransactions of a session.
            producer.sql("SAVEPOINT kept")
            producer.do(append, stream)
            producer.sql("RELEASE SAVEPOINT kept")
        append(stream)
        assert read() == []
        producer.sql("SAVEPOINT newer")
        producer.do(append, stream)
        assert read() == []
        producer.commit()
    assert read() == list(range(2, 74))


@pytest.mark.parametrize(("end", "expected"), [("COMMIT", [1, 2]), ("ROLLBACK", [2])])
@fails_if(BY_PID, without("APPENDERS", ("pid IS DISTINCT FROM", "pid <>")))
def test_an_appender_is_awaited_before_and_after_prepare(stream, read, end, expected):
    with sessions() as producer:
        producer.sql("BEGIN; SAVEPOINT nested")
        producer.do(append, stream)
        append(stream)
        assert read() == []
        with prepared(producer, end):
            assert read() == []
    assert read() == expected


def test_an_unrelated_prepared_transaction_delays_nothing(stream, read):
    with sessions() as other:
        other.sql("BEGIN")
        other.do(take_id)
        with prepared(other):
            append_in_vain(stream)
            append(stream)
            assert read() == [2]


@pytest.mark.needs_session("it uses a temporary table")
@pytest.mark.parametrize("early", ["relation", "transactionid"])
@fails_if(BY_PID)
def test_an_appender_is_found_if_pg_locks_is_read_in_the_middle_of_prepare(stream, early):
    """One of its locks is listed as it was before PREPARE, and the other as it was afterwards."""
    with sessions(2) as (producer, reader):
        producer.sql("BEGIN")
        producer.do(append, stream)
        xid = producer.do(take_id)
        reader.sql(f"CREATE TEMPORARY TABLE torn AS SELECT * FROM pg_locks WHERE locktype = '{early}'")
        with prepared(producer):
            reader.sql(f"INSERT INTO torn SELECT * FROM pg_locks WHERE locktype <> '{early}'")
        assert reader.do(mutated_statement("APPENDERS", "pg_locks", "torn").of(stream.id()).row)[:2] == (xid, xid)


def test_no_entry_is_skipped_while_transactions_are_being_prepared_and_committed(stream, read):
    def produce(producer):
        for _ in range(100):
            producer.sql("BEGIN")
            producer.do(append, stream)
            append(stream)
            with prepared(producer):
                pass

    with sessions(2) as (driver, producer):
        producing = driver.begin(produce, producer)
        while not producing.done():
            read()
        producing.result()
    assert read() == list(range(1, 201))


@fails_if(without("APPENDERS", "AND own.mode = 'ExclusiveLock'"))
def test_an_appender_is_not_given_the_id_of_a_transaction_that_it_waits_for(stream):
    with sessions(2) as (older, producer):
        lock = "SELECT FROM pgbus_streams FOR UPDATE"
        older.open()
        older.sql(lock)
        producer.open()
        producer.do(append, stream)
        xid = producer.do(take_id)
        waiting = producer.begin(execute, lock)
        producer.wait_until_blocked()
        found = claiming_sql.APPENDERS.of(stream.id()).row()
        older.commit()
        waiting.result()
    assert found[:2] == (xid, xid)


@pytest.mark.needs_session("it sets the role")
@fails_if(without("APPENDERS", ("WHERE pid IS", "JOIN pg_stat_activity USING (pid) WHERE state <> '' AND pid IS")))
def test_a_role_that_cannot_see_other_sessions_waits_for_them(stream, read):
    skip_unless_superuser(to="create a role")
    role = f"pgbus_test_{uuid.uuid4().hex}"
    execute(f"CREATE ROLE {role} IN ROLE pg_read_all_data, pg_write_all_data")
    try:
        with sessions() as producer:
            producer.open()
            producer.do(append, stream)
            append_in_vain(stream)
            append(stream)
            execute(f"SET ROLE {role}")
            assert read() == []
            assert (gap().writer.pid, gap().writer.seconds) == (producer.pid, None)
            producer.commit()
        assert read() == [1, 3]
    finally:
        execute(f"RESET ROLE; DROP ROLE {role}")


@fails_if(
    without_code(
        "self.server not in {None, found.server}", "False", fault="the fence trusts the locks of another server"
    )
)
def test_the_locks_of_another_server_prove_nothing(stream):
    fence = Fence(server="another", head=5)
    fence.check_appenders(stream.id())
    assert fence.settled == 0


def test_status_blames_only_a_transaction_that_could_fill_the_gap(stream):
    a_group()
    with sessions() as producer:
        producer.open()
        producer.do(append, stream)
        assert Claimer().poll() == []
        assert (gap().proven, gap().writer.pid) == (False, producer.pid)
        producer.roll_back()
        assert (gap().proven, gap().writer) == (True, None)
        producer.open()
        producer.do(append, stream)
        assert gap().proven


@pytest.mark.processes
def test_a_prepared_appender_is_awaited_after_a_crash_and_a_restart(request, monkeypatch):
    def read():
        page = positions.read_page("ledger", positions.Cursor(0, ""))
        return polls(Claimer()), [entry.position for entry in page.entries]

    monkeypatch.setattr(positions, "_fences", {})
    request.addfinalizer(logs.forget)
    with empty_registries(), own_server(options={**SETTINGS, "max_prepared_transactions": "2"}) as server:
        logs.forget()
        stream = a_stream()
        a_group()
        execute("BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'unrelated'")
        execute("BEGIN; SAVEPOINT nested")
        append(stream)
        execute("PREPARE TRANSACTION 'appender'")
        append_in_vain(stream)
        append(stream)
        for mode in ("immediate", "fast"):
            server.stop(mode)
            server.start()
            assert read() == ([], [])
            assert gap().writer.gid == "appender"
        execute("COMMIT PREPARED 'appender'")
        assert polls(Claimer()) == [1, 3]
        assert [entry.position for entry in positions.read_page("ledger", positions.Cursor(1, "")).entries] == [3]
