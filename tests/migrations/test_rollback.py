"""A rollback below the oldest supported schema is refused while any work is stored."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.core.management import CommandError, call_command
from django.db.migrations.recorder import MigrationRecorder

from django_pgbus import GiveUp, cancel, schedule, task, unschedule
from django_pgbus.streams import logs
from django_pgbus.testing import run_enqueued
from tests.limits import newest
from tests.migrations.ours import OURS
from tests.storage.jobs import noop
from tests.support.queueing import fail
from tests.support.ranges import a_stream, empty_registries
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

COLUMNS = "queue, priority, task, backend, payload"
JOB = "'default', 0, 'tests.storage.jobs.noop', 'default', '{}'"


@task
def gives_up():
    raise GiveUp


@task(on_failure=gives_up)
def with_failure_task(): ...


@pytest.fixture(autouse=True)
def _project():
    with empty_registries():
        yield
    logs.forget()


def migrate(target, **options):
    execute("SET CONSTRAINTS ALL IMMEDIATE")
    call_command("migrate", "pgbus", target, verbosity=0, skip_checks=True, **options)


def applied():
    return MigrationRecorder.Migration.objects.filter(app="pgbus").count()


def test_a_schedule_that_runs_in_a_tenant_refuses_the_rollback_that_would_move_it():
    schedule("digest", noop, every=60)
    execute("UPDATE pgbus_schedules SET tenant = 'acme', runs_in_tenant = true")
    with pytest.raises(CommandError, match="0069"):
        migrate("0068")
    unschedule("digest")
    migrate("0068")


def dead_letter():
    gives_up.enqueue()
    run_enqueued(raise_failures=False)


def parked_job():
    execute(
        f"INSERT INTO pgbus_blocked_executions (id, waits_for, key, enqueued_at, {COLUMNS}) VALUES (1, 'key', 'k', now(), {JOB})"
    )


@pytest.mark.parametrize(
    ("table", "work"),
    [
        ("pgbus_messages", noop.enqueue),
        ("pgbus_delayed", lambda: noop.using(run_after=timedelta(hours=1)).enqueue()),
        ("pgbus_blocked_executions", parked_job),
        ("pgbus_dead_letters", dead_letter),
        (r"pgbus_stream_\d+", lambda: a_stream(entries=1)),
    ],
)
def test_stored_work_refuses_a_rollback_below_0051_before_anything_is_reversed(table, work):
    work()
    with pytest.raises(CommandError, match=rf"in {table}\."):
        migrate("0050")
    assert applied() == len(OURS)


def test_a_rollback_to_0051_keeps_the_work():
    job = noop.enqueue()
    a_stream(entries=1)
    migrate("0051")
    assert applied() == 51
    assert execute("SELECT id::text FROM pgbus_messages") == [(job.id,)]


@pytest.mark.parametrize(("task", "features"), [(newest.debounced_in_a_slot, None), (newest.debounced, ["on-failure"])])
def test_a_rollback_leaves_no_debounced_job_that_the_previous_release_cannot_run(task, features):
    fail(newest.start(task), delay=60)
    newest.call(task)
    newest.claim_and_pick_up()
    migrate("0051")
    [(waits_for, parked)] = execute("SELECT waits_for, constraints FROM pgbus_blocked_executions")
    [(delayed,)] = execute("SELECT constraints FROM pgbus_delayed")
    assert waits_for == "key"
    assert [stored[0] if isinstance(stored, list) else None for stored in (parked, delayed)] == [features] * 2


def test_a_rollback_marks_the_failure_task_of_a_cancelled_job_as_enqueued():
    """The sweep of 0.10.1 would enqueue it again."""
    cancel(with_failure_task.enqueue().id)
    migrate("0051")
    assert execute("SELECT constraints -> 1 ->> 'on_failure_pending' FROM pgbus_archive") == [("false",)]


def test_finished_jobs_and_empty_streams_refuse_nothing():
    noop.enqueue()
    run_enqueued()
    a_stream()
    migrate("0010")
    assert applied() == 10


def test_a_schema_that_is_already_below_0051_is_guarded_too():
    migrate("0003")
    execute(f"INSERT INTO pgbus_messages ({COLUMNS}) VALUES ({JOB})")
    with pytest.raises(CommandError, match="pgbus_messages"):
        migrate("0002")
    assert applied() == 3


def test_fake_migrations_check_nothing():
    noop.enqueue()
    migrate("0010", fake=True)
    assert applied() == 10
    execute("DROP TABLE pgbus_workflow_messages")
    migrate(OURS[-1].name, fake=True)
    assert applied() == len(OURS)


def test_migrating_to_zero_removes_everything():
    noop.enqueue()
    a_stream(entries=1)
    migrate("zero")
    assert execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename ~ '^pgbus_'") == []
