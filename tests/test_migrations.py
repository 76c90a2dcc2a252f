"""Migrations never make the application queue behind them, and a rollback strands no work."""

from django.db.migrations.loader import MigrationLoader

from django_pgbus.migrations._base import OnlineMigration


def our_migrations():
    return [found for (app, _), found in sorted(MigrationLoader(None).disk_migrations.items()) if app == "pgbus"]


def test_every_migration_has_the_base_class():
    assert len(our_migrations()) >= 23
    assert [found.name for found in our_migrations() if not isinstance(found, OnlineMigration)] == []
