"""The doctor's checks of the server: settings, clock, notifications and privileges."""

from __future__ import annotations

import re
import time

import pytest
from django.db import connection
from django.test import override_settings

from django_pgbus.operations.doctor import server
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.storage.postgres.listen import Listener
from tests.operations.doctor.support import complaint, complaints, findings
from tests.operations.doctor.support import healthy as healthy
from tests.support.privileges import skip_unless_superuser
from tests.support.ranges import a_stream
from tests.support.sessions import execute

pytestmark = [
    pytest.mark.needs_session("the doctor has something to say about a pooler, and looks at sessions"),
]

# --- settings -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("setting", "value", "grade", "text"),
    [
        ("track_activities", "off", Grade.WARN, "cannot see which transaction"),
        ("track_counts", "off", Grade.FAIL, "autovacuum cannot detect"),
        ("default_transaction_read_only", "on", Grade.FAIL, "cannot be enqueued or claimed"),
        ("statement_timeout", "1s", Grade.WARN, "is 1000 ms"),
        ("lock_timeout", "100", Grade.WARN, "is 100 ms"),
        ("idle_in_transaction_session_timeout", "5s", Grade.WARN, "is 5000 ms"),
        ("transaction_timeout", "30s", Grade.WARN, "is 30000 ms"),
        ("jit_above_cost", "0", Grade.WARN, "compiles"),
    ],
)
def test_a_harmful_server_setting_is_named(healthy, session_options, setting, value, grade, text):
    if not execute("SELECT 1 FROM pg_settings WHERE name = %s", [setting]):
        pytest.skip(f"this PostgreSQL has no {setting}")
    if setting.startswith("track_"):
        skip_unless_superuser(to=f"set {setting}")
    session_options(f"-c {setting}={value} -c jit=on")

    found = complaint("settings", setting)
    assert found.grade is grade
    assert text in found.text


@pytest.mark.parametrize(
    "options",
    [
        "-c statement_timeout=60s -c lock_timeout=10s -c idle_in_transaction_session_timeout=60s",
        "-c jit_above_cost=0 -c jit=off",
    ],
)
def test_sufficient_server_settings_are_not_reported(healthy, session_options, options):
    session_options(options)
    assert complaints() == []


@pytest.mark.parametrize(
    ("setting", "grade"), [("fsync", Grade.FAIL), ("full_page_writes", Grade.WARN), ("synchronous_commit", Grade.WARN)]
)
def test_a_server_without_durable_commits_is_named(transactional_db, setting, grade):
    """As that of the tests does."""
    on = execute("SELECT current_setting(%s)", [setting]) == [("on",)]
    found = [one.grade for one in findings("settings") if one.where == setting]
    assert found == ([] if on else [grade])


def test_a_missing_idle_transaction_timeout_is_reported(healthy, session_options):
    session_options("-c synchronous_commit=on -c idle_in_transaction_session_timeout=0")
    wrong = execute("SELECT current_setting('fsync')") == [("off",)]
    (said,) = [one.text for one in findings("settings") if one.grade is Grade.OK] or [None]
    assert said is None if wrong else "idle_in_transaction_session_timeout" in said


# --- clock --------------------------------------------------------------------------------------------


def test_a_clock_that_is_off_is_a_warning(healthy, monkeypatch):
    real = time.time
    monkeypatch.setattr(server.time, "time", lambda: real() - 600)

    (found,) = complaints()
    assert found.subject == "clock"
    (seconds,) = re.findall(r"([\d.]+) s ahead of this host's", found.text)
    assert float(seconds) == pytest.approx(600, abs=10)  # The query's round trip is part of the measurement.


def test_an_untested_newer_server_version_is_a_warning(healthy, monkeypatch):
    monkeypatch.setattr(server, "NEWEST_TESTED_POSTGRES", 9)
    assert "newer" in complaint("database", "default").text


# --- notifications ------------------------------------------------------------------------------------


