"""Code that reads statements works under an execute wrapper that comments them."""

from __future__ import annotations

import pytest
from django.db import connection, connections, transaction

from django_pgbus.exceptions import WorkflowError
from django_pgbus.storage.postgres.cleanup import savepoint_per_query
from django_pgbus.storage.postgres.pooler import LocalSettingsWrapper
from django_pgbus.storage.postgres.schema_changes import LOCK_MILLISECONDS, run_with_retries
from django_pgbus.storage.postgres.session_state import SessionState
from django_pgbus.workflows import steps
from tests.support.commenting import comment, commented
from tests.support.sessions import execute

LOCK_TIMEOUT = "SELECT setting::int FROM pg_settings WHERE name = 'lock_timeout'"


@pytest.fixture(autouse=True)
def commenting(db, monkeypatch):
    monkeypatch.setattr(connections["default"], "execute_wrappers", [comment])


def test_the_checks_of_a_schema_change_do_not_use_up_its_lock_timeout():
    timeouts = run_with_retries(connection, "A change", lambda: [execute(LOCK_TIMEOUT) for _ in range(5)])
    assert timeouts == [[(LOCK_MILLISECONDS,)]] * 5


def test_settings_apply_behind_a_pooler(monkeypatch):
    session = connection.connection
    monkeypatch.setattr(session, "cursor_factory", session.cursor_factory)  # The wrapper replaces it.
    LocalSettingsWrapper(connection).add_settings({"lock_timeout": "1234"})
    assert execute(LOCK_TIMEOUT) == [(1234,)]


def test_an_inline_job_can_use_savepoints():
    with savepoint_per_query("default"), transaction.atomic():
        assert execute("SELECT 1") == [(1,)]


def test_an_atomic_step_refuses_a_write_to_another_database(monkeypatch):
    monkeypatch.setattr(steps, "database", lambda: "other")
    with steps.refusing_uncovered_writes("step", "default"), pytest.raises(WorkflowError):
        execute("DELETE FROM pgbus_messages")


def test_selecting_a_tenant_does_not_change_the_session():
    state = SessionState(has_tenants=True)
    for schema, has_changed in [("'a--1'", False), ("'a--1'", False), ("'a--2'", True)]:
        assert not state.is_change(commented(f"SET search_path = {schema}"))
        assert state.search_path_changed == has_changed
    assert state.is_change(commented("SET search_path = a; SET ROLE reader"))
