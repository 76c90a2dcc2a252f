"""Every tool is read-only, has a timeout and leaves no connection open."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from django.db import DatabaseError, InternalError, OperationalError, connection, connections, transaction

from django_pgbus.models import Message
from django_pgbus.observability.mcp import server
from django_pgbus.observability.mcp.server import read_only_connection
from django_pgbus.observability.mcp.tool import Tool
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.tasks import lifecycle
from tests.observability.mcp.asking import ask, refusal
from tests.support.factories import MessageFactory
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute
from tests.support.waiting import until

pytestmark = COMMITTED

READ_ONLY_TRANSACTION = "25006"


def writes_by_the_orm() -> None:
    MessageFactory()


def writes_by_a_verb() -> None:
    lifecycle.pause_queue("default")


def locks_a_row() -> None:
    list(Message.objects.select_for_update())


def takes_an_id() -> None:
    execute("SELECT nextval('pgbus_task_id')")


def turns_it_off_and_writes() -> None:
    execute("SELECT set_config('transaction_read_only', 'off', true)")
    MessageFactory()


@pytest.mark.parametrize(
    "attempt", [writes_by_the_orm, writes_by_a_verb, locks_a_row, takes_an_id, turns_it_off_and_writes]
)
def test_postgresql_refuses_writes(attempt: Callable[[], None]) -> None:
    MessageFactory()
    with pytest.raises(DatabaseError) as refused, read_only_connection():
        attempt()
    # 25001: it cannot be turned off once anything was asked
    assert sqlstate(refused.value) in {READ_ONLY_TRANSACTION, "25001"}
    assert Message.objects.count() == 1


def test_a_tool_that_writes_gets_a_clear_error(monkeypatch: pytest.MonkeyPatch, caplog: Any) -> None:
    def pgbus_writes() -> int:
        """Write."""
        return int(MessageFactory().pk)

    monkeypatch.setitem(server.TOOLS, "pgbus_writes", Tool.of(pgbus_writes))
    assert refusal("pgbus_writes") == "The database query failed with InternalError. See the server log for details."
    assert not Message.objects.exists()
    assert "MCP tool pgbus_writes failed." in caplog.text


def test_a_slow_statement_is_cancelled(monkeypatch: pytest.MonkeyPatch) -> None:
    def pgbus_sleeps() -> int:
        """Sleep."""
        return len(execute("SELECT pg_sleep(60)"))

    monkeypatch.setattr(server, "STATEMENT_TIMEOUT_MS", 50)
    monkeypatch.setitem(server.TOOLS, "pgbus_sleeps", Tool.of(pgbus_sleeps))
    assert "was cancelled" in refusal("pgbus_sleeps")


def sessions() -> int:
    return int(execute("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbus mcp'")[0][0])


def test_a_tool_uses_a_dedicated_connection_and_closes_it() -> None:
    until(lambda: sessions() == 0)  # The backend of an earlier test's connection may still be exiting.
    mine = connections["default"]
    with read_only_connection():
        assert connections["default"] is not mine
        assert sessions() == 1
        assert execute("SELECT current_setting('application_name')") == [("pgbus mcp",)]
    assert connections["default"] is mine
    until(lambda: sessions() == 0)
    with pytest.raises(ZeroDivisionError), read_only_connection():
        _ = 1 / 0
    assert connections["default"] is mine
    until(lambda: sessions() == 0)


def test_a_tool_does_not_affect_the_callers_transaction() -> None:
    with transaction.atomic():
        MessageFactory()
        assert ask("pgbus_jobs")["jobs"] == []  # not committed
        MessageFactory()  # and this transaction may go on writing
    assert len(ask("pgbus_jobs")["jobs"]) == 2


def test_concurrent_calls_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "call_slots", threading.BoundedSemaphore(1))
    monkeypatch.setattr(server, "CALL_WAIT_SECONDS", 0.0)
    assert server.call_slots.acquire()
    assert refusal("pgbus_queues") == "Too many concurrent requests. Try again in a moment."
    server.call_slots.release()
    ask("pgbus_queues")


@pytest.fixture
def without_tables() -> Iterator[None]:
    execute("ALTER TABLE pgbus_messages RENAME TO pgbus_messages_away")
    yield
    execute("ALTER TABLE pgbus_messages_away RENAME TO pgbus_messages")


@pytest.mark.usefixtures("without_tables")
def test_missing_tables_are_named() -> None:
    assert "`manage.py migrate`" in refusal("pgbus_jobs")
    assert "could not be read" in str(ask("pgbus_health")["reasons"])


def test_an_unreachable_database_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    def away(*args: Any, **options: Any) -> Any:
        raise OperationalError("connection to server at 10.0.0.7 failed: password=hunter2")

    monkeypatch.setattr(server, "own_connection", away)
    assert refusal("pgbus_queues") == "The database cannot be reached."


def test_details_of_unexpected_errors_are_hidden(monkeypatch: pytest.MonkeyPatch, caplog: Any) -> None:
    def pgbus_fails() -> int:
        """Fail."""
        raise ValueError("hunter2")

    monkeypatch.setitem(server.TOOLS, "pgbus_fails", Tool.of(pgbus_fails))
    assert refusal("pgbus_fails") == "The tool failed with ValueError. See the server log for details."
    assert "hunter2" in caplog.text


def test_writes_succeed_without_the_read_only_guard() -> None:
    """Without it the same write goes through: these tests can fail."""
    writes_by_the_orm()
    assert Message.objects.count() == 1
    assert issubclass(InternalError, DatabaseError)
    assert connection.vendor == "postgresql"
