"""A database role that owns nothing and has only grants on tables and sequences."""

from __future__ import annotations

import os
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest
from django.db import ProgrammingError, transaction

from django_pgbus import recurring, schedule
from django_pgbus.limits.admission_sql import FUNCTIONS
from django_pgbus.operations.doctor import permissions, server_sql, vacuum
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.schedules import doctor
from django_pgbus.schedules.clock import rewind
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.sequences import advance
from django_pgbus.streams import logs, partitions, sweeps
from django_pgbus.testing import fire_schedules
from django_pgbus.worker import sequences
from tests.schedules.rows import no_schedules_in_code
from tests.storage.jobs import noop
from tests.streams.logs import age, made, numbers, payloads
from tests.support.enqueue_functions import EVERY_WAY, enqueue_in_every_way
from tests.support.privileges import skip_unless_superuser
from tests.support.queueing import claim, complete, put
from tests.support.sessions import execute, sessions

pytestmark = [
    pytest.mark.django_db(transaction=True),
    pytest.mark.usefixtures("declared"),
    pytest.mark.needs_session("it sets the role of the session"),
]

ROLE = f"pgbus_runtime_{os.getpid()}"
DEFINITION = """
    SELECT regexp_replace(line, 'pgbus_stream_[0-9]+|Stream [a-z]+', '', 'g')
    FROM pg_class AS relation
    CROSS JOIN LATERAL (
        SELECT concat_ws(' ', relkind, relowner, pg_get_expr(relpartbound, oid), obj_description(oid, 'pg_class'))
        UNION ALL SELECT concat_ws(' ', attname, atttypid, attnotnull) FROM pg_attribute WHERE attrelid = relation.oid
        UNION ALL SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = relation.oid
        UNION ALL SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = relation.oid
        UNION ALL SELECT pg_get_triggerdef(oid) || tgenabled::text FROM pg_trigger WHERE tgrelid = relation.oid
    ) AS lines (line)
    WHERE relname ~ ('^pgbus_stream_' || %s::text || '(_|$)')
    ORDER BY 1
"""


@pytest.fixture(autouse=True)
def _role(transactional_db):
    skip_unless_superuser(to="create a role")
    execute(f"CREATE ROLE {ROLE}")
    yield
    execute(f"DROP OWNED BY {ROLE}")
    execute(f"DROP ROLE {ROLE}")


@contextmanager
def as_role():
    execute(f"SET ROLE {ROLE}")
    try:
        yield
    finally:
        execute("RESET ROLE")


def follow_the_doctor():
    """Grant what the doctor asks for, and nothing more; return what it was about."""
    with as_role():
        found = [one for one in permissions.check() if one.grade is not Grade.OK]
    for one in found:
        execute(one.remedy)
    with as_role():
        assert [one.grade for one in permissions.check()] == [Grade.OK]
    return {one.where for one in found}


def test_the_grants_that_the_doctor_names_are_enough_for_jobs():
    assert "django_migrations" in follow_the_doctor()
    with as_role():
        ids = put(2)
        assert complete(*claim()) == set(ids)
        assert sequences.advance_all() == 0


def test_the_grants_that_the_doctor_names_are_enough_for_jobs_with_rules():
    functions = ", ".join(FUNCTIONS)
    execute(f"REVOKE EXECUTE ON FUNCTION {functions} FROM PUBLIC")
    try:
        assert {name.partition("(")[0] for name in follow_the_doctor()} >= FUNCTIONS.keys()
        with as_role():
            assert enqueue_in_every_way("a") == EVERY_WAY
    finally:
        execute(f"GRANT EXECUTE ON FUNCTION {functions} TO PUBLIC")


def test_the_grants_that_the_doctor_names_are_enough_for_schedules():
    assert {"pgbus_schedules", "pgbus_schedule_versions"} <= follow_the_doctor()
    with as_role(), no_schedules_in_code():
        recurring(every=60)(noop)
        schedule("at run time", noop, every=60, overlap="skip")
        assert len(fire_schedules(at=datetime(2090, 1, 1, tzinfo=UTC))) == 2
        rewind()
        assert [one.grade for one in doctor.check()] == [Grade.OK]


