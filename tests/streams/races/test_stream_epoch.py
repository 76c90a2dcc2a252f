"""A consumer group halts if its cursor belongs to another log, cluster or proof version, or if the log is unsafe."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from django.db import connection, transaction

from django_pgbus.exceptions import ConsumeRefused
from django_pgbus.storage.postgres import Statement
from django_pgbus.streams import groups, logs, sql
from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.fence import check_session
from django_pgbus.streams.logs_sql import log_table
from tests.streams.producing import append, append_in_vain, cursor, followed, polls, polls_by_new_workers, take_id
from tests.support.mutations import combined_mutations, fails_if, without
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries
from tests.support.sessions import execute, sessions
from tests.support.texts import replaced

pytestmark = [COMMITTED, pytest.mark.races]

REPAIR = "manage.py pgbus_doctor --repair-cursor ledger/totals"


@pytest.fixture(autouse=True)
def _only_these() -> Iterator[None]:
    with empty_registries():
        yield


def another_cluster(log: str) -> None:
    """Move a cursor that has no anchor, so that nothing shows whether the stream is intact."""
    execute("UPDATE pgbus_stream_cursors SET epoch = '1' || epoch, anchor = NULL")


def truncated(log: str) -> None:
    execute(f"TRUNCATE {log} RESTART IDENTITY")


def begun_anew(log: str) -> None:
    execute(f"DELETE FROM {log}")
    execute(f"ALTER SEQUENCE {log}_position RESTART")


def another_fence(log: str) -> None:
    execute("UPDATE pgbus_stream_cursors SET fence = fence + 1")


whatever_the_epoch = combined_mutations(
    without(
        "streams.CLAIM",
        ("AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')", ""),
        ("AND cursors.fence = %(fence)s::smallint", ""),
    ),
    without(
        "streams.LOCK_TO_ROUTE",
        ("AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')", ""),
        ("AND cursors.fence = %(fence)s::smallint", ""),
    ),
)


@pytest.mark.parametrize("happens", [another_cluster, truncated, begun_anew, another_fence])
@fails_if(whatever_the_epoch)
def test_a_cursor_from_another_log_claims_nothing(happens):
    stream = a_stream(entries=2)
    a_group()
    assert Claimer().poll() == [1, 2]
    happens(log_table(stream.id()))
    append(stream, 3)
    claimer = Claimer()
    row = claimer.probe()
    assert claimer.claim().needs_probe
    assert polls(claimer) == []
    assert cursor()[:2] == (2, 0)
    assert REPAIR in (groups.halt_reason("ledger/totals", row) or "")


@pytest.mark.parametrize("happens", [another_cluster, truncated, begun_anew, another_fence])
def test_the_stream_loop_refuses_a_mismatched_cursor_until_it_is_repaired(happens):
    stream = a_stream(entries=2)
    consumer = a_group()
    assert Claimer().poll() == [1, 2]
    execute("DELETE FROM pgbus_stream_leases")
    happens(log_table(stream.id()))
    append(stream, 3)
    with followed(consumer) as worker:
        worker.steps(2)
        assert REPAIR in worker.runner.halt_reason
        before = cursor()[:2]
        assert before[0] == 2
        assert groups.repair("ledger", "totals") == before
        worker.steps(3)
        assert worker.runner.halt_reason is None
        worker.until_handled(max(3, stream.head()))
    assert cursor()[0] == stream.head()


def test_a_repair_does_not_move_the_cursor():
    stream = a_stream(entries=2)
    a_group()
    claimer = Claimer(limit=1)
    assert claimer.poll() == [1]
    append_in_vain(stream)
    append(stream)
    another_cluster("")
    before = cursor()[:2]
    assert groups.repair("ledger", "totals") == before
    assert cursor() == (1, 0, 0, 0, False)
    assert polls(Claimer()) == [2, 4]


@fails_if(without("streams.REPAIR", ("pending_xid = NULL", "pending_xid = cursors.pending_xid")))
def test_an_observation_of_another_cluster_is_discarded():
    """Its id may be far from being reached here: nothing would prove it."""
    stream = a_stream()
    a_group()
    append_in_vain(stream)
    append(stream)
    execute("UPDATE pgbus_stream_cursors SET pending_head = 2, pending_xid = '1000000000000'")
    another_cluster("")
    groups.repair("ledger", "totals")
    assert cursor() == (0, 0, 0, 0, False)
    assert polls_by_new_workers() == [2]


@fails_if(without("streams.REPAIR", ("settled_head = 0", "settled_head = cursors.settled_head")))
def test_positions_final_in_another_log_are_not_final_here():
    stream = a_stream(entries=5)
    a_group()
    assert Claimer(limit=1).poll() == [1]
    execute("UPDATE pgbus_stream_cursors SET settled_head = 5")
    truncated(log_table(stream.id()))
    groups.repair("ledger", "totals")
    append(stream)
    with sessions() as producer:
        producer.open()
        assert producer.do(append, stream) == 2
        append(stream)
        early = polls_by_new_workers()
        producer.commit()
    assert early + polls_by_new_workers() == [2, 3]


@fails_if(without("streams.REPAIR", ("settled_head = 0", "settled_head = cursors.claimed")))
def test_a_cursor_beyond_the_log_advises_a_rewind():
    stream = a_stream(entries=5)
    consumer = a_group()
    assert len(Claimer().poll()) == 5
    truncated(log_table(stream.id()))
    groups.repair("ledger", "totals")
    append(stream, 2)
    with followed(consumer) as worker:
        worker.steps(2)
        assert "claimed up to position 5" in worker.runner.halt_reason
        assert "Rewind the group to 2 or less." in worker.runner.halt_reason
        groups.rewind("ledger", "totals", 0)
        worker.steps(3)
        assert worker.runner.halt_reason is None
        worker.until_handled(2)


# --- the log ---------------------------------------------------------------------------------------------------


def caches(log: str) -> str:
    execute(f"ALTER SEQUENCE {log}_position CACHE 10")
    return f"{log}_position has CACHE 10"


def cycles(log: str) -> str:
    execute(f"ALTER SEQUENCE {log}_position CYCLE")
    return f"{log}_position has CYCLE"


def skips(log: str) -> str:
    execute(f"ALTER SEQUENCE {log}_position INCREMENT 2")
    return f"{log}_position has INCREMENT 2"


def disabled(log: str) -> str:
    execute(f"ALTER TABLE ONLY {log} DISABLE TRIGGER pgbus_take_transaction_id")
    return f"The table {log} lacks the trigger"


def disabled_on_a_partition(log: str) -> str:
    execute(f"ALTER TABLE {log}_p1 DISABLE TRIGGER pgbus_take_transaction_id")
    return f"The table {log}_p1 lacks the trigger"


def disabled_for_replicas(log: str) -> str:
    execute(f"ALTER TABLE {log}_p0 ENABLE TRIGGER pgbus_take_transaction_id")
    return f"The table {log}_p0 lacks the trigger"


def dropped(log: str) -> str:
    execute(f"DROP TRIGGER pgbus_take_transaction_id ON {log}_p0")
    return f"The table {log}_p0 lacks the trigger"


@pytest.mark.parametrize(
    "damage", [caches, cycles, skips, disabled, disabled_on_a_partition, disabled_for_replicas, dropped]
)
def test_a_log_with_an_unsafe_definition_is_refused(damage: Callable[[str], str]):
    stream = a_stream(entries=2)
    consumer = a_group()
    expected = damage(log_table(stream.id()))
    assert any(expected in fault for fault in logs.faults(stream.id())["ledger"])
    groups.repair("ledger", "totals")  # ALTER SEQUENCE has begun another epoch, which comes first
    with followed(consumer) as worker:
        worker.steps(3)
        assert expected in worker.runner.halt_reason
    assert cursor()[0] == 0


# --- the connection --------------------------------------------------------------------------------------------


def test_a_standby_is_refused(monkeypatch: pytest.MonkeyPatch):
    stub = Statement(sql=replaced(sql.SESSION.sql, "pg_is_in_recovery()", "true"))
    monkeypatch.setattr(sql, "SESSION", stub)
    with pytest.raises(ConsumeRefused, match="standby"):
        check_session()
    a_stream(entries=2)
    consumer = a_group()
    with followed(consumer) as worker, pytest.raises(ConsumeRefused, match="standby"):
        worker.steps(1)


def test_a_connection_in_a_transaction_is_refused():
    a_stream(entries=2)
    a_group()
    claimer = Claimer()
    with transaction.atomic(), pytest.raises(ConsumeRefused, match="atomic"):
        check_session()
    with transaction.atomic(), pytest.raises(ConsumeRefused, match="atomic"):
        claimer.claim()
    connection.set_autocommit(False)
    try:
        with pytest.raises(ConsumeRefused, match="autocommit"):
            check_session()
        with pytest.raises(ConsumeRefused):
            claimer.claim()
    finally:
        connection.rollback()
        connection.set_autocommit(True)
    execute("BEGIN")
    try:
        take_id()
        with pytest.raises(ConsumeRefused, match="written"):
            check_session()
    finally:
        execute("ROLLBACK")
    assert cursor()[0] == 0
    assert claimer.poll() == [1, 2]


def test_a_claim_token_is_used_only_once():
    a_stream(entries=2)
    a_group()
    claimer, token = Claimer(limit=1), uuid.uuid4()
    found: Any = claimer.claim(token).range
    assert leases.find(claimer.group, token).lease == found.lease
