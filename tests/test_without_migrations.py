"""A test database that Django builds from the models alone works like a migrated one."""

from __future__ import annotations

import pytest
from django.core.management import call_command

from django_pgbus import Batch, publish
from django_pgbus.models import Batch as BatchRow
from django_pgbus.streams import logs
from django_pgbus.testing import consume_stream, deliver_published, published, run_enqueued, subscribed
from tests.storage.jobs import noop
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.sessions import execute

BEYOND_THE_MODELS = """
    SELECT relname || ' ' || ARRAY(SELECT unnest(reloptions) ORDER BY 1)::text
    FROM pg_class
    WHERE relnamespace = current_schema()::regnamespace AND relkind IN ('r', 'S')
      AND relname ~ '^pgbus_' AND relname !~ '^pgbus_stream_[0-9]'
    UNION ALL
    SELECT proname FROM pg_proc WHERE pronamespace = current_schema()::regnamespace AND proname ~ '^pgbus_'
    UNION ALL
    SELECT conname
    FROM pg_constraint
    WHERE connamespace = current_schema()::regnamespace AND contype = 'c'
      AND conrelid::regclass::text ~ '^pgbus_' AND conrelid::regclass::text !~ '^pgbus_stream_[0-9]'
    ORDER BY 1
"""


@pytest.mark.django_db
def test_jobs_batches_events_and_streams_work(settings):
    migrated = execute(BEYOND_THE_MODELS)
    settings.MIGRATION_MODULES = dict.fromkeys(["admin", "auth", "contenttypes", "sessions", "pgbus", "shop"])
    execute("CREATE SCHEMA unmigrated")
    execute("SET LOCAL search_path = unmigrated")
    logs.forget()
    try:
        with empty_registries():
            for _ in range(2):  # The second run stands for --keepdb.
                call_command("migrate", run_syncdb=True, verbosity=0)
            assert execute(BEYOND_THE_MODELS) == migrated

            with Batch():
                noop.enqueue()
            assert [result.status for result in run_enqueued()] == ["SUCCESSFUL"]
            assert BatchRow.objects.get().finished_at is not None

            with subscribed("unmigrated.#"):
                publish("unmigrated.event", {})
                assert "unmigrated.event" in [event.topic for event in published()]
                assert deliver_published()

            a_stream(entries=3)
            a_group()
            assert consume_stream("ledger") == 3
    finally:
        logs.forget()
