"""Tools that test a project's migrations drop the models' tables, but not our sequences, functions and stream tables."""

from __future__ import annotations

import pytest
from django.core.management import call_command
from django.db import connection

from django_pgbus.streams import logs
from django_pgbus.testing import consume_stream, run_enqueued
from tests.storage.jobs import noop
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.sessions import execute


@pytest.mark.django_db(transaction=True)
def test_migrating_again_gives_a_new_stream_no_old_entries():
    with empty_registries():
        call_command("flush", interactive=False)
        execute("ALTER TABLE pgbus_streams ALTER id RESTART")
        a_stream(entries=3)
        assert logs.find("ledger").id == 1
        tables = [
            *connection.introspection.django_table_names(only_existing=True, include_views=False),
            "django_migrations",
        ]
        execute(f"DROP TABLE {', '.join(tables)} CASCADE")

        call_command("migrate", run_syncdb=True, verbosity=0)

        a_stream(entries=1)
        a_group()
        assert consume_stream("ledger") == 1
        assert execute("SELECT count(*) FROM pgbus_stream_1") == [(3,)]
        noop.enqueue()
        assert len(run_enqueued()) == 1