def test_a_log_grows_and_is_cut_back():
    log = made(partition_size=10, retention=60)
    follow_the_doctor()
    with as_role():
        with transaction.atomic():
            for number in range(35):
                log.append(number)
        sweeps.make_partitions_ahead()
        assert numbers(log) == [0, 1, 2, 3, 4, 5]
    age(log, 120)
    with as_role():
        assert sweeps.drop_old_partitions() == 3
        assert sweeps.trim_tail() == 6
        assert logs.faults() == {}


def test_a_stream_that_the_role_creates_equals_one_of_the_owner():
    owners = made("owners", partition_size=10)
    follow_the_doctor()
    with as_role():
        log = made(partition_size=10)
        log.append("first")
        assert payloads(log) == ["first"]
    assert execute(DEFINITION, [log.id()]) == execute(DEFINITION, [owners.id()]) != []


def test_a_log_without_grants_does_not_stop_the_sweeps_for_others():
    log = made(retention=0)
    follow_the_doctor()
    made("later", retention=0).append(1)
    with as_role():
        log.append(1)
        assert (sweeps.make_partitions_ahead(), sweeps.trim_tail(), sequences.advance_all()) == (0, 1, 0)


def refused(text):
    with as_role(), pytest.raises(ProgrammingError) as caught:
        execute(text)
    return sqlstate(caught.value) == "42501"


def test_the_functions_refuse_a_role_that_may_only_read():
    log = made(partition_size=10)
    execute(f"GRANT SELECT ON ALL TABLES IN SCHEMA public TO {ROLE}")
    assert refused("SELECT pgbus_append('ledger', '1')")
    assert refused(f"SELECT pgbus_create_log({log.id()})")
    assert refused(f"SELECT pgbus_attach_partition({log.id()}, 7)")
    assert refused(f"SELECT pgbus_detach_partition({log.id()}, 0)")
    assert refused(f"SELECT pgbus_drop_partition({log.id()}, 0)")
    assert numbers(log) == [0, 1, 2]


def test_the_append_function_creates_partitions_for_the_role():
    log = made(partition_size=1)
    follow_the_doctor()
    with as_role():
        execute("SELECT pgbus_append('ledger', to_json(n)) FROM generate_series(1, 4) AS n")
    assert payloads(log) == [1, 2, 3, 4]


def test_the_functions_refuse_a_table_of_another_owner():
    log = made(partition_size=10)
    follow_the_doctor()
    foreign = partitions.partition(log.id(), 7)
    execute(f"CREATE TABLE {foreign} (LIKE pgbus_stream_{log.id()} INCLUDING ALL)")
    execute(f"ALTER TABLE {foreign} OWNER TO {ROLE}")
    assert refused(f"SELECT pgbus_attach_partition({log.id()}, 7)")


def test_usage_is_enough_to_advance_a_sequence():
    follow_the_doctor()
    (last,) = put()
    with as_role():
        assert advance("pgbus_task_id", last + 50)
        assert put() == [last + 51]


# --- the doctor ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("revoked", "where"),
    [
        ("USAGE ON SCHEMA public", "public"),
        ("EXECUTE ON FUNCTION pg_control_system()", "pg_control_system()"),
        ("SELECT ON pg_locks", "pg_locks"),
    ],
)
def test_the_doctor_names_privileges_revoked_from_public(revoked, where):
    follow_the_doctor()
    with transaction.atomic():
        execute(f"REVOKE {revoked} FROM PUBLIC")
        assert follow_the_doctor() == {where}
        transaction.set_rollback(True)


def test_the_doctor_counts_the_connections_of_other_roles():
    with sessions(2), as_role():
        assert server_sql.CONNECTION_LIMITS.row().database_used >= 3


def test_the_doctor_sees_a_snapshot_of_another_role(monkeypatch):
    follow_the_doctor()
    monkeypatch.setattr(vacuum, "MAX_SNAPSHOT_AGE_TRANSACTIONS", 1)
    with sessions() as other:
        other.open()
        other.sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        other.sql("SELECT 1")
        for _ in range(3):
            execute("SELECT pg_current_xact_id()")
        with as_role():
            found = {one.subject: one for one in vacuum.transactions()}
            assert health_report().oldest_transaction is not None  # The hidden age does not break `pgbus status`.
        other.commit()
        assert (found["snapshots"].grade, found["snapshots"].where) == (Grade.WARN, str(other.pid))
