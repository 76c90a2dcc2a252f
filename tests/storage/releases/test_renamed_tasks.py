"""A renamed task keeps its default keys and its schedules."""

from __future__ import annotations

import sys

import pytest
from django.db import connection

from django_pgbus import (
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    pause_schedule,
    recurring,
    set_concurrency_limit,
    task,
)
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.models import LimitOverride, Release, Schedule, UniquenessKey
from django_pgbus.schedules import doctor
from django_pgbus.schedules.deploys import CodeVersion
from django_pgbus.schedules.registry import registry
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.releases import first_names, known, own
from django_pgbus.tasks import default_keys
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.tasks.registry import task_modules
from django_pgbus.testing import enqueued
from tests.support import stored
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

HERE = sys.modules[__name__]
OLD = f"{__name__}.old"


@limits_concurrency(to=1, ordered=True)
@task
def book(number):
    pass


@ensures_uniqueness()
@task
def report():
    pass


@debounce(wait=60, key=str)
@task
def index(number):
    pass


@debounce(wait=60, key=str)
@task
def reindex(number):
    pass


@task
def plain():
    pass


@task
def other():
    pass


@pytest.fixture(autouse=True)
def _new_process(db):
    Release.objects.all().delete()
    first_names.forget()


def keys_of_jobs():
    rows = execute(
        "SELECT constraints::text FROM pgbus_messages UNION ALL SELECT constraints::text FROM pgbus_blocked_executions"
    )
    return [rule.key for (text,) in rows for rule in constraints.read(text).rules]


def rename(monkeypatch, new, **terms):
    """Store a release in which the task is called `old`, and act as a new process with an alias of that name."""
    stored.migrate("first", task=stored.declared(OLD, **terms))
    monkeypatch.setattr(HERE, "old", new, raising=False)
    first_names.load()


def test_key_and_override_survive_the_rename_and_the_removal_of_the_alias(monkeypatch):
    rename(monkeypatch, book, limit={"key": False})
    book.enqueue(1)  # before `migrate`
    own.store_for_migrate(all_kinds())
    monkeypatch.delattr(HERE, "old")
    Release.objects.filter(pk="first").delete()
    own.store_for_migrate(all_kinds())
    first_names.load()
    book.enqueue(2)
    set_concurrency_limit(book.module_path, 0)
    assert (keys_of_jobs(), LimitOverride.objects.get().key) == ([OLD, OLD], OLD)
    set_concurrency_limit(OLD, None)
    assert not LimitOverride.objects.exists()


def test_uniqueness_key_survives(monkeypatch):
    rename(monkeypatch, report, unique={"key": False})
    report.enqueue()
    assert UniquenessKey.objects.get().key == OLD


def test_call_under_the_new_name_is_merged_into_the_waiting_job(monkeypatch):
    waiting = index.enqueue(7)
    monkeypatch.delitem(task_modules, index.module_path)
    stored.migrate("second", task=stored.declared(reindex.module_path, first_name=index.module_path))
    first_names.load()
    last = reindex.enqueue(7)
    assert [job.id for job in enqueued()] == [last.id]
    assert reindex.get_result(waiting.id).task.module_path == reindex.module_path


def test_name_that_another_task_has_taken_is_not_shared():
    stored.migrate("second", task=stored.declared(reindex.module_path, first_name=index.module_path))
    first_names.load()
    assert index.enqueue(7).id != reindex.enqueue(7).id


def test_alias_that_no_release_has_seen_changes_no_key(monkeypatch):
    monkeypatch.setattr(HERE, "old", book, raising=False)
    own.store_for_migrate(all_kinds())
    first_names.load()
    assert default_keys.of(book) == book.module_path


def test_process_looks_up_once_and_only_for_a_valid_call_with_a_default_key(monkeypatch):
    reads, view = [], known.view
    monkeypatch.setattr(first_names, "is_test_run", lambda: False)
    monkeypatch.setattr(known, "view", lambda **options: reads.append(options) or view(**options))
    plain.enqueue()
    with pytest.raises(InvalidPayload):
        book.enqueue(object())
    assert not reads
    book.enqueue(1)
    report.enqueue()
    assert len(reads) == 1


def test_unreadable_releases_do_not_break_the_transaction(monkeypatch):
    monkeypatch.setattr(first_names, "is_test_run", lambda: False)
    execute("ALTER TABLE pgbus_releases RENAME TO hidden")
    book.enqueue(1)
    assert connection.in_atomic_block
    assert keys_of_jobs() == [book.module_path]


@pytest.mark.usefixtures("empty_registry")
def test_schedule_keeps_its_row_and_pause_through_a_rename_and_its_rollback(monkeypatch):
    def deploy(scheduled):
        registry.declarations.clear()
        recurring(every=3600)(scheduled)
        own.store_for_migrate(all_kinds())
        first_names.load()
        version = CodeVersion(registry.definitions(), lease_seconds=0)
        assert version.sync()
        row = Schedule.objects.get()
        assert (row.name, row.task, row.declared_by) == (first, scheduled.module_path, [version.fingerprint])
        return row

    first, before = plain.module_path, plain
    deploy(before)
    pause_schedule(first)
    with monkeypatch.context() as patch:
        patch.setattr(HERE, "plain", other)
        assert deploy(other).paused_at
        assert not pause_schedule(other.module_path)
        assert not list(doctor._not_stored())
    assert deploy(before).paused_at
    assert deploy(other).paused_at  # without the alias
