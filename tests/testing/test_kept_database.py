"""A reused test database forgets another branch's declarations. No other database does."""

from __future__ import annotations

import os
from dataclasses import replace
from datetime import timedelta
from unittest import mock

import psycopg
import pytest
from django.core.management.sql import emit_post_migrate_signal, emit_pre_migrate_signal
from django.db import connection, connections
from django.db.backends.signals import connection_created
from django.utils import timezone

from django_pgbus import apps
from django_pgbus.models import ConsumerGroup, Schedule, Subscription
from django_pgbus.storage.postgres.sql import HAS_TEST_MARK, MARK_TEST_DATABASE
from django_pgbus.testing import consume_stream
from django_pgbus.worker import sql, under_test
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db
EVERYTHING = (1, 1, ["in code", "run time"])


@pytest.fixture(autouse=True)
def _test_name(monkeypatch, db):
    MARK_TEST_DATABASE.execute()
    monkeypatch.setitem(connection.settings_dict["TEST"], "NAME", connection.settings_dict["NAME"])
    monkeypatch.setattr(apps, "_original_database_names", {"default": "shop"})
    with mock.patch.dict(os.environ):
        yield
    connection_created.disconnect(apps._reset_reused_clone)


def migrate():
    emit_pre_migrate_signal(verbosity=0, interactive=False, db="default", plan=[])
    emit_post_migrate_signal(verbosity=0, interactive=False, db="default", plan=[])


def survivors(step=migrate):
    """Store another branch's declarations, run `step`, and return the subscriptions, groups and schedules that are left."""
    Subscription.objects.create(handler="branch.handler", pattern="branch", regex="^branch$", queue="events")
    with empty_registries():
        a_stream(entries=1)
        a_group()
        consume_stream("ledger")
    now = timezone.now()
    for name, versions in {"in code": ["branch"], "run time": None}.items():
        Schedule.objects.create(name=name, declared_by=versions, every=timedelta(hours=1), next_slot=now, due_at=now)
    step()
    return (
        Subscription.objects.filter(handler="branch.handler").count(),
        ConsumerGroup.objects.count(),
        sorted(Schedule.objects.values_list("name", flat=True)),
    )


def test_the_runners_migrate_deletes_them():
    assert survivors() == (0, 0, ["run time"])


def connect_to(suffix):
    """Report a new connection, whose database has the name of the test database plus this suffix."""
    with mock.patch.object(psycopg.ConnectionInfo, "dbname", connection.settings_dict["NAME"] + suffix):
        connection_created.send(type(connections["default"]), connection=connections["default"])


def test_the_first_connection_to_a_clone_deletes_them():
    migrate()
    assert survivors(lambda: connect_to("_2")) == (0, 0, ["run time"])


def test_a_later_connection_to_a_clone_keeps_them():
    migrate()
    connect_to("_2")
    assert survivors(lambda: connect_to("_2")) == EVERYTHING


@pytest.mark.parametrize("suffix", ["", "_live", "s_2"])
def test_a_database_that_is_no_clone_keeps_them(suffix):
    migrate()
    assert survivors(lambda: connect_to(suffix)) == EVERYTHING


def test_a_tests_own_migrate_keeps_them():
    migrate()
    assert survivors() == EVERYTHING


@pytest.mark.parametrize("alias", ["default", "other"])
def test_a_configured_database_keeps_them_whatever_its_name(alias):
    apps._original_database_names[alias] = connection.settings_dict["NAME"]
    assert survivors() == EVERYTHING


def test_a_connection_to_another_database_keeps_them(monkeypatch):
    monkeypatch.setitem(connection.settings_dict["TEST"], "NAME", None)
    assert survivors() == EVERYTHING


def test_they_are_kept_outside_a_test_run(monkeypatch):
    monkeypatch.setattr(under_test, "is_test_run", lambda: False)
    assert survivors() == EVERYTHING


def remove_mark():
    execute("COMMENT ON TABLE django_migrations IS NULL")


def test_a_database_that_no_runner_has_created_keeps_them_and_gets_no_mark():
    remove_mark()
    assert survivors() == EVERYTHING
    assert not HAS_TEST_MARK.row().is_marked


def test_a_database_that_only_has_the_name_of_a_clone_keeps_them():
    migrate()
    remove_mark()
    assert survivors(lambda: connect_to("_2")) == EVERYTHING


def begin_to_migrate():
    emit_pre_migrate_signal(verbosity=0, interactive=False, db="default", plan=[])
    return HAS_TEST_MARK.row().is_marked


def test_an_empty_database_is_marked_before_its_first_migration():
    execute("CREATE SCHEMA empty; SET LOCAL search_path = empty")
    assert begin_to_migrate()


@pytest.mark.parametrize("change", ["ALTER TABLE pgbus_messages RENAME TO moved", "DELETE FROM django_migrations"])
def test_a_database_with_other_migrations_or_with_our_tables_is_not_new(change):
    remove_mark()
    execute(change)
    assert not begin_to_migrate()


@pytest.fixture
def template(monkeypatch):
    """Configure a template, and make this a test run that has not connected yet."""
    remove_mark()
    monkeypatch.setitem(connection.settings_dict["TEST"], "TEMPLATE", "migrated")
    monkeypatch.setattr(under_test._BeforeTests, "pgbus_server_database_oids", None)


def connect_as_the_runner(**changed):
    runner = connections["default"].copy()
    runner.settings_dict.update(NAME=None, OPTIONS={**runner.settings_dict["OPTIONS"], **changed})
    with mock.patch.object(runner, "cursor", connection.cursor):
        apps._before_template_is_copied(connection=runner)


def connect_before_the_database_exists(**changed):
    others = replace(sql.DATABASE_OIDS, sql=f"{sql.DATABASE_OIDS.sql} WHERE datname <> current_database()")
    with mock.patch.object(sql, "DATABASE_OIDS", others):
        connect_as_the_runner(**changed)


def test_a_copy_that_this_run_has_made_of_a_template_forgets_them(template):
    connect_before_the_database_exists()
    connect_to("")
    assert survivors() == (0, 0, ["run time"])


def test_an_existing_database_keeps_them_although_a_template_is_configured(template):
    connect_to("")
    assert survivors() == EVERYTHING
    assert not HAS_TEST_MARK.row().is_marked


def test_a_database_is_not_new_because_another_server_lacks_it(template):
    connect_before_the_database_exists(service="other")
    assert not begin_to_migrate()
