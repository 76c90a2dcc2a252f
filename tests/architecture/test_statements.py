"""Every statement prepares against the schema, declares its locks and follows the rules in docs/contributing/sql.md."""

from __future__ import annotations

import re

import pytest
from django.db import transaction

from django_pgbus.contrib.celery.sending_sql import CREATE_HELD
from django_pgbus.storage.postgres import LOCK_ORDER, Statement
from django_pgbus.streams import logs
from tests.support.factories import StreamLogFactory
from tests.support.statements import all_statements, prepare, tables_locked

STATEMENTS = dict(all_statements())


def offenders(find_fault):
    """Return {name: fault} for each statement in which `find_fault` finds something."""
    assert STATEMENTS
    return {name: fault for name, statement in STATEMENTS.items() if (fault := find_fault(statement))}


@pytest.fixture
def a_log(db):
    """The log 0, for the statements about any log."""
    StreamLogFactory(id=0, name="any", partition_size=1000)
    assert logs.ensure("any")


@pytest.mark.usefixtures("a_log")
def test_every_statement_prepares_against_the_schema() -> None:
    CREATE_HELD.execute()  # This table exists only while `migrate` needs it.

    def complaint(statement):
        with transaction.atomic():  # A refused statement aborts the transaction.
            found = prepare(statement)
            transaction.set_rollback(True)
        return found

    assert offenders(complaint) == {}


@pytest.mark.django_db
def test_a_statement_with_an_unknown_column_is_refused() -> None:
    assert "no_such_column" in prepare(Statement(sql="SELECT no_such_column FROM pgbus_messages"))


def test_declared_locks_are_those_taken() -> None:
    assert offenders(lambda statement: set(statement.locks) ^ tables_locked(statement.sql)) == {}


def test_stream_log_statements_are_collected_too() -> None:
    assert "pgbus_stream_0" in STATEMENTS["django_pgbus.streams.logs_sql.APPEND"].sql


def test_undeclared_locks_are_detected() -> None:
    text = "WITH a AS (SELECT id FROM pgbus_messages FOR UPDATE) DELETE FROM pgbus_delayed USING a"
    assert tables_locked(text) == {"messages", "delayed"}
    assert tables_locked("INSERT INTO pgbus_levels (queue) VALUES ('a') ON CONFLICT DO UPDATE SET queue = 'a'") == {
        "levels"
    }


def test_locks_inside_functions_are_detected() -> None:
    assert tables_locked("SELECT pgbus_promote_new()") == {"semaphores", "blocked_executions"}


def test_declared_locks_follow_the_lock_order() -> None:
    order = list(LOCK_ORDER)
    assert offenders(lambda statement: list(statement.locks) != sorted(statement.locks, key=order.index)) == {}


def test_every_parameter_is_cast() -> None:
    uncast = offenders(lambda statement: re.findall(r"%\(\w+\)s(?!::)", statement.sql))
    assert uncast == {}, "server-side binding cannot know the type"


def test_conditions_use_a_clock_that_keeps_the_index() -> None:
    assert offenders(lambda statement: re.findall(r"(?<!SELECT )\b(clock_timestamp|now)\(\)", statement.sql)) == {}


def test_multi_row_locks_are_ordered_or_skip() -> None:
    def unordered_locks(statement):
        text = re.sub(r"--[^\n]*", "", statement.sql)
        return [
            match[0]
            for match in re.finditer(r"FOR (?:NO KEY )?UPDATE(?: OF \w+)?( SKIP LOCKED)?", text)
            if not match[1] and "ORDER BY" not in text[: match.start()].rsplit("SELECT", 1)[-1]
        ]

    assert offenders(unordered_locks) == {}
