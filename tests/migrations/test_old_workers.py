"""`migrate` applies nothing while a worker that is too old for the new schema is alive."""

from __future__ import annotations

import pytest
from django.core.management import CommandError, call_command
from django.db.migrations.recorder import MigrationRecorder

from tests.support.sessions import execute

pytestmark = pytest.mark.django_db

# Every schema has these columns.
WORKER = """
    INSERT INTO pgbus_workers (id, name, host, pid, version, queues, capacity, state, lease, beat_at)
    VALUES (gen_random_uuid(), 'shop', 'host-1', 42, %s, '*', 1, 'running', '1 hour', now() - %s::interval)
"""


class NoPgbusRouter:
    def allow_migrate(self, db, app_label, **hints):
        return app_label != "pgbus"


def a_worker(version, *, silent_for="0"):
    execute(WORKER, [version, silent_for])


def migrate(*arguments, **options):
    call_command("migrate", *arguments, verbosity=0, skip_checks=True, **options)


def applied(app="pgbus"):
    return MigrationRecorder.Migration.objects.filter(app=app).count()


@pytest.mark.parametrize(
    ("version", "schema"), [("0.1.0", "0001"), ("0.8.0", "0049"), ("0.10.1", "0051"), ("0.10.1", "0060")]
)
def test_no_migration_of_any_app_is_applied_beside_an_old_worker(version, schema):
    migrate("pgbus", schema)
    migrate("admin", "zero")
    a_worker(version)
    a_worker("0.11.0")
    with pytest.raises(CommandError, match=rf"found 1 \({version} on host-1, pid 42\)"):
        migrate()
    assert (applied(), applied("admin")) == (int(schema), 0)


def test_recent_workers_and_the_row_of_a_dead_one_refuse_nothing():
    migrate("pgbus", "0051")
    for version in ("0.11.0", "0.12.0", "1.0.0rc1", "unknown"):
        a_worker(version)
    a_worker("0.8.0", silent_for="61 minutes")
    migrate("pgbus", "0052")
    assert applied() == 52


def test_an_old_worker_refuses_nothing_that_applies_no_pgbus_migration():
    a_worker("0.8.0")
    migrate("admin", "zero")
    migrate()
    assert applied("admin") > 0
    migrate("pgbus", "0051")
    assert applied() == 51


def test_a_database_that_a_router_keeps_pgbus_out_of_is_not_checked(settings):
    migrate("pgbus", "0051")
    a_worker("0.8.0")
    settings.DATABASE_ROUTERS = [NoPgbusRouter()]
    migrate("pgbus", "0052")
    assert applied() == 52