def test_a_listener_that_gets_no_notifications_through_a_pooler_is_a_warning(healthy, monkeypatch):
    opened = Listener.open

    def open_and_lose(self):
        """Do as a transaction pooler does: the next statement is another server session's."""
        opened(self)
        self._session.execute("UNLISTEN *")

    monkeypatch.setattr(Listener, "open", open_and_lose)
    monkeypatch.setattr("django_pgbus.storage.postgres.listen.SELF_TEST_SECONDS", 0.05)

    found = complaint("notifications", "default")
    assert found.grade is Grade.WARN
    assert "LISTEN_DATABASE" in found.remedy


@pytest.mark.django_db(transaction=True, databases=["default", "other"])
def test_an_alias_for_notifications_that_is_another_database_fails(monkeypatch):
    monkeypatch.setattr(server, "SELF_TEST_SECONDS", 0.2)
    with override_settings(PGBUS={"DATABASE": "default", "LISTEN_DATABASE": "other"}):
        found = complaint("notifications", "other")

    assert found.grade is Grade.FAIL
    assert "sent on alias 'default' do not arrive on 'other'" in found.text


# --- permissions --------------------------------------------------------------------------------------

ROLE = "pgbus_doctor_reader"


@pytest.fixture
def as_reader(session_options):
    """Let the doctor be a role that may read, and little more."""
    skip_unless_superuser(to="create a role")
    execute(f"DROP ROLE IF EXISTS {ROLE}")
    execute(f"CREATE ROLE {ROLE}")
    execute(f"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {ROLE}")
    execute(f"GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO {ROLE}")
    execute(f"GRANT SELECT ON SEQUENCE pgbus_position TO {ROLE}")
    session_options(f"-c role={ROLE}")
    yield
    execute(f"REASSIGN OWNED BY {ROLE} TO CURRENT_USER")
    execute(f"DROP OWNED BY {ROLE}")
    execute(f"DROP ROLE {ROLE}")


def test_a_role_with_all_privileges_has_no_findings(healthy, as_reader):
    assert complaints() == []
    (said,) = [one.text for one in findings("permissions")]
    assert said.startswith(f"role {ROLE} has all privileges that a worker needs; it cannot see the age of other roles")


def test_a_missing_privilege_is_named_with_its_grant(healthy, as_reader):
    execute(f"REVOKE UPDATE, DELETE ON pgbus_messages FROM {ROLE}")
    execute(f"REVOKE ALL ON SEQUENCE pgbus_task_id FROM {ROLE}")

    table, sequence = complaint("permissions", "pgbus_messages"), complaint("permissions", "pgbus_task_id")
    assert table.text == f"role {ROLE} lacks UPDATE, DELETE on pgbus_messages"
    assert sequence.text == f"role {ROLE} lacks USAGE on pgbus_task_id"
    execute(table.remedy)
    execute(sequence.remedy)
    assert complaints() == []


def test_rows_that_are_hidden_from_a_role_are_named(healthy, as_reader):
    execute("ALTER TABLE pgbus_messages ENABLE ROW LEVEL SECURITY")
    try:
        assert "row level security" in complaint("permissions", "pgbus_messages").text
    finally:
        execute("ALTER TABLE pgbus_messages DISABLE ROW LEVEL SECURITY")


def test_a_log_that_belongs_to_another_role_is_named(healthy, as_reader):
    ledger = a_stream()
    execute(f"ALTER TABLE pgbus_stream_{ledger.id()} OWNER TO pg_database_owner")
    execute(f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {ROLE}")
    execute(f"GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO {ROLE}")
    found = complaint("permissions", f"pgbus_stream_{ledger.id()}")
    assert found.grade is Grade.WARN
    assert "cannot create or drop its partitions" in found.text


def test_our_own_connection_is_left_as_it_was(healthy):
    before = connection.connection
    complaints()
    assert connection.connection is before
